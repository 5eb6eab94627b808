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
      "attempts", "mistakes", "holds",
      "supervision", "closing", "ports", "rounds", "posts", "addresses", "paths",
      "http", "together", "order", "backlogs", "calls", "room", "returning",
      "watches", "blocking", "framing", "ended",
    ]
    // Theirs are the exits and the signals, too, and a fork copies their threads' state.
    + (Workbench.sanitizer == nil
      ? ["quiet", "fork", "children", "guest", "limits", "sends", "crash"] : [])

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

  @Test(
    "Nodes, and clients of nodes of which one is killed, do what aloft_node.h says",
    arguments: [
      "node", "session", "backup", "topics", "topic_states", "deadlines", "shutdown", "entities",
      "owners", "ended_node",
    ],
    Workbench.compilers)
  func node(name: String, compiler: Workbench.Compiler) throws {
    let source = Workbench.root.appendingPathComponent("Tests/c/\(name).c")
    let program = try Workbench.make(source, with: compiler, library: Workbench.nodeLibrary)
    #expect(try Workbench.run(program.path, []).contains("\(name): ok"))
  }

  @Test("The example of docs/guides/MCP.md answers the call that stands there")
  func calculator() throws {
    let source = Workbench.root.appendingPathComponent(
      "Benchmarks/Examples/example-tools-c/calculator.c")
    let server = Process()
    server.executableURL = try Workbench.make(
      source, with: Workbench.compilers[0], library: Workbench.toolLibrary)
    let port = Int.random(in: 20_000..<30_000)
    server.arguments = ["127.0.0.1:\(port)"]
    let output = Pipe()
    server.standardInput = FileHandle.nullDevice
    server.standardOutput = output
    try server.run()
    #expect(output.fileHandleForReading.availableData.count > 0)
    let page = try String(
      contentsOf: Workbench.root.appendingPathComponent("docs/guides/MCP.md"), encoding: .utf8)
    let call = try #require(page.split(separator: "\n").first { $0.contains(#""name":"add""#) })
    let answer = try Workbench.run(
      "bash",
      [
        "-c",
        call.replacingOccurrences(of: "curl", with: "curl -sS --max-time 60")
          .replacingOccurrences(of: "8080", with: "\(port)"),
      ])
    #expect(answer.contains(#"{"type":"text","text":"3"}"#), "\(answer)")
    server.terminate()
    server.waitUntilExit()
    #expect(server.terminationStatus == 0)
  }

  @Test("Encrypted connections do what aloft_tls.h says", arguments: Workbench.compilers)
  func tls(compiler: Workbench.Compiler) throws {
    let source = Workbench.root.appendingPathComponent("Tests/c/tls.c")
    let program = try Workbench.make(source, with: compiler, library: Workbench.tlsLibrary)
    #expect(try Workbench.run(program.path, []).contains("tls: ok"))
  }

  @Test(
    "A server of tools does what aloft_mcp.h says, and so do its tokens and questions",
    arguments: ["tools", "tools_options", "tools_users"], Workbench.compilers)
  func tools(name: String, compiler: Workbench.Compiler) throws {
    let source = Workbench.root.appendingPathComponent("Tests/c/\(name).c")
    let program = try Workbench.make(source, with: compiler, library: Workbench.toolLibrary)
    #expect(try Workbench.run(program.path, []).contains("\(name): ok"))
  }

  @Test(
    "A call is taken over when its node ends, and that library serves HTTPS",
    arguments: ["tools_node", "tools_tls"])
  func toolsOnNodes(name: String) throws {
    let source = Workbench.root.appendingPathComponent("Tests/c/\(name).c")
    let program = try Workbench.make(
      source, with: Workbench.compilers[0], library: Workbench.toolNodeLibrary)
    #expect(try Workbench.run(program.path, []).contains("\(name): ok"))
  }

  @Test("What the example stores on three nodes is there after kill -9 of one")
  func sessionStore() throws {
    let folder = Workbench.root.appendingPathComponent("Benchmarks/Examples/example-sessions-c")
    let program = try Workbench.make(
      folder.appendingPathComponent("session_store.c"), with: Workbench.compilers[0],
      library: Workbench.nodeLibrary)
    let script = folder.appendingPathComponent("kill-one").path
    let output = try Workbench.run("bash", [script, program.path])
    #expect(output.contains("100 stored\n"))
    for node in ["b", "c"] {
      #expect(output.contains("a is dead, and \(node) has all of them\n"), "\(output)")
    }
  }
}
