import Aloft
import AloftNode
import NodeSupport
import TestSupport
import Testing

/// An outbox as a history, as MCP's tasks use it.
@Suite(.timeLimit(.minutes(5)))
struct SessionHistoryStories {
  /// Runs `body` with a session whose principal may have 10,000 bytes.
  private func withSession(_ body: (Session) async throws -> Void) async throws {
    let data = try DataDirectories()
    defer { withExtendedLifetime(data) {} }
    try await Runtime.with { runtime in
      var options = NodeOptions(name: "a", keys: [TestNode.key], data: data["a"])
      options.timing = .relaxed
      options.principalLimits.bytes = 10_000
      let node: Node = try await runtime.join(options.forThisRun, within: .seconds(20))
      let session: Session = try await node.sessions.create(
        principal: node.sessions.principal("anna"),
        options: SessionOptions(durability: .durable, outboxBytesMax: 1 << 20))
      try await body(session)
      await node.shutdown()
    }
  }

  @Test("At its principal's limit, older events make room for the newest")
  func principalLimit() async throws {
    try await withSession { session in
      for number: UInt8 in 1...20 {
        let event = [UInt8](repeating: number, count: 1_000)
        try await session.publishToHistory([event], key: UInt64(number), expected: nil)
      }
      let contents: Session.Contents = try await session.read()
      #expect(contents.firstEvent > 10 && contents.nextEvent == 21)
    }
  }
}
