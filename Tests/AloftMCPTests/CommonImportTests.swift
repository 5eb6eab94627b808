import Aloft
import AloftMCP
import ArgumentParser
import Foundation
import Testing

/// The names that the manual teaches compile beside modules that have `Argument` and `Timer`, too.
struct CommonImportTests {
  private struct Numbers: ToolArguments {
    @ToolArgument("One number") var a: Double
    @ToolArgument("Another one") var b: Double = 2
  }

  @Test("The second names are the released types")
  func names() {
    #expect(ToolArgument<Int>.self == AloftMCP.Argument<Int>.self)
    #expect(LoopTimer.self == Aloft.Timer.self)
  }
}
