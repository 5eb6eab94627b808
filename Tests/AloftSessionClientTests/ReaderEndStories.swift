import Aloft
import AloftClientCore
import AloftCluster
import AloftNode
import AloftSession
import AloftSessionClient
import Foundation
import Synchronization
import TestSupport
import Testing

/// One table of a session's ends, for each kind of reader at each node: all get the session's last
/// events, none of its successor's, and the same reason.
@Suite(.timeLimit(.minutes(5)))
struct ReaderEndStories {
  /// What happens directly after the session's two events, in the same turn.
  private enum End: CaseIterable {
    case closed
    case lifetimeOver
    case reopened
    case reopenedTwice
    case takenByAnother
    case localClosed
    /// The last, because the cluster lacks that node afterwards.
    case localNodeStopped

    var isLocal: Bool { self == .localClosed || self == .localNodeStopped }
  }

  /// What one reader has been told.
  private final class Transcript: Sendable {
    let reader: String
    private let lines: Mutex<[String]> = .init([])

    init(_ reader: String) { self.reader = reader }

    var all: [String] { lines.withLock { $0 } }
    var hasEnded: Bool { all.last?.hasPrefix("end") == true }

    func add(_ number: UInt64, _ bytes: [UInt8]) {
      lines.withLock { $0.append("\(number): \(bytes)") }
    }

    func end(_ failure: SessionFailure?) {
      lines.withLock { $0.append("end: \(failure.map { "\($0.code)" } ?? "none")") }
    }

    func read<Event: Sendable>(
      _ events: AsyncThrowingStream<Event, any Error>,
      _ parts: @escaping @Sendable (Event) -> (UInt64, [UInt8])
    ) {
      Task {
        do {
          for try await (number, bytes) in events.map(parts) { add(number, bytes) }
          end(nil)
        } catch {
          end(error as? SessionFailure)
        }
      }
    }
  }

  private static let stored: SessionOptions = .init(durability: .durable)
  private static let told: [String] = ["1: [1]", "2: [2]", "end: closed"]

  @Test("Callbacks, feeds and clients get the last events and the end, however a session ends")
  func table() async throws {
    try await withClientListeners { nodes in
      var clients: [SessionClient] = []
      for at in 0..<3 { clients.append(try await nodes.client("alice", at: [at])) }
      for end in End.allCases {
        // The slots of several names make each node the owner in turn.
        for round in 0..<(end.isLocal ? 1 : 4) {
          try await play(end, name: "\(end) \(round)", nodes, clients)
        }
      }
    }
  }

  private func play(
    _ end: End, name: String, _ nodes: ListenerNodes, _ clients: [SessionClient]
  ) async throws {
    let home: Sessions = nodes.nodes[2].sessions
    let alice: Principal = try await home.principal("alice")
    let session: Session =
      end.isLocal
      ? try await home.create(principal: alice, options: SessionOptions(durability: .local))
      : try await home.open(named: name, principal: alice, options: Self.stored).session
    var readers: [Transcript] = []
    for at in 0..<(end == .localNodeStopped ? 2 : 3) {
      readers += try await attach(to: session, at: nodes.nodes[at], clients[at])
    }
    #expect(await write(try await steps(end, name: name, home), to: session))
    if end == .localNodeStopped {
      try await eventually("all have the events") { readers.allSatisfy { $0.all.count == 2 } }
      await nodes.end(2)
    }
    for reader in readers {
      try await eventually("\(name): \(reader.reader) is told of the end") { reader.hasEnded }
      #expect(reader.all == Self.told, "\(name): \(reader.reader)")
    }
  }

  private func steps(
    _ end: End, name: String, _ sessions: Sessions
  ) async throws -> [(Principal, SessionOperation)] {
    let alice: Principal = try await sessions.principal("alice")
    func reopen(by principal: Principal) -> [(Principal, SessionOperation)] {
      let create: SessionOperation = .create(Self.stored, name: Array(name.utf8), state: [])
      return [(alice, .close), (principal, create), (principal, .publish([9]))]
    }
    let ending: [(Principal, SessionOperation)] =
      switch end {
      case .closed, .localClosed: [(alice, .close)]
      case .lifetimeOver: [(alice, .setLifetime(milliseconds: 1, isFirm: true))]
      case .reopened: reopen(by: alice)
      case .reopenedTwice: reopen(by: alice) + reopen(by: alice)
      case .takenByAnother: reopen(by: try await sessions.principal("bob"))
      case .localNodeStopped: []
      }
    return [(alice, .publish([1])), (alice, .publish([2]))] + ending
  }

  /// Requests all in one turn, and returns whether all were done.
  private func write(_ steps: [(Principal, SessionOperation)], to session: Session) async -> Bool {
    let (outcomes, sink) = AsyncStream.makeStream(of: Bool.self)
    await session.sessions.here { (inner: ClusterSessions) in
      for (principal, operation) in steps {
        NodeSessionAccess(inner, principal).write(
          session.id, operation, expected: nil, key: 0, milliseconds: 60_000
        ) { sink.yield($0.isDone) }
      }
    }
    return await outcomes.prefix(steps.count).allSatisfy { $0 }
  }

  private func attach(
    to session: Session, at node: Node, _ client: SessionClient
  ) async throws -> [Transcript] {
    let readers: [Transcript] = ["callback", "feed", "client"].map {
      Transcript("the \($0) at \(node.name)")
    }
    let (answers, sink) = AsyncStream.makeStream(of: Bool.self)
    await node.sessions.here { (inner: ClusterSessions) in
      _ = NodeSessionAccess(inner, session.principal).attach(
        session.id, from: 0, milliseconds: 60_000, { outcome, _ in sink.yield(outcome.isDone) },
        told: readers[0].add, ended: { readers[0].end(SessionFailure(SessionOutcome($0))) })
    }
    #expect(await answers.first { _ in true } == true)
    let there: Session = node.sessions.session(session.id, principal: session.principal)
    readers[1].read(try await there.subscribe()) { ($0.number, $0.bytes) }
    readers[2].read(try await client.session(session.text).subscribe()) { ($0.number, $0.bytes) }
    return readers
  }

  @Test("A reader who comes when the name has been taken again follows the new session")
  func newcomer() async throws {
    try await withClientListeners { nodes in
      let (home, far): (Sessions, Sessions) = (nodes.nodes[0].sessions, nodes.nodes[2].sessions)
      var session: Session = try await home.open(named: "room", options: Self.stored).session
      var readers: [Transcript] = []
      for round: UInt8 in 1...20 {
        readers.append(Transcript("reader \(round)"))
        let events = try await far.session(session.id).subscribe()
        readers[readers.count - 1].read(events) { ($0.number, $0.bytes) }
        try await session.publish([round])
        try await session.close()
        session = try await home.open(named: "room", options: Self.stored).session
      }
      for (round, reader) in zip(1..., readers) {
        try await eventually("\(reader.reader) is told of the end") { reader.hasEnded }
        #expect(reader.all == ["\(round): [\(round)]", "end: closed"])
      }
    }
  }

  @Test("Busy readers of a node's own sessions don't keep events of other nodes from it")
  func busyNode() async throws {
    try await withClientListeners { nodes in
      let (home, far): (Sessions, Sessions) = (nodes.nodes[0].sessions, nodes.nodes[1].sessions)
      let busy: Session = try await home.create(options: SessionOptions(durability: .local))
      let quiet: Session = try await far.create(options: SessionOptions(durability: .local))
      for _ in 0..<250 { try await busy.publish([0]) }
      let reader = Transcript("the quiet session's reader")
      reader.read(try await home.session(quiet.id).subscribe()) { ($0.number, $0.bytes) }
      // More than may hold a fetched batch, and with work for minutes.
      await home.here { (inner: ClusterSessions) in
        for _ in 0..<1_100 {
          _ = NodeSessionAccess(inner, .anyone).attach(
            busy.id, from: 0, milliseconds: 60_000, { _, _ in },
            told: { _, _ in if reader.all.isEmpty { usleep(1_000) } }, ended: { _ in })
        }
      }
      try await quiet.publish([1])
      try await eventually("its event arrives") { reader.all == ["1: [1]"] }
    }
  }

  @Test("A client gets the last events and the end that it has missed between two nodes")
  func betweenNodes() async throws {
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 16))
    try await withClientListeners { nodes in
      let client: SessionClient = try await .connect(
        runtime, nodes.options("alice", at: [1, 2]), within: .seconds(20))
      let home: Sessions = nodes.nodes[0].sessions
      let alice: Principal = try await home.principal("alice")
      var cases: [(end: End, session: Session, reader: Transcript)] = []
      for end: End in [.closed, .reopened, .reopenedTwice, .takenByAnother] {
        let (session, _) = try await home.open(
          named: "\(end)", principal: alice, options: Self.stored)
        let reader = Transcript("\(end)")
        reader.read(try await client.session(session.text).subscribe()) { ($0.number, $0.bytes) }
        cases.append((end, session, reader))
      }
      let (isHeld, mayGoOn) = (Transcript("its loop"), DispatchSemaphore(value: 0))
      try runtime.eventLoops[0].execute {
        isHeld.end(nil)
        _ = mayGoOn.wait(timeout: .now() + 120)
      }
      try await eventually("the client's loop is held") { isHeld.hasEnded }
      await nodes.end(await nodes.nodes[1].clientStatistics()?.connections == 1 ? 1 : 2)
      for (end, session, _) in cases {
        #expect(await write(try await steps(end, name: "\(end)", home), to: session))
      }
      mayGoOn.signal()
      for (_, _, reader) in cases {
        try await eventually("\(reader.reader): the client is told") { reader.hasEnded }
        #expect(reader.all == Self.told, "\(reader.reader)")
      }
      await client.close()
    }
    await runtime.shutdown(within: .seconds(1))
  }

  @Test("A client fails if an event is acknowledged while it is between two nodes")
  func overtaken() async throws {
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 16))
    try await withClientListeners { nodes in
      let home: Sessions = nodes.nodes[0].sessions
      let alice: Principal = try await home.principal("alice")
      let (session, _) = try await home.open(named: "room", principal: alice, options: Self.stored)
      let client = try HeldClient(
        nodes.options("alice", at: [1, 2]), on: runtime.eventLoops[0], timesOut: false)
      let reader = Transcript("the client")
      client.subscribe(try await session.text, told: reader.add) {
        reader.end(SessionFailure(SessionOutcome($0)))
      }
      try await eventually("the client is attached") { client.isAttached }
      await nodes.end(await nodes.nodes[1].clientStatistics()?.connections == 1 ? 1 : 2)
      try await eventually("the client has lost its node") { client.holds == 1 }
      try await session.acknowledge(through: session.publish([1]))
      try await session.publish([2])
      client.goOn()
      try await eventually("the client is connected") { client.holds == 2 }
      client.goOn()
      try await eventually("the client is told") { reader.hasEnded }
      #expect(reader.all == ["end: limit"])
    }
    await runtime.shutdown(within: .seconds(1))
  }

  @Test(
    "A client that returns for its last events takes nothing of the next session for its own",
    arguments: [false, true])
  func successorEnds(timesOut: Bool) async throws {
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 16))
    try await withClientListeners { nodes in
      let home: Sessions = nodes.nodes[0].sessions
      let alice: Principal = try await home.principal("alice")
      let (session, _) = try await home.open(named: "room", principal: alice, options: Self.stored)
      let client = try HeldClient(
        nodes.options("alice", at: [1, 2]), on: runtime.eventLoops[0], timesOut: timesOut)
      let reader = Transcript("the client")
      client.subscribe(try await session.text, told: reader.add) {
        reader.end(SessionFailure(SessionOutcome($0)))
      }
      try await eventually("the client is attached") { client.isAttached }
      let first: Int = await nodes.nodes[1].clientStatistics()?.connections == 1 ? 1 : 2
      let next: Node = nodes.nodes[3 - first]
      await nodes.end(first)
      try await eventually("the client has lost its node") { client.holds == 1 }
      #expect(await write(try await steps(.reopened, name: "room", home), to: session))
      let witness = Transcript("a reader at the next node")
      let there: Session = next.sessions.session(session.id, principal: alice)
      witness.read(try await there.subscribe()) { ($0.number, $0.bytes) }
      client.goOn()

      if !timesOut {
        try await eventually("the client is attached to the successor") {
          await next.clientStatistics()?.events == 1 && client.holds == 2
        }
        #expect(await write([(alice, .close)], to: session))
        try await eventually("the successor has ended there") { witness.hasEnded }
        client.goOn()
      }
      try await eventually("the client is told") { reader.hasEnded }
      #expect(reader.all == Self.told)
    }
    await runtime.shutdown(within: .seconds(1))
  }
}
