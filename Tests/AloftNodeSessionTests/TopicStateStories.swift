import AloftNode
import NodeSupport
import TestSupport
import Testing

private struct Refusal: Error {}

private func code(_ body: () async throws -> Void) async -> SessionFailure.Code? {
  do { try await body() } catch { return (error as? SessionFailure)?.code }
  return nil
}

/// The states, names and options of topics, and the keys and IDs of logins, on real nodes.
@Suite(.timeLimit(.minutes(5)))
struct TopicStateStories {
  @Test(
    "Writers at all nodes change one state: any reading of it and the events behind give the last")
  func state() async throws {
    try await withVoters { nodes, _ in
      let rooms: [Topic] = nodes.map { node in
        var sessions: Sessions = node.node.sessions
        sessions.patience = .seconds(120)
        return sessions.topic("room")
      }
      let readings: [Topic.Contents] = try await withThrowingTaskGroup { tasks in
        for number: UInt8 in 0..<20 {
          // Each update is sent twice, at different nodes.
          for room in [rooms[Int(number) % 3], rooms[Int(number + 1) % 3]] {
            tasks.addTask {
              try await room.update(key: "\(number)") { state in
                guard !state.contains(number) else { throw Refusal() }
                state.append(number)
                return [number]
              }
              return try await room.read()
            }
          }
        }
        return try await tasks.reduce(into: []) { $0.append($1) }
      }
      let last: Topic.Contents = try await rooms[0].read()
      #expect(last.state.sorted() == Array(0..<20) && last.cursor.number == 20)
      for reading in Set(readings) {
        var state: [UInt8] = reading.state
        for try await case .event(let bytes, _) in rooms[1].events(after: reading.cursor)
          .prefix(20 - state.count)
        {
          state += bytes
        }
        #expect(state == last.state)
      }
      await #expect(throws: Refusal.self) {
        try await rooms[2].update(key: "new") { _ in throw Refusal() }
      }
    }
  }

  @Test("An event is stored with its change or not at all, and a key names one write")
  func refusals() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let sessions: Sessions = nodes[0].node.sessions
      let room: Topic = sessions.topic("room", durability: .durable)
      let first: TopicCursor = try await room.publish([1], patch: ["a": [1], "b": [2]], key: "k")
      #expect(try await room.publish([1], patch: ["a": [1], "b": [2]], key: "k") == first)
      #expect(await code { try await room.publish([1], patch: ["a": [9]], key: "k") } == .exists)
      #expect(await code { try await room.publish([1], key: "k") } == .exists)
      let plain: TopicCursor = try await room.publish([2], key: "plain")
      #expect(try await room.publish([2], key: "plain") == plain)
      #expect(await code { try await room.publish([9], key: "plain") } == .exists)
      try await room.publish([3], patch: ["b": nil], ifUnchangedSince: first)
      #expect(
        await code { try await room.publish([4], state: [], ifUnchangedSince: plain) } == .conflict)
      let large = [UInt8](repeating: 0, count: 1 << 20)
      #expect(await code { try await room.publish([4], patch: ["c": large]) } == .limit)
      let now: Topic.Contents = try await room.read()
      #expect(try now.fields() == ["a": [1]] && now.cursor.number == 3)
      try await room.publish([4], state: large)
      #expect(await code { try await room.publish([5], patch: ["a": [1]]) } == .invalid)
      #expect(
        try await room.info().map { [$0.idleTimeout == nil, $0.stateBytes == 1 << 20] } == [
          true, true,
        ])
    }
  }

  @Test("Topics are listed, changed and deleted, and sessions with their names leave them alone")
  func administration() async throws {
    try await withVoters { nodes, _ in
      let (here, there): (Sessions, Sessions) = (nodes[0].node.sessions, nodes[1].node.sessions)
      let mine: Session = try await here.create(state: [1], name: "topic/a/1")
      let room: Topic = here.topic("a/1")
      #expect(try await room.info() == nil)
      let cursor: TopicCursor = try await room.publish(contentsOf: [[1], [2], [3, 3]])
      try await there.open(named: "topic/b", principal: there.principal("eve")).session.close()
      for name in ["b"] + (2...1_100).map({ "a/\($0)" }) { _ = try await there.topic(name).cursor }
      #expect(try await mine.read().state == [1])
      #expect(try await there.get(named: "topic/a/1") == mine)
      try await mine.close()
      let history = Topic.History(events: 2, age: .seconds(3_600))
      try await there.topic("a/1").setHistory(history)
      try await room.setIdleTimeout(.seconds(600))
      let listed: [Topic.Info] = try await there.listTopics(prefix: "a/")
      #expect(listed.map(\.name) == (1...1_100).map { "a/\($0)" }.sorted())
      #expect(try await room.info() == listed[0] && listed[0].cursor == cursor)
      #expect(listed[0].history == history && listed[0].idleTimeout == .seconds(600))
      #expect((listed[0].eventCount, listed[0].eventBytes) == (2, 3))
      #expect(await code { try await room.setHistory(.init(events: 0)) } == .invalid)
      #expect(try await [room.delete(), room.delete(), room.info() == nil] == [true, false, true])
      #expect(try await room.cursor.epoch != cursor.epoch)
    }
  }

  @Test("A node copies only what its readers need, and drops that when it has been read")
  func copies() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let sessions: Sessions = nodes[0].node.sessions
      let room: Topic = sessions.topic("room", durability: .durable)
      func copied() async -> Int { await sessions.statistics()?.readerCopyBytes ?? -1 }
      let end: TopicCursor = try await room.publish(contentsOf: (0..<4_000).map { _ in [1] })
      var live = room.events(after: end).makeAsyncIterator()
      let next: TopicCursor = try await room.publish([2])
      #expect(try await live.next() == .event([2], next))
      #expect(await copied() < 100)
      var slow = room.events(from: .oldest).makeAsyncIterator()
      for number: UInt64 in 1...4_000 {
        #expect(try await slow.next() == .event([1], TopicCursor(epoch: end.epoch, number: number)))
        // It is fetched again from where the reader has stopped.
        if number == 1_000 { try await eventually("the copy is dropped") { await copied() == 0 } }
      }
      let last: TopicCursor = try await room.publish([3])
      #expect(try await [slow.next(), slow.next()] == [.event([2], next), .event([3], last)])
      #expect(try await live.next() == .event([3], last))
    }
  }

  @Test("An update with a key takes effect once, at whichever node it is repeated")
  func updates() async throws {
    try await withVoters { nodes, _ in
      for durability in [SessionDurability.replicated, .local] {
        let options = SessionOptions(durability: durability, keysMax: 1)
        let first: Session = try await nodes[0].node.sessions.create(state: [2], options: options)
        let second: Session = nodes[1].node.sessions.session(first.id)
        func withdraw(_ session: Session, _ key: String) async throws -> (UInt8?, UInt64) {
          try await session.update(key: key) { state in
            guard state[0] > 0 else { throw Refusal() }
            state[0] -= 1
            return state[0]
          }
        }
        let (left, version): (UInt8?, UInt64) = try await withdraw(first, "a")
        #expect(try await withdraw(second, "a") == (nil, version) && left == 1)
        #expect(try await withdraw(second, "b").0 == 0)
        #expect(try await withdraw(first, "a") == (nil, version))
        await #expect(throws: Refusal.self) { try await withdraw(first, "c") }
        try await first.put([5], key: "a")
        #expect(await code { try await second.put([6], key: "a") } == .exists)
        #expect(try await second.read().state == [5])
      }
    }
  }

  @Test("A login gets a new ID once, and tells its times without being used")
  func regeneration() async throws {
    try await withVoters { nodes, _ in
      let sessions: Sessions = nodes[0].node.sessions
      let ada: Principal = try await sessions.principal("ada")
      let guest: Session = try await sessions.create(
        state: [1], idleTimeout: .seconds(3_600), options: .init(lifetime: .seconds(7_200)))
      let made: [Session] = await withTaskGroup { tasks in
        for node in nodes {
          tasks.addTask {
            try? await node.node.sessions.session(guest.id).regenerate(principal: ada)
          }
        }
        return await tasks.reduce(into: []) { $0 += $1.map { [$0] } ?? [] }
      }
      #expect(try await sessions.list(principal: ada) == made.map(\.id) && made.count == 1)
      #expect(try await sessions.get(guest.id) == nil)
      let before: SessionDetails = try await made[0].details()
      #expect(before.state == [1] && before.idleTimeout == .seconds(3_600))
      #expect(try #require(before.remainingLifetime) <= .seconds(7_200))
      #expect(try #require(before.createdAt) > .seconds(1_700_000_000))
      try await Task.sleep(for: .milliseconds(30))
      #expect(try await made[0].details().lastUsedAt == before.lastUsedAt)
      try await made[0].touch()
      #expect(try await made[0].details().lastUsedAt > before.lastUsedAt)
    }
  }
}
