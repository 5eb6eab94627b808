import AloftNode
import NodeSupport
import Synchronization
import Testing

/// What a handler's writes do when its session has had another owner.
@Suite(.serialized, .timeLimit(.minutes(3)))
struct FenceStories {
  private final class Starts: SessionHandler {
    let sessions = Mutex<[Session]>([])

    func started(_ session: Session, _ contents: Session.Contents, isNew: Bool) {
      sessions.withLock { $0.append(session) }
    }

    func session(_ number: Int) async throws -> Session {
      try await eventually("start \(number)") { sessions.withLock { $0.count > number } }
      return sessions.withLock { $0[number] }
    }
  }

  @Test("A former owner's writes of all kinds are refused, also when the session has come back")
  func formerOwner() async throws {
    try await withCluster(["a", "b"]) { nodes, _ in
      try await giveAllSlots(to: nodes[0], of: nodes)
      let starts = Starts()
      await nodes[0].node.sessions.serve(starts)
      let plain: Session = try await nodes[0].node.sessions.create(
        options: SessionOptions(durability: .durable))
      let former: Session = try await starts.session(0)
      try await former.put([30])
      let writes: [() async throws -> Void] = [
        { try await former.put([30]) }, { try await former.put([30], key: "k") },
        { try await former.append([1]) }, { try await former.update { $0 = [30] } },
        { try await former.publish([1]) }, { try await former.close() },
        { _ = try await former.regenerate() },
      ]
      for owner in nodes.reversed() {
        try await giveAllSlots(to: owner, of: nodes)
        try await plain.put([40])
        for write in writes {
          let failure = await #expect(throws: SessionFailure.self) { try await write() }
          #expect(failure?.code == .notAccepting)
        }
        #expect(try await former.read().state == [40])
      }
      try await eventually("the next start") {
        starts.sessions.withLock { $0.count { $0 == plain } == 2 }
      }
      try await starts.sessions.withLock { $0.last { $0 == plain } }?.put([41])
      #expect(try await plain.read().state == [41])
    }
  }
}

/// Drains all other nodes, and waits until each knows of that.
func giveAllSlots(to owner: TestNode, of nodes: [TestNode]) async throws {
  try await owner.node.setDraining(owner.node.name, false)
  for other in nodes where other !== owner {
    try await owner.node.setDraining(other.node.name, true)
  }
  for each in nodes {
    try await eventually("\(owner.node.name) has all slots") {
      await each.node.status()?.members.first { $0.name == owner.node.name }?.slots == 16_384
    }
  }
}
