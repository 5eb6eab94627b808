import Aloft
import AloftNode
import NodeSupport
import Testing

/// Awaited calls that together have more bytes than their link's credit.
@Suite(.serialized, .timeLimit(.minutes(3)))
struct LargeCallStories {
  private static let limit: Duration = .seconds(120)

  /// Makes calls of various sizes at once, and expects each one's own bytes as its reply.
  private static func echoes(_ call: @escaping @Sendable ([UInt8]) async throws -> [UInt8])
    async throws
  {
    let sizes: [Int] = [1_000_000, 1_000_000, 1, 300_000, 300_000, 300_000, 300_000, 20]
    try await withThrowingDiscardingTaskGroup { group in
      for (place, size) in (sizes + sizes).enumerated() {
        group.addTask {
          let bytes: [UInt8] = Array(repeating: UInt8(place), count: size)
          let isEchoed: Bool = try await call(bytes) == bytes
          #expect(isEchoed)
        }
      }
    }
  }

  @Test("Large calls and replies in both directions wait for the link, and all are answered")
  func calls() async throws {
    try await withCluster(["a", "b"]) { nodes, _ in
      let (a, b): (Node, Node) = (nodes[0].node, nodes[1].node)
      let (first, second): (Int, Int) = (await nodes[0].number, await nodes[1].number)
      for node in [a, b] { node.onCall { call, bytes in call.reply(bytes) } }
      async let back: Void = Self.echoes { try await b.call(first, $0, within: Self.limit) }
      try await Self.echoes { try await a.call(second, $0, within: Self.limit) }
      try await back
    }
  }

  private struct Echo: EntityHandler {
    func received(_ entity: Entity, _ message: [UInt8]) -> [UInt8] { message }
  }

  @Test("Large calls to an entity at another node wait for the link")
  func entities() async throws {
    try await withCluster(["a", "b"]) { nodes, _ in
      try await giveAllSlots(to: nodes[1], of: nodes)
      for each in nodes {
        try await each.node.entities("echo", options: .init(durability: .durable)) { _ in Echo() }
      }
      let echo: EntityReference = nodes[0].node.entities("echo")["one"]
      try await Self.echoes { try await echo.call($0, within: Self.limit) }
    }
  }
}
