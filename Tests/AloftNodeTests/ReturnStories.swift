import Aloft
import AloftNode
import Glibc
import NodeSupport
import Synchronization
import Testing

/// Names and messages while nodes die and return. A link tells of a node's incarnation, and so does
/// the log: either may be first.
@Suite(.serialized)
struct ReturnStories {
  private static func hasDeclaredDown(_ node: TestNode, _ number: Int) -> Bool {
    node.events.all.contains { if case .down(let peer) = $0 { peer.node == number } else { false } }
  }

  /// Blocks the node's loop until the others have it as down, then goes on there with `body`.
  private func standStill(
    _ node: TestNode, until others: [TestNode],
    then body: @escaping @Sendable () async throws -> Void
  ) async throws {
    let number: Int = await node.number
    try await Task(executorPreference: node.node.eventLoop.executor) {
      for _ in 0..<20_000 where !others.allSatisfy({ Self.hasDeclaredDown($0, number) }) {
        usleep(1_000)
      }
      try await body()
    }.value
  }

  private func waitUntilReached(_ name: String, _ counter: Counter, from node: TestNode)
    async throws
  {
    let before: Int = counter.count.load(ordering: .relaxed)
    try await eventually("\(node.node.name) reaches \"\(name)\"") {
      node.runtime.registry.send(Message(copying: [1]), to: name)
      return counter.count.load(ordering: .relaxed) > before
    }
  }

  @Test("A node that was off while another one was restarted knows that one's names")
  func missedRestart() async throws {
    try await withCluster(["a", "b", "c", "d", "e"], timing: .relaxed) { nodes, data in
      let (seeds, timing) = ([await nodes[0].node.address], nodes[0].timing)
      let address: SocketAddress = await nodes[3].node.address
      for node in nodes[3...].reversed() {
        let number: Int = await node.number
        await node.end()
        try await eventually("\(node.node.name) is down") { Self.hasDeclaredDown(nodes[0], number) }
      }
      let d = try await TestNode(
        "d", seeds: seeds, data: data["d"], timing: timing, listen: address)
      let counter = Counter()
      try d.runtime.registry.register("on d", try await d.runtime.mailbox(handler: counter))
      let e = try await TestNode("e", seeds: seeds, data: data["e"], timing: timing)
      try await waitUntilReached("on d", counter, from: e)
      await e.end()
      await d.end()
    }
  }

  @Test("A name that a node registers after it was declared down, and before it ends, doesn't stay")
  func lastWords() async throws {
    try await withCluster(["a", "b", "c"]) { nodes, _ in
      let c: TestNode = nodes[2]
      let mailbox = try await c.runtime.mailbox(handler: Counter())
      try await standStill(c, until: [nodes[0], nodes[1]]) {
        try c.runtime.registry.register("too late", mailbox)
        await c.node.shutdown()
      }
      await c.end()
      // The others go on. By then they have read what c had written before.
      let counter = Counter()
      let b: TestNode = nodes[1]
      try b.runtime.registry.register("on b", try await b.runtime.mailbox(handler: counter))
      try await waitUntilReached("on b", counter, from: nodes[0])
      for node in nodes[..<2] {
        try await eventually("\(node.node.name) has no name of c") {
          node.runtime.registry.lookUp("too late") == nil
        }
      }
    }
  }

  @Test("A node that was taken for dead has its names again, with those that it added meanwhile")
  func falseDeath() async throws {
    try await withCluster(["a", "b", "c"]) { nodes, _ in
      let (c, counter) = (nodes[2], Counter())
      let mailbox = try await c.runtime.mailbox(handler: counter)
      for name in ["kept", "given up"] { try c.runtime.registry.register(name, mailbox) }
      try await waitUntilReached("given up", counter, from: nodes[0])
      try await standStill(c, until: [nodes[0], nodes[1]]) {
        try c.runtime.registry.unregister("given up", mailbox)
        try c.runtime.registry.register("added", mailbox)
      }
      for node in nodes[..<2] {
        for name in ["kept", "added"] { try await waitUntilReached(name, counter, from: node) }
        #expect(node.runtime.registry.lookUp("given up") == nil)
      }
    }
  }
}
