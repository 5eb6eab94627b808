import Aloft
import AloftNode
import NodeSupport
import Synchronization
import TestSupport
import Testing

/// Many writes to one session, on real nodes.
@Suite(.serialized, .timeLimit(.minutes(5)))
struct OrderStories {
  private final class Log: Sendable {
    let codes = Mutex<[SessionFailure.Code?]>([])
    var count: Int { codes.withLock { $0.count } }
  }

  private static func sessions(_ node: TestNode) -> Sessions {
    var sessions: Sessions = node.node.sessions
    sessions.patience = .seconds(120)
    return sessions
  }

  /// A new session, its owner, and the other nodes.
  private static func create(_ nodes: [TestNode]) async throws -> (SessionID, TestNode, [TestNode])
  {
    let options = SessionOptions(outboxEventsMax: 10_000, keysMax: 1)
    let id: SessionID = try await sessions(nodes[0]).create(options: options).id
    var owner: TestNode = nodes[0]
    for node in nodes where await node.number == node.node.owners[Int(id.place)] { owner = node }
    return (id, owner, nodes.filter { $0 !== owner })
  }

  @Test(
    "Writes that nobody waits for keep their order when the owner ends, also among refused ones")
  func inOrder() async throws {
    try await withVoters { nodes, _ in
      let (id, owner, others) = try await Self.create(nodes)
      let count: Int = testSize(3_000, short: 600, long: 5_000)
      let logs: [Log] = [Log(), Log()]
      for (writer, log) in logs.enumerated() {
        let sessions: Sessions = Self.sessions(others[writer])
        let note: @Sendable (UInt64, SessionFailure?) -> Void = { _, failure in
          log.codes.withLock { $0.append(failure?.code) }
        }
        try others[writer].node.eventLoop.execute {
          for number in 0..<count {
            let bytes = Array("\(2 * number + writer) ".utf8)
            if number % 7 == 0 {
              sessions.put(bytes.span.bytes, to: id, expected: 1, note)
            } else {
              sessions.append(bytes.span.bytes, to: id, note)
            }
          }
        }
      }
      try await eventually("writes are under way") { logs[0].count > 100 }
      await owner.end()
      try await eventually("all are answered") { logs.allSatisfy { $0.count == count } }
      let state: [UInt8] = try await Self.sessions(others[0]).session(id).read().state
      let stored: [Int] = String(decoding: state, as: UTF8.self).split(separator: " ")
        .compactMap { Int($0) }
      let codes: [SessionFailure.Code?] = (0..<count).map { $0 % 7 == 0 ? .conflict : nil }
      let appended: [Int] = (0..<count).filter { codes[$0] == nil }
      for (writer, log) in logs.enumerated() {
        let own: [Int] = stored.filter { $0 % 2 == writer }
        #expect(log.codes.withLock { $0 } == codes)
        #expect(own.map { $0 / 2 } == appended)
      }
    }
  }

  @Test("100 writers of one session are all decided when its owner ends, and a key outlasts them")
  func sharedSession() async throws {
    try await withVoters { nodes, _ in
      let (id, owner, others) = try await Self.create(nodes)
      #expect(try await Self.sessions(owner).session(id).publish([0], key: "first") == 1)
      try await withThrowingTaskGroup(of: Void.self) { tasks in
        for writer in 0..<100 {
          let session: Session = Self.sessions(others[writer % 2]).session(id)
          tasks.addTask {
            for _ in 0..<10 where try await session.publish([1]) == 300 { await owner.end() }
          }
        }
        try await tasks.waitForAll()
      }
      let session: Session = Self.sessions(others[0]).session(id)
      #expect(try await session.publish([0], key: "first") == 1)
      #expect(try await session.read().nextEvent == 1_002)
    }
  }

  @Test("Queued writes are answered by their own deadline, and at the node's end")
  func deadlines() async throws {
    try await withVoters { nodes, _ in
      let id: SessionID = try await nodes[1].node.sessions.create(
        options: .init(durability: .local)
      ).id
      await nodes[1].end()
      let log = Log()
      var sessions: Sessions = nodes[0].node.sessions
      for number in 0..<600 {
        let bytes: [UInt8] = [1]
        sessions.patience = number % 2 == 0 ? .seconds(600) : .milliseconds(50)
        sessions.append(bytes.span.bytes, to: id) { _, failure in
          log.codes.withLock { $0.append(failure?.code) }
        }
      }
      try await eventually("the impatient are answered") { log.count == 300 }
      await nodes[0].end()
      try await eventually("all are answered") { log.count == 600 }
      #expect(log.codes.withLock { Set($0) }.isSubset(of: [.notAccepting, .uncertain, .busy]))
    }
  }

  @Test("Updates of one session all succeed, and those of one node never conflict")
  func hotUpdate() async throws {
    try await withVoters { nodes, _ in
      for (nodeCount, count) in [(1, 60), (3, testSize(150, short: 30, long: 900))] {
        let (id, _, _) = try await Self.create(nodes)
        let attempts = Log()
        try await withThrowingTaskGroup(of: Void.self) { tasks in
          for caller in 0..<count {
            let session: Session = Self.sessions(nodes[caller % nodeCount]).session(id)
            tasks.addTask {
              try await session.update { state in
                attempts.codes.withLock { $0.append(nil) }
                state.append(1)
              }
            }
          }
          try await tasks.waitForAll()
        }
        #expect(try await nodes[0].node.sessions.session(id).read().state.count == count)
        // A success can spoil one attempt of each other node.
        #expect(attempts.count <= nodeCount * count)
      }
    }
  }

  @Test("Updates that are cancelled while they wait hold up none of those behind them")
  func cancelledUpdates() async throws {
    try await withCluster(["a"]) { nodes, _ in
      var sessions: Sessions = nodes[0].node.sessions
      // An update that is never woken would go ahead only after half of it.
      sessions.patience = .seconds(3_600)
      let session: Session = try await sessions.create(options: .init(durability: .durable))
      let loop: any TaskExecutor = nodes[0].node.eventLoop.executor
      for _ in 0..<2 {
        try await session.put([])
        let cancelled: [UInt8] = [2, 3, 7, 11]
        let done: [UInt8] = await Task(executorPreference: loop) {
          let updates: [Task<Void, any Error>] = (0..<12).map { (number: UInt8) in
            Task(executorPreference: loop) { try await session.update { $0.append(number) } }
          }
          // All have their places now, and the first one waits for the disk.
          await Task.yield()
          for number in cancelled { updates[Int(number)].cancel() }
          var done: [UInt8] = []
          for (number, update) in zip(UInt8(0)..., updates) {
            if case .success = await update.result { done.append(number) }
          }
          return done
        }.value
        #expect(done.filter { !cancelled.contains($0) } == [0, 1, 4, 5, 6, 8, 9, 10])
        #expect(try await session.read().state == done)
      }
    }
  }

  @Test("On the node's loop, findOrCreate and update follow the writes that are queued there")
  func queuedWrites() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let sessions: Sessions = nodes[0].node.sessions
      let loop: any TaskExecutor = nodes[0].node.eventLoop.executor
      let durable = SessionOptions(durability: .durable)
      let named: Session = try await sessions.create(name: "cart", options: durable)
      let local: Session = try await sessions.create(options: .init(durability: .local))
      try await Task(executorPreference: loop) {
        let closing = Task(executorPreference: loop) { try await named.close() }
        let opening = Task(executorPreference: loop) {
          try await sessions.findOrCreate(named: "cart", options: durable).isNew
        }
        _ = try await closing.value
        #expect(try await opening.value)
        let writing = Task(executorPreference: loop) { try await local.put([1]) }
        let updating = Task(executorPreference: loop) {
          var seen: [[UInt8]] = []
          try await local.update { seen.append($0) }
          return seen
        }
        _ = try await writing.value
        #expect(try await updating.value == [[1]])
      }.value
    }
  }

  @Test("On the node's loop, an awaited call follows one that a queued job makes")
  func queuedCall() async throws {
    try await withCluster(["a", "b"]) { nodes, _ in
      let (node, other) = (nodes[0].node, await nodes[1].number)
      try await eventually("there is a link") { await node.broadcast([0]) == 1 }
      let calls = Log()
      nodes[1].node.onCall { call, _ in
        calls.codes.withLock { $0.append(nil) }
        call.reply("\(calls.count)")
      }
      let place: [UInt8] = try await Task(executorPreference: node.eventLoop.executor) {
        try node.eventLoop.execute {
          let first: [UInt8] = [1]
          node.call(other, first.span.bytes, within: .seconds(60)) { _, _ in }
        }
        return try await node.call(other, [2], within: .seconds(60))
      }.value
      #expect(place == Array("2".utf8))
    }
  }

  @Test("Calls with callbacks work on another loop, and are answered there")
  func otherLoop() async throws {
    try await withCluster(["a"], eventLoops: 2) { nodes, _ in
      let sessions: Sessions = Self.sessions(nodes[0])
      let options = SessionOptions(durability: .durable)
      _ = try await sessions.create(options: options).text
      let loop: EventLoop = nodes[0].runtime.eventLoops[1]
      let log = Log()
      let note: @Sendable (Bool) -> Void = { isRight in
        log.codes.withLock { $0.append(isRight && loop.isCurrent ? nil : .invalid) }
      }
      try loop.execute {
        let bytes: [UInt8] = [1]
        for _ in 0..<100 {
          let made: SessionID? = sessions.create(bytes.span.bytes, options: options) {
            note($1 == nil)
          }
          guard let id = made, let text: String = sessions.textNow(of: id) else { return }
          sessions.append(bytes.span.bytes, to: id) { _, _ in
            sessions.read([id]) { _, state, _, _ in note(state.byteCount == 2) }
            sessions.attach(text) { attachment, _ in note(attachment?.contents.state == [1, 1]) }
          }
        }
      }
      try await eventually("all are answered") { log.count == 300 }
      #expect(log.codes.withLock { Set($0) } == [nil])
    }
  }
}
