import AloftCTests
import Foundation
import Testing

/// C programs that use the library with nodes. Each checks itself and says where it failed.
@Suite(.serialized)
struct NodeProgramTests {
  @Test("The library with nodes exports every function of its headers, and no other")
  func symbols() throws {
    try HeaderTests.expectExports(
      of: Workbench.nodeLibrary, beyondRuntime: HeaderTests.tlsHeaders + HeaderTests.nodeHeaders)
  }

  @Test("It needs OpenSSL")
  func needs() throws {
    let needed: String = try Workbench.run("readelf", ["-d", Workbench.nodeLibrary.path])
    for need in ["libcrypto", "libssl"] { #expect(needed.contains(need), "\(need)") }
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

  @Test("A node works while its program blocks, also on an attached loop")
  func nodeThread() throws {
    try node(name: "node_thread", compiler: Workbench.compilers[0])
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
