import Aloft
import AloftNode
import NodeSupport
import TestSupport
import Testing

/// A cluster whose format version doesn't rule out members of 0.4.0.
@Suite(.timeLimit(.minutes(3)))
struct HeldFormatStories {
  private struct Echo: EntityHandler {
    func received(_ entity: Entity, _ message: [UInt8]) -> [UInt8] { message }
  }

  @Test("Members that have named their releases give proofs, and call each other's entities")
  func knownReleases() async throws {
    let data = try DataDirectories()
    defer { withExtendedLifetime(data) {} }
    try await Runtime.with { first in
      try await Runtime.with { second in
        var nodes: [Node] = []
        for (name, runtime) in [("a", first), ("b", second)] {
          var options = NodeOptions(name: name, keys: [TestNode.key], data: data[name])
          options.timing = .relaxed
          options.formatVersionMax = 5
          if let seed: Node = nodes.first { options.seeds = [await seed.address] }
          let node: Node = try await runtime.join(options.forThisRun, within: .seconds(60))
          try await node.entities("echo", options: .init(durability: .durable)) { _ in Echo() }
          nodes.append(node)
        }
        for node in nodes { try await use(node) }
        for node in nodes { await node.shutdown() }
      }
    }
  }

  private func use(_ node: Node) async throws {
    try await eventually("both have slots") {
      await node.status()?.members.count { $0.slots > 0 } == 2
    }
    let topic: Topic = node.sessions.topic("t", durability: .durable)
    try await eventually("a cursor's text has a proof") {
      (try? await topic.publish([1]))?.description.split(separator: "-").count == 3
    }
    // Each node serves some of so many.
    for number in 0..<20 {
      let echo: EntityReference = node.entities("echo")["\(number)"]
      #expect(try await echo.call("a", key: "k", within: .seconds(60)) == "a")
    }
    #expect(await node.status()?.formatVersion == 5)
  }
}
