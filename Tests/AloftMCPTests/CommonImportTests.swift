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

  private struct Command: ParsableArguments {
    @Argument var path: String
  }

  @Test("Aloft hides no name of Foundation or ArgumentParser")
  func names() throws {
    #expect(try Command.parse(["notes"]).path == "notes")
    #expect(Timer.self == Foundation.Timer.self)
  }
}
