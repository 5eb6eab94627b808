import Aloft
import AloftNode
import AloftSessionClient
import BenchClusterWorkloads
import BenchSupport
import Synchronization

/// Publishers, subscribers and topic readers under faults. Each event says its own number, so a
/// reader sees at once when one is lost, doubled or out of order.
///
/// The clients' node publishes, and subscribes by itself and through clients of the harmed nodes.
/// Any node can read the topic from a cursor that another one has given.
final class ReaderHistory: NodePart, Sendable {
  private struct State {
    var isGoingOn: Bool = false
    var publishers: [Task<Void, any Error>] = []
    var clients: [SessionClient] = []
    var topicReader: Task<Void, Never>?
    var cursor: Topic.Cursor?
    var publishedAt: ContinuousClock.Instant = .now
    /// When this node was last known to have been without a cluster for long.
    var cutOffAt: ContinuousClock.Instant?
    /// These three since the last account.
    var events: Int = 0
    var ends: Int = 0
    var faults: [String] = []
  }

  private static let outboxes: Int = 4
  /// A session ends after this number, which its outbox has room for.
  private static let eventsPerSession: UInt64 = 100
  private static let pause: Duration = .milliseconds(10)
  /// A node tells its readers after ten seconds.
  private static let cutOffMin: Duration = .seconds(9)

  private let node: Node
  private let runtime: Runtime
  private let state: Mutex<State> = .init(State())

  init(_ node: Node, _ runtime: Runtime) {
    self.node = node
    self.runtime = runtime
  }

  func order(_ words: [String]) async throws -> String? {
    switch (words.first, words.count) {
    case ("publish", 3):
      let doors: [String] = words[2].split(separator: ",").map(String.init)
      try await begin(words[1], doors.compactMap { SocketAddress(text: $0) })
      return "publishing"
    case ("publish-end", 2): return "published \(try await end(words[1]))"
    case ("topic-read", 3):
      read(words[1], after: Topic.Cursor(words[2]))
      return "reading"
    case ("topic-cursor", 1):
      return "cursor \(state.withLock { $0.cursor?.description ?? "none" })"
    case ("readers", 1):
      return state.withLock { state in
        defer { (state.events, state.ends, state.faults) = (0, 0, []) }
        return "readers \(state.events) \(state.ends) \(state.faults.joined(separator: "; "))"
      }
    default: return nil
    }
  }

  private var isGoingOn: Bool { state.withLock { $0.isGoingOn } }

  private func topic(_ name: String) -> Topic {
    node.sessions.topic(name, history: Topic.History(events: 65_535))
  }

  // MARK: Publishing

  private func begin(_ name: String, _ doors: [SocketAddress]) async throws {
    var options = SessionClientOptions(
      addresses: doors, token: try Node.clientToken(for: "readers", key: ClusterSettings.key))
    options.plaintextOffLoopback = true
    state.withLock { $0.isGoingOn = true }
    for _ in 0..<Self.outboxes {
      let client = try await SessionClient.connect(runtime, options, within: .seconds(60))
      let publisher = Task { while isGoingOn { try await playSession(with: client) } }
      state.withLock {
        $0.clients.append(client)
        $0.publishers.append(publisher)
      }
    }
    let cursor: Topic.Cursor = try await insist { try await topic(name).cursor }
    read(name, after: cursor)
    let publisher = Task {
      for number in (cursor.number + 1)... {
        guard isGoingOn else { return }
        try await publish(number) { try await topic(name).publish($0, key: $1).number }
      }
    }
    state.withLock { $0.publishers.append(publisher) }
  }

  /// Returns the cursor behind the topic's last event.
  private func end(_ name: String) async throws -> Topic.Cursor {
    state.withLock { $0.isGoingOn = false }
    for task in state.withLock({ exchange(&$0.publishers, with: []) }) { try await task.value }
    for client in state.withLock({ exchange(&$0.clients, with: []) }) { await client.close() }
    return try await insist { try await topic(name).cursor }
  }

  private func playSession(with client: SessionClient) async throws {
    let principal: Principal = try await insist { try await node.sessions.principal("readers") }
    let session: Session = try await insist { try await node.sessions.create(principal: principal) }
    let remote: ClientSession = client.session(try await insist { try await session.text })
    let own = try await insist { try await session.subscribe() }
    let far = try await insist { try await remote.subscribe() }
    async let ownEnd: Void = judge("a node's subscriber", own.map { ($0.number, $0.bytes) })
    async let farEnd: Void = judge("a client", far.map { ($0.number, $0.bytes) })
    for number in 1...Self.eventsPerSession {
      try await publish(number) { try await session.publish($0, key: $1) }
    }
    try await insist {
      do { try await session.close() } catch let failure as SessionFailure
        where failure.code == .closed
      {}
    }
    _ = await (ownEnd, farEnd)
  }

  private func publish(
    _ number: UInt64, _ call: (_ event: [UInt8], _ key: String) async throws -> UInt64
  ) async throws {
    let given: UInt64 = try await insist { try await call(Array("\(number)".utf8), "\(number)") }
    if given != number { fault("publish \(number) has got the number \(given)") }
    state.withLock {
      if .now - $0.publishedAt > Self.cutOffMin { $0.cutOffAt = .now }
      $0.publishedAt = .now
    }
    try await Task.sleep(for: Self.pause)
  }

  /// Repeats a call for as long as the cluster can't answer it.
  @discardableResult
  private func insist<Value>(_ call: () async throws -> Value) async throws -> Value {
    while true {
      do {
        return try await call()
      } catch let failure as SessionFailure
        where [.notAccepting, .uncertain, .busy, .weaker].contains(failure.code)
      {
        try await Task.sleep(for: Self.pause)
      } catch {
        fault("a call has failed: \(error)")
        throw error
      }
    }
  }

  // MARK: Reading

  private func judge(
    _ reader: String, _ events: some AsyncSequence<(UInt64, [UInt8]), any Error>
  ) async {
    var last: UInt64 = 0
    do {
      for try await (number, bytes) in events { last = take(number, bytes, after: last, reader) }
      fault("\(reader) has ended without a reason after event \(last)")
    } catch {
      let code: SessionFailure.Code? = (error as? SessionFailure)?.code
      let wasCutOff: Bool = state.withLock {
        .now - $0.publishedAt > Self.cutOffMin
          || $0.cutOffAt.map { .now - $0 < .seconds(1) } == true
      }
      if code == .notAccepting, wasCutOff { return }
      guard code == .closed, last == Self.eventsPerSession else {
        return fault("\(reader) has ended after event \(last): \(error)")
      }
      state.withLock { $0.ends += 1 }
    }
  }

  /// Replaces this node's reader of the topic; without a cursor, by none.
  private func read(_ name: String, after start: Topic.Cursor?) {
    state.withLock { state in
      state.topicReader?.cancel()
      state.cursor = start
      state.topicReader = start.map { start in Task { await follow(name, after: start) } }
    }
  }

  /// A harmed node may be cut off at any time, so its reader begins again as a page would.
  private func follow(_ name: String, after start: Topic.Cursor) async {
    var last: Topic.Cursor = start
    try? await insist {
      for try await item in topic(name).events(after: last) {
        guard case .event(let bytes, let cursor) = item else {
          return fault("a topic's reader has got a gap after \(last)")
        }
        _ = take(cursor.number, bytes, after: last.number, "a topic's reader")
        last = cursor
        state.withLock { if !Task.isCancelled { $0.cursor = cursor } }
      }
    }
  }

  private func take(
    _ number: UInt64, _ bytes: [UInt8], after last: UInt64, _ reader: String
  ) -> UInt64 {
    if number != last + 1 || bytes != Array("\(number)".utf8) {
      fault("\(reader) has got event \(number) after \(last), with the bytes \(bytes)")
    }
    state.withLock { $0.events += 1 }
    return number
  }

  private func fault(_ text: String) {
    if !Task.isCancelled { state.withLock { if $0.faults.count < 8 { $0.faults.append(text) } } }
  }
}
