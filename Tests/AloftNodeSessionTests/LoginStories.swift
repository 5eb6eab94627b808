import Aloft
import AloftCluster
import AloftMembership
import AloftNode
import AloftSession
import NodeSupport
import TestSupport
import Testing

/// Logins on real nodes. ExpiryStories judges the exact times.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct LoginStories {
  private static func hasEnded(_ session: Session) async -> Bool {
    do {
      _ = try await session.peek()
      return false
    } catch {
      return [.closed, .unknown].contains((error as? SessionFailure)?.code)
    }
  }

  @Test("The time of the last use survives a restart, and only use changes it")
  func idleAcrossDeploy() async throws {
    try await withCluster(["a"]) { nodes, data in
      let id: SessionID = try await nodes[0].node.sessions.create(
        idleTimeout: .seconds(60), options: SessionOptions(durability: .durable)
      ).id
      func mark(at node: TestNode) async -> UInt64? {
        await node.node.sessions.here { $0.store.idleSince(id) } ?? nil
      }
      try await Task.sleep(for: .seconds(12))
      try await eventually("its node has reported its service") {
        await nodes[0].node.sessions.here { $0.node.core.state.history.endMs > 0 } == true
      }
      let before: UInt64 = try #require(await mark(at: nodes[0]))
      await nodes[0].end()
      let again = try await TestNode("a", seeds: [], data: data["a"], timing: .relaxed)
      let session: Session = again.node.sessions.session(id)
      #expect((try? await session.peek()) != nil)
      #expect(await mark(at: again) == before)
      #expect(await again.node.sessions.here { $0.node.core.state.history.endMs > before } == true)
      #expect((try? await session.read(.atLeast(0))) != nil)
      try? await eventually("the mark is removed") { await mark(at: again) == nil }
      await again.end()
    }
  }

  @Test("A lifetime ends a session that is being written, and an attached one")
  func lifetimes() async throws {
    try await withVoters { nodes, _ in
      let sessions: Sessions = nodes[1].node.sessions
      let cookie: String = try await logIn("ada", nodes[0].node.sessions)
      #expect(try await login(of: cookie, sessions) != nil)
      #expect(try await login(of: cookie + "m", sessions) == nil)

      let written: Session = try await sessions.create(idleTimeout: .seconds(1_800))
      try await written.setLifetime(.milliseconds(200))
      try await eventually("a write is refused") { (try? await written.put([1])) == nil }
      #expect(await Self.hasEnded(written))

      let attached: Session = try await sessions.create()
      let events = try await nodes[2].node.sessions.session(attached.id).subscribe()
      #expect(try await attached.remainingLifetime() == nil)
      let version: UInt64 = try await attached.setLifetime(.seconds(3_600))
      let stale = await #expect(throws: SessionFailure.self) {
        try await attached.setLifetime(nil, expected: version - 1)
      }
      #expect(stale?.code == .conflict)
      #expect(try await attached.remainingLifetime() ?? .zero > .seconds(3_000))
      try await attached.setLifetime(.milliseconds(50), expected: version)
      let failure = await #expect(throws: SessionFailure.self) { for try await _ in events {} }
      #expect(failure?.code == .closed)

      var options = SessionOptions()
      options.lifetimeMs = 2_000
      let login: Session = try await sessions.create(options: options)
      await #expect(throws: SessionFailure.self) {
        for try await _ in try await login.subscribe() {}
      }
      #expect(await Self.hasEnded(login))

      let watched: Session = try await sessions.create()
      try await watched.patch(["user": [1], "empty": []])
      #expect(try await watched.peek().fields() == ["user": [1], "empty": []])
      try await watched.setIdleTimeout(.milliseconds(300))
      try await eventually("peeking doesn't keep it") { await Self.hasEnded(watched) }
    }
  }

  @Test("A list has every acknowledged session, or fails")
  func lists() async throws {
    try await withVoters { nodes, _ in
      var sessions: Sessions = nodes[0].node.sessions
      sessions.patience = .seconds(120)
      let user: Principal = try await sessions.principal("ada")
      var ids: Set<SessionID> = []
      for turn in 0..<30 {
        let options = SessionOptions(durability: turn < 3 ? .local : .replicated)
        ids.insert(
          try await nodes[turn % 3].node.sessions.create(principal: user, options: options).id)
        let next: Sessions = nodes[(turn + 1) % 3].node.sessions
        #expect(try await Set(next.list(principal: user)) == ids)
      }
      try await withThrowingTaskGroup(of: Session.self) { [sessions] tasks in
        for _ in 0..<1_100 { tasks.addTask { try await sessions.create(principal: user) } }
        try await tasks.waitForAll()
      }
      #expect(try await sessions.closeAll(principal: user, except: ids.first) == 1_129)
      #expect(try await sessions.list(principal: user) == Array(ids.prefix(1)))
      // With a store, the last node would take all slots over.
      guard testStore == nil else { return }
      for node in nodes.dropFirst() { await node.end() }
      sessions.patience = .milliseconds(100)
      await #expect(throws: SessionFailure.self) { try await sessions.list(principal: user) }
    }
  }
}
