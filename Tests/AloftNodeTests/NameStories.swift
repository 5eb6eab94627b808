import Aloft
import AloftNode
import NodeSupport
import Testing

/// More names than a node can take in within one turn of its loop: the rest waits, in order.
@Suite(.serialized)
struct NameStories {
  private static let count = 20_000

  private final class Quiet: MailboxHandler {
    func received(_ mailbox: Mailbox, _ message: consuming Message) {}
  }

  private func registerAll(on node: TestNode) async throws -> Mailbox {
    let mailbox = try await node.runtime.mailbox(handler: Quiet())
    for number in 0..<Self.count { try node.runtime.registry.register("name \(number)", mailbox) }
    return mailbox
  }

  @Test("A newcomer ends up with the present names, although they change while it is told")
  func newcomer() async throws {
    try await withCluster(["a"], timing: .relaxed) { nodes, data in
      let (old, mailbox) = (nodes[0].runtime.registry, try await registerAll(on: nodes[0]))
      let newcomer = try await TestNode(
        "b", seeds: [await nodes[0].node.address], data: data["b"], timing: nodes[0].timing)
      let new = newcomer.runtime.registry
      for number in stride(from: 0, to: Self.count, by: 4) {
        try old.unregister("name \(number)", mailbox)
      }
      try old.register("the last", mailbox)
      try await eventually("b has as many names as a") {
        new.lookUp("the last") != nil && new.nameCount == old.nameCount
      }
      let wrong = (0..<Self.count).filter { (new.lookUp("name \($0)") == nil) != ($0 % 4 == 0) }
      #expect(wrong.isEmpty, "\(wrong.prefix(10))")
      await newcomer.end()
    }
  }

  @Test("Names that still wait when their node ends are never entered")
  func ownerEnds() async throws {
    try await withCluster(["a", "b", "c"], timing: .relaxed) { nodes, _ in
      let registry = nodes[0].runtime.registry
      _ = try await registerAll(on: nodes[2])
      try await eventually("a is being told") { registry.nameCount > 0 }
      await nodes[2].end()
      try await eventually("c is down, and its names are gone") {
        let c = await nodes[0].node.status()?.members.first { $0.name == "c" }
        return c?.state == .down && registry.nameCount == 0
      }
    }
  }
}
