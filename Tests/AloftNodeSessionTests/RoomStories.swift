import Aloft
import AloftClientCore
import AloftCluster
import AloftNode
import AloftSession
import NodeSupport
import Synchronization
import Testing

/// Many users of one session.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct RoomStories {
  private func attachments(of room: Session, _ nodes: [TestNode]) async -> Int {
    var sum: Int = 0
    for node in nodes {
      let count: Int? = await node.node.sessions.here { (inner: ClusterSessions) -> Int in
        inner.store.find(room.id).map { inner.store.info($0).attachments } ?? 0
      }
      sum += count ?? 0
    }
    return sum
  }

  @Test("1,000 members open one room together: one has created it, and all get all lines")
  func crowd() async throws {
    try await withVoters { nodes, _ in
      let created: Counter = Counter()
      typealias Lines = AsyncThrowingStream<Session.Event, any Error>
      var members: [Lines] = []
      try await withThrowingTaskGroup(of: Lines.self) { tasks in
        for number in 0..<1_000 {
          tasks.addTask {
            var sessions: Sessions = nodes[number % 3].node.sessions
            sessions.patience = .seconds(120)
            let (room, isNew): (Session, Bool) = try await sessions.open(named: "room")
            if isNew { created.count.add(1, ordering: .relaxed) }
            return try await room.subscribe()
          }
        }
        for try await lines in tasks { members.append(lines) }
      }
      #expect(created.count.load(ordering: .relaxed) == 1)
      let room: Session = try await nodes[0].node.sessions.open(named: "room").session
      #expect(await attachments(of: room, nodes) == 3)
      // More events together than a turn delivers.
      try await withThrowingTaskGroup(of: UInt64.self) { tasks in
        for _ in 0..<50 { tasks.addTask { try await room.publish([1]) } }
        try await tasks.waitForAll()
      }
      for lines in members {
        var numbers: [UInt64] = []
        for try await line in lines.prefix(50) { numbers.append(line.number) }
        try #require(numbers == Array(1...50))
      }
      members.removeLast(999)
      try await eventually("one is left") { await attachments(of: room, nodes) == 1 }
      members.removeAll()
      try await eventually("all have left") { await attachments(of: room, nodes) == 0 }
    }
  }

  @Test("Opening keeps the state of a session that exists, and begins anew after its end")
  func open() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let sessions: Sessions = nodes[0].node.sessions
      let options: SessionOptions = SessionOptions(durability: .durable)
      let first = try await sessions.open(named: "cart", state: [1], options: options)
      let second = try await sessions.open(named: "cart", state: [2], options: options)
      let kept: [UInt8] = try await second.session.read().state
      #expect(first.isNew && !second.isNew && first.session == second.session && kept == [1])
      let other: Principal = try await sessions.principal("other")
      let refused: SessionFailure? = await #expect(throws: SessionFailure.self) {
        _ = try await sessions.open(named: "cart", principal: other, options: options)
      }
      #expect(refused?.code == .forbidden)
      try await first.session.close()
      let third = try await sessions.open(named: "cart", state: [3], options: options)
      let fresh: [UInt8] = try await third.session.read().state
      #expect(third.isNew && fresh == [3])
    }
  }
}
