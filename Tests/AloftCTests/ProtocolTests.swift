import Foundation
import Testing

/// The servers that users copy, tried by real clients.
extension ProgramTests {
  private func tryServer(_ name: String, _ source: URL) throws {
    let program: URL = try Workbench.make(source, with: Workbench.compilers[0])
    let script: URL = Workbench.root.appendingPathComponent("Tests/c/protocols.py")
    #expect(
      try Workbench.run("python3", [script.path, name, program.path]).contains("\(name): ok"))
  }

  @Test("The MQTT broker serves mosquitto's clients, and loses nothing of eight publishers")
  func broker() throws {
    let path: String = "Benchmarks/Examples/example-mqtt-c/broker.c"
    try tryServer("broker", Workbench.root.appendingPathComponent(path))
  }

  @Test("The server of docs/guides/CONNECTIONS.md echoes frames, and closes a silent client")
  func guide() throws {
    let page: URL = Workbench.root.appendingPathComponent("docs/guides/CONNECTIONS.md")
    let parts: [String] = try String(contentsOf: page, encoding: .utf8).components(
      separatedBy: "```")
    let block: String = try #require(parts.first { $0.hasPrefix("c\n") })
    try tryServer("frames", Workbench.write(String(block.dropFirst(2)), to: "frames.c"))
  }
}
