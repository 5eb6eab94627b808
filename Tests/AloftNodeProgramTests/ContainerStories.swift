import Aloft
import AloftNode
import Foundation
import NodeSupport
import TestSupport
import Testing

/// Nodes that all have the same options, and nodes that don't return.
@Suite(.serialized)
struct ContainerStories {
  private func join(
    _ name: String, port: UInt16, ports: [UInt16], data: String
  ) async throws -> (runtime: Runtime, node: Node) {
    let runtime: Runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
    var options: NodeOptions = NodeOptions(name: name, keys: [TestNode.key], data: data)
    options.listen = SocketAddress("127.0.0.1", port)
    options.seeds = ports.map { SocketAddress("127.0.0.1", $0) }
    options.expectedNodes = 3
    options.timing = .relaxed
    return (runtime, try await runtime.join(options))
  }

  @Test("Of nodes that expect each other one founds; without its disk it joins")
  func expecting() async throws {
    let data: DataDirectories = try DataDirectories()
    defer { withExtendedLifetime(data) {} }
    let ports: [UInt16] = try freePorts(4)
    async let first = join("a", port: ports[0], ports: ports, data: data["a"])
    async let second = join("b", port: ports[1], ports: ports, data: data["b"])
    async let third = join("c", port: ports[2], ports: ports, data: data["c"])
    let (a, b, c) = try await (first, second, third)
    #expect([a, b, c].map(\.node.isFounder) == [true, false, false])
    try await eventually("all vote") {
      await b.node.status()?.members.count(where: \.isVoter) == 3
    }
    await a.node.shutdown()
    let again = try await join("a", port: ports[3], ports: ports, data: data["empty"])
    let up: Int? = await again.node.status()?.members.count { $0.state == .up }
    #expect(!again.node.isFounder && up == 3)
    for (runtime, node) in [a, b, c, again] {
      await node.shutdown()
      await runtime.shutdown(within: .seconds(1))
    }
  }

  @Test(
    "Options that can't work are refused with what to do",
    arguments: [
      (["--expect", "3"], "seeds"), (["--expect", "1", "--seeds", "127.0.0.1:1"], "between 2"),
      (["--expect", "3", "--join-only", "--seeds", "127.0.0.1:1"], "remove"),
      (["--forget-after", "0"], "10m"), (["--format-version-max", "7"], "between 8"),
    ])
  func refused(options: [String], word: String) throws {
    let (status, text) = try NodeProgram.failing("a", try NodeFiles(), seeds: [], options)
    #expect(status != 0 && text.contains(word), "\(text)")
  }

  @Test("A node leaves at SIGTERM if it is told to, and one that was killed is forgotten")
  func gone() async throws {
    let files: NodeFiles = try NodeFiles()
    let slow: [String] = ["--timing", "relaxed"]
    let a: NodeProgram = try NodeProgram("a", files, seeds: [], slow + ["--forget-after", "1ms"])
    let options: [String] = slow + ["--role", "standby", "--leave-at-stop"]
    let b: NodeProgram = try NodeProgram("b", files, seeds: [a.address], options)
    let c: NodeProgram = try NodeProgram("c", files, seeds: [a.address], options)
    b.kill(SIGTERM)
    #expect(FileManager.default.fileExists(atPath: files.data("b") + "/departed"))
    c.kill(SIGKILL)
    try await eventually("both have gone for good") { a.left == ["b", "c"] }
  }
}
