import Aloft
import TestSupport
import Testing

/// A program may print or dump what it starts.
@Suite struct PrintedProgramTests {
  @Test("A process's environment is hidden, and still tells programs apart")
  func environment() {
    var program = ProcessProgram("/bin/cat")
    program.environment = ["KEY=\(MarkedSecret.text)"]
    #expect(!MarkedSecret.isShown(by: program) && "\(program)".contains("/bin/cat"))
    #expect(program.environment == ["KEY=\(MarkedSecret.text)"])
    #expect(program != ProcessProgram("/bin/cat"))
  }
}
