// What DocC's pages show of AloftNode: see the file of the same name in AloftTests.
import Aloft
import AloftNode
import NodeSupport
import Testing

struct PageSamples {
  /// Can safely be repeated: an order that is in the list already isn't added again.
  static func add(_ order: UInt8, to session: Session) async throws {
    for _ in 0..<3 {
      do {
        try await session.update { orders in
          if !orders.contains(order) { orders.append(order) }
        }
        return
      } catch let failure as SessionFailure where failure.code == .uncertain {
        // It may have been written. The next attempt finds out.
      }
    }
    throw Unanswered()
  }

  struct Unanswered: Error {}

  @Test("Durability: a write that can be repeated")
  func durability() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let node = nodes[0].node
      // One node alone can't replicate; the best durability that it offers is its own disk.
      let options = SessionOptions(durability: .durable)
      let session = try await node.sessions.create(state: [], options: options)
      for order in [7, 8, 7] as [UInt8] { try await Self.add(order, to: session) }
      #expect(try await session.read().state == [7, 8])
    }
  }

  @Test("Operating: a node joins by another's address, is emptied, and leaves")
  func operating() async throws {
    let key = TestNode.key
    try await withCluster(["a", "b", "c"], timing: .standard) { nodes, directories in
      let first = await nodes[0].node.address
      let runtime = try Runtime()
      var options = NodeOptions(name: "d", keys: [key], data: directories["d"])
      options.seeds = [first]
      options.zone = "rack 2"
      let node = try await runtime.join(options) { event in
        if case .accepting(let isOpen) = event { print(isOpen ? "open" : "no majority in reach") }
      }
      try await eventually("it has a part of the work") {
        await node.status()?.members.first { $0.name == "d" }?.slots ?? 0 > 0
      }
      // Its slots move to the others; it remains a member.
      try await node.setDraining("d", true)
      // For good. For a restart, use `shutdown()`.
      try await node.leave()
      #expect(await node.status() == nil)
      await runtime.shutdown(within: .seconds(5))
    }
  }

  @Test("Security: a key is changed while the cluster runs, and a client is given a token")
  func security() async throws {
    let old = TestNode.key
    let new = Array("another key for the tests of a cluster".utf8)
    try await withCluster(["a"]) { nodes, _ in
      let node = nodes[0].node
      // Run the first line on every node, then the second on every node, then the third.
      try await node.setKeys([old, new])
      try await node.setKeys([new, old])
      try await node.setKeys([new])
      let token = try await node.clientToken(for: "alice", validFor: .seconds(3_600))
      #expect(!token.isEmpty)
    }
  }
}
