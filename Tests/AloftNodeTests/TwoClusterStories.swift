import Aloft
import AloftNode
import NodeSupport
import Synchronization
import Testing

/// A program that moves data from one cluster to another has a node in each. Both clusters number
/// their nodes from 1.
@Suite(.serialized)
struct TwoClusterStories {
  /// Registers a mailbox at the second node, and returns it as the first one finds it.
  private func orders(of nodes: [TestNode], _ counter: Counter) async throws -> Mailbox {
    let (near, far) = (nodes[0].runtime.registry, nodes[1].runtime)
    try far.registry.register("orders", try await far.mailbox(handler: counter))
    try await eventually("the name is known") { near.lookUp("orders") != nil }
    guard case .mailbox(let mailbox)? = near.lookUp("orders") else { throw CancellationError() }
    return mailbox
  }

  @Test("A mailbox of one cluster isn't reached through the other one's node of the same number")
  func sameNumbers() async throws {
    try await withCluster(["old1", "old2"], timing: .relaxed) { old, _ in
      try await withCluster(["new1", "new2"], timing: .relaxed) { new, _ in
        let counters: [Counter] = [Counter(), Counter()]
        let ofOld: Mailbox = try await orders(of: old, counters[0])
        let ofNew: Mailbox = try await orders(of: new, counters[1])
        #expect(ofOld.send([1]) == .accepted && ofNew.send([1]) == .accepted)
        try await eventually("each gets its message") {
          counters.allSatisfy { $0.count.load(ordering: .relaxed) == 1 }
        }
        // In one process any node finds the mailbox. Its monitor shows which link leads to it.
        let ended: Atomic<Bool> = Atomic(false)
        old[0].runtime.monitor(ofOld) { _ in ended.store(true, ordering: .relaxed) }
        await old[1].end()
        try await eventually("the monitor reports the end") { ended.load(ordering: .relaxed) }
        try await eventually("messages are refused") { ofOld.send([1]) == .closed }
        #expect(ofNew.send([1]) == .accepted)
      }
    }
  }
}
