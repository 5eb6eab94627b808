import Aloft
import AloftNode
import NodeSupport
import Testing

/// How many nodes a session's durability takes, and that it's told as it is.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct DurabilityStories {
  @Test("Of two nodes one votes: a replicated session is refused with what it takes")
  func two() async throws {
    try await withCluster(["a", "b"]) { nodes, _ in
      for node in nodes {
        let sessions = node.node.sessions
        let error = await #expect(throws: SessionFailure.self) {
          _ = try await sessions.create(state: [1])
        }
        #expect(error?.code == .weaker && error?.number == 1)
        #expect(error?.description.contains("needs three nodes that may vote, and 1 votes") == true)
        // What two nodes can have.
        let kept = try await sessions.create(
          state: [1], options: SessionOptions(durability: .durable))
        #expect(try await kept.read().state == [1])
      }
    }
  }

  @Test("Replicated sessions that are asked for as soon as the third node is in wait for its vote")
  func third() async throws {
    try await withCluster(["a", "b"], timing: .relaxed) { nodes, data in
      let third = try await TestNode(
        "c", seeds: [await nodes[0].node.address], data: data["c"], timing: nodes[0].timing)
      for number in 0..<UInt8(8) {
        await #expect(throws: Never.self) { try await third.node.sessions.create(state: [number]) }
      }
      await third.end()
    }
  }

  @Test("What is asked of a node that has just been let in waits until it can be done")
  func atOnce() async throws {
    let data = try DataDirectories()
    var nodes: [TestNode] = []
    for name in ["a", "b", "c"] {
      var seeds: [SocketAddress] = []
      if let first = nodes.first { seeds = [await first.node.address] }
      let node = try await TestNode(name, seeds: seeds, data: data[name], timing: .relaxed)
      nodes.append(node)
      let made = try await node.node.sessions.create(
        state: [7], name: name, options: SessionOptions(durability: .durable))
      #expect(try await made.read().state == [7])
    }
    for node in nodes { await node.end() }
  }
}
