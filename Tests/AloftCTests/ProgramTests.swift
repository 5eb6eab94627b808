import Foundation
import Testing

/// C programs that use the library as an application would: compiled by both compilers, strictly,
/// linked with the library of this build, and run. Each checks itself and says where it failed.
@Suite(.serialized)
struct ProgramTests {
  /// A sanitizer has a malloc of its own, and `quiet` can't count that.
  private static let programs =
    [
      "echo", "loops", "lives", "errors", "host", "mailbox", "registry", "pool", "queue",
      "attempts", "borrowers", "mistakes", "holds", "uncaught",
      "supervision", "closing", "ports", "rounds", "posts", "addresses", "paths",
      "http", "together", "order", "backlogs", "calls", "room", "returning",
      "watches", "blocking", "framing", "ended", "congestion", "threads", "logs", "web",
    ]
    // Theirs are the exits and the signals, too, and a fork copies their threads' state.
    + (Workbench.sanitizer == nil
      ? ["quiet", "fork", "children", "guest", "limits", "sends", "barrier", "crash"] : [])

  @Test(
    "C programs do what the header says",
    arguments: programs, Workbench.compilers)
  func program(name: String, compiler: Workbench.Compiler) throws {
    let source = Workbench.root.appendingPathComponent("Tests/c/\(name).c")
    let program = try Workbench.make(source, with: compiler)
    let output = try Workbench.run(program.path, [])
    #expect(output.contains("\(name): ok"))
  }

  // AddressSanitizer reports message pools of this program's threads as leaks, a kibibyte each.
  @Test(
    "The library bears being loaded, used and closed again and again",
    .enabled(if: Workbench.sanitizer == nil))
  func reload() throws {
    let source = Workbench.root.appendingPathComponent("Tests/c/reload.c")
    let program = try Workbench.make(source, with: Workbench.compilers[0], library: nil)
    let output = try Workbench.run(program.path, [Workbench.library.path])
    #expect(output.contains("reload: ok"))
  }

  @Test("Encrypted connections do what aloft_tls.h says", arguments: Workbench.compilers)
  func tls(compiler: Workbench.Compiler) throws {
    let source = Workbench.root.appendingPathComponent("Tests/c/tls.c")
    let program = try Workbench.make(source, with: compiler, library: Workbench.tlsLibrary)
    #expect(try Workbench.run(program.path, []).contains("tls: ok"))
  }
}
