import Aloft
import AloftNode
import NodeSupport
import Synchronization
import TestSupport
import Testing

/// Subscribers that are many, slow, late or cut off.
@Suite(.timeLimit(.minutes(5)))
struct SubscriberStories {
  private typealias Lines = AsyncThrowingStream<Session.Event, any Error>
  private let options = SessionOptions(
    durability: .durable, outboxEventsMax: 4_096, outboxBytesMax: 1 << 20)

  private func end(of events: some AsyncSequence) async -> SessionFailure.Code? {
    await #expect(throws: SessionFailure.self) { for try await _ in events {} }?.code
  }

  @Test("A replay on an event loop lets other jobs run in between")
  func replay() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let node: Node = nodes[0].node
      let topic: Topic = node.sessions.topic("t", durability: .durable)
      try await topic.publish(contentsOf: Array(repeating: [1], count: 2_000))
      let session: Session = try #require(await node.sessions.get(named: "topic/t"))
      @Sendable func longestRun(_ events: some AsyncSequence & Sendable) async throws -> Int {
        let run = Counter()
        var longest: Int = 0
        for try await _ in events.prefix(2_000) {
          let length: Int = run.count.add(1, ordering: .relaxed).newValue
          longest = max(longest, length)
          if length == 1 { try node.eventLoop.execute { run.count.store(0, ordering: .relaxed) } }
        }
        return longest
      }
      let runs = Task(executorPreference: node.eventLoop.executor) {
        try await [longestRun(session.subscribe()), longestRun(topic.events(from: .oldest))]
      }
      for longest in try await runs.value { #expect(1...200 ~= longest) }
    }
  }

  @Test("Stalled subscribers share one copy of each event, and are told when they have lost some")
  func stalled() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let room: Session = try await nodes[0].node.sessions.create(options: options)
      var all: [Lines] = []
      for number: UInt8 in 0..<10 {
        all.append(try await room.subscribe())
        try await room.put([number])
      }
      let event = [UInt8](repeating: 7, count: 512 << 10)
      try await room.acknowledge(through: room.publish(event))
      var copies: [[UInt8]] = []
      for lines in all { for try await line in lines.prefix(1) { copies.append(line.bytes) } }
      #expect(Set(copies.map { $0.withUnsafeBytes { Int(bitPattern: $0.baseAddress) } }).count == 1)
      var quick: Lines.Iterator = all.removeLast().makeAsyncIterator()
      for number: UInt64 in 2...10 {
        try await room.acknowledge(through: room.publish(event))
        #expect(try await quick.next()?.number == number)
      }
      for lines in all { #expect(await end(of: lines) == .limit) }
    }
  }

  @Test("Late subscribers get what others have read, but no number that the session never had")
  func late() async throws {
    try await withCluster(["a"]) { nodes, _ in
      let room: Session = try await nodes[0].node.sessions.create(options: options)
      try await room.publish([1])
      var all: [Lines] = [try await room.subscribe(from: 2)]
      for index in 1...3 {
        all.append(try await room.subscribe())
        #expect(try await all[index].first { _ in true }?.number == 1)
      }
      let failure = await #expect(throws: SessionFailure.self) { try await room.subscribe(from: 3) }
      #expect(failure?.code == .invalid)
      try await room.publish([2])
      try await room.close()
      for lines in all {
        #expect(try await lines.first { _ in true }?.number == 2)
        #expect(await end(of: lines) == .closed)
      }
    }
  }

  @Test("Subscriptions that don't count as use let a session expire, and hear of it at all nodes")
  func passive() async throws {
    try await withVoters { nodes, _ in
      let login: Session = try await nodes[0].node.sessions.create()
      var all: [Lines] = []
      for node in nodes {
        all.append(try await node.node.sessions.session(login.id).subscribe(countsAsUse: false))
      }
      try await login.setIdleTimeout(.milliseconds(100))
      for lines in all { #expect(await end(of: lines) == .closed) }
    }
  }

  @Test(
    "Readers at a node without a quorum are told",
    .enabled(if: testStore == nil, "on a store the last node goes on alone"))
  func withoutQuorum() async throws {
    try await withVoters { nodes, _ in
      let sessions: Sessions = nodes[0].node.sessions
      let lines: Lines = try await sessions.create().subscribe()
      try await sessions.topic("t").publish([1])
      var reader = sessions.topic("t").events(from: .oldest).makeAsyncIterator()
      _ = try await reader.next()
      for node in nodes[1...] { await node.end() }
      #expect(await end(of: lines) == .notAccepting)
      let failure = await #expect(throws: SessionFailure.self) { try await reader.next() }
      #expect(failure?.code == .notAccepting)
    }
  }
}
