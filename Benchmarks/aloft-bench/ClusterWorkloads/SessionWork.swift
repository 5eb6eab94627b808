import Aloft
import AloftNode
import BenchSupport
import Synchronization

/// What a node of the bench does with sessions: writers that each ask for the next when the last
/// was answered, on the node's own loop.
final class SessionWork: NodePart, @unchecked Sendable {
  // @unchecked: what changes is used on the node's loop alone.
  private let node: Node
  /// Sessions that were made here.
  private var made: [SessionID] = []
  private let load = Mutex<SessionLoad?>(nil)
  private var watch: LoopWatch?

  init(_ node: Node) { self.node = node }

  private func current() throws -> SessionLoad {
    guard let load = load.withLock({ $0 }) else { throw BenchError("no sessions were filled in") }
    return load
  }

  func order(_ words: [String]) async throws -> String? {
    let numbers = words.dropFirst().compactMap { Int($0) }
    switch (words.first ?? "", numbers.count) {
    case ("creates", 3):
      var options = SessionOptions()
      // What is on a majority's disks can't be had of one node.
      if await node.status()?.members.count == 1 { options.durability = .durable }
      return try await write(count: numbers[0], writers: numbers[1], bytes: numbers[2]) {
        [self, options] sessions, state, _, answer in
        // Before a node has work there is no number to be had.
        guard let id = sessions.create(state, options: options, answer) else { return false }
        made.append(id)
        return true
      }
    case ("updates", 3):
      return try await write(count: numbers[0], writers: numbers[1], bytes: numbers[2]) {
        [self] sessions, state, number, answer in
        sessions.put(state, to: made[number &* 7_919 % made.count], answer)
        return true
      }
    case ("burst", 2): return try await burst(count: numbers[0], bytes: numbers[1])
    case ("reads", 1): return try await read(count: numbers[0])
    case ("fill", 2):
      let fresh = SessionLoad(node, bytes: numbers[1])
      load.withLock { $0 = fresh }
      return await fresh.fill(numbers[0])
    case ("load", 1): return try await current().begin(writers: numbers[0])
    case ("pace", 1): return try await current().pace(perSecond: numbers[0])
    case ("rest", 0): return try await current().end()
    case ("mark", 1): return try await current().mark(numbers[0])
    case ("sweep", 1): return try await current().sweep(since: UInt64(numbers[0]))
    case ("rewrite", 1):
      return try await current().sweep(since: UInt64(numbers[0]), writes: true)
    case ("timed", 0): return try await current().timed()
    case ("verify", 0): return try await current().verify()
    case ("leader", 0): return "leader \(await node.status()?.leader ?? 0)"
    case ("entries", 0):
      let statistics = await node.sessions.statistics()
      return "entries \(statistics?.entries ?? 0) \(statistics?.entriesFailed ?? 0)"
        + " \(statistics?.requestsOut ?? 0) \(statistics?.requestsHeld ?? 0)"
    case ("snapshots", 0):
      return "snapshots \(await node.sessions.statistics()?.snapshots ?? 0)"
    case ("watch", 0):
      try await node.eventLoop.run { [self] in watch = try LoopWatch(node.eventLoop) }
      return "watching"
    case ("watched", 0):
      let (all, own) = try await node.eventLoop.run { [self] in watch?.end() ?? (0, 0) }
      return "watched \(all) \(own) \(await node.sessions.statistics()?.snapshots ?? 0)"
    case ("ready", 0): return try await settle(owners: 4)
    case ("settled", 1): return try await settle(owners: numbers[0])
    default: return nil
    }
  }

  /// Creates short-lived sessions all at once, as a load beside the operations that are judged.
  private func burst(count: Int, bytes: Int) async throws -> String {
    try await node.eventLoop.run { [node] in
      let state: [UInt8] = Array(repeating: 0, count: bytes)
      let options = SessionOptions(lifetimeMs: 1_000)
      for _ in 0..<count {
        _ = node.sessions.create(state.span.bytes, options: options) { _, _ in }
      }
    }
    return "bursting"
  }

  /// Waits until so many nodes have work, and three of them vote.
  private func settle(owners: Int) async throws -> String {
    var patience = Patience(.seconds(20))
    while patience.next() != nil {
      let status = await node.status()
      let members = status?.members.filter { $0.state == .up } ?? []
      let isSettled = members.allSatisfy { $0.slots > 0 || $0.weight == 0 }
      if status?.isAccepting == true, isSettled,
        ClusterSettings.store != nil || members.filter(\.isVoter).count >= min(3, owners),
        members.filter({ $0.slots > 0 }).count == owners
      {
        return "settled"
      }
      try await Task.sleep(for: .milliseconds(2))
    }
    let status = await node.status()
    let members = (status?.members ?? []).map { member in
      "\(member.name): \(member.state), \(member.slots) slots"
        + (member.isVoter ? ", votes" : "") + (member.isSuspected ? ", suspected" : "")
    }
    throw BenchError(
      "the cluster has not settled; \(members.joined(separator: "; "))")
  }

  private func write(
    count: Int, writers: Int, bytes: Int,
    _ body: @escaping @Sendable (Sessions, RawSpan, Int, @escaping Sessions.Written) -> Bool
  ) async throws -> String {
    let writing = SessionWriters(node, count: count, bytes: bytes, body)
    let began = monotonicNow()
    let failures = await withCheckedContinuation { done in
      writing.begin(writers: writers) { done.resume(returning: $0) }
    }
    let sorted = writing.times.sorted()
    func at(_ percent: Int) -> UInt64 {
      sorted[min(sorted.count - 1, sorted.count * percent / 100)]
    }
    guard !sorted.isEmpty else { return "did \(began) \(monotonicNow()) 0 0 \(failures)" }
    return "did \(began) \(writing.ended) \(at(50)) \(at(99)) \(failures)"
  }

  /// Of the sessions that this node serves, one after the other.
  private func read(count: Int) async throws -> String {
    let number = await node.status()?.node ?? 0
    let owners = node.owners
    return await withCheckedContinuation { done in
      try? node.eventLoop.execute { [self] in
        let own = made.filter { $0.slot.map { owners[Int($0.rawValue)] == number } ?? false }
        guard !own.isEmpty else { return done.resume(returning: "read 0 0 1 0") }
        SessionReads(node, own, count: count) { done.resume(returning: $0) }.begin()
      }
    }
  }
}

/// Reads of many sessions at a time.
private final class SessionReads: @unchecked Sendable {
  // @unchecked: used on the node's loop alone.
  private let node: Node
  private let sessions: Sessions
  private let ids: [SessionID]
  private let count: Int
  private let done: (String) -> Void
  private var index = 0
  // Else each read of a session would pay for two checks of the bench's own counts.
  @exclusivity(unchecked) private var good = 0
  @exclusivity(unchecked) private var bytes = 0
  @exclusivity(unchecked) private var unanswered: Int = 0
  private var began: UInt64 = 0
  /// Some milliseconds' worth.
  private static let inTurn = 32_768

  init(_ node: Node, _ ids: [SessionID], count: Int, _ done: @escaping (String) -> Void) {
    self.node = node
    sessions = node.sessions
    self.ids = ids
    self.count = count
    self.done = done
  }

  func begin() {
    began = monotonicNow()
    goOn()
  }

  /// A session's first read is answered later, so the next turn waits for this one's answers.
  private func goOn() {
    guard index < count else {
      return done("read \(self.good) \(began) \(monotonicNow()) \(self.bytes)")
    }
    let (first, end) = (index, min(count, index + Self.inTurn))
    (index, unanswered) = (end, end - first)
    let take = { [self] (_: Int, state: RawSpan, _: UInt64, failure: SessionFailure?) in
      if failure == nil { good += 1 }
      bytes &+= state.byteCount
      unanswered -= 1
      if unanswered == 0 { try? node.eventLoop.execute { self.goOn() } }
    }
    for start in stride(from: first, to: end, by: 64) {
      let places = start..<min(start + 64, end)
      sessions.read(places.map { ids[$0 &* 7_919 % ids.count] }, take)
    }
  }
}

/// Some writers on a node's loop.
private final class SessionWriters: @unchecked Sendable {
  // @unchecked: used on the node's loop, and read when all is over.
  typealias Body = @Sendable (Sessions, RawSpan, Int, @escaping Sessions.Written) -> Bool
  private let node: Node
  private let sessions: Sessions
  private let count: Int
  private let state: [UInt8]
  private let body: Body
  private var begun = 0
  private var finished = 0
  private var failures = 0
  private(set) var times: [UInt64] = []
  private(set) var ended: UInt64 = 0
  private var done: ((Int) -> Void)?

  init(_ node: Node, count: Int, bytes: Int, _ body: @escaping Body) {
    self.node = node
    sessions = node.sessions
    self.count = count
    state = (0..<bytes).map { UInt8(truncatingIfNeeded: $0 &* 31) }
    self.body = body
    times.reserveCapacity(count)
  }

  func begin(writers: Int, _ done: @escaping @Sendable (Int) -> Void) {
    try? node.eventLoop.execute { [self] in
      self.done = done
      for _ in 0..<min(writers, count) { next() }
    }
  }

  private func next() {
    guard begun < count else { return }
    let number = begun
    begun += 1
    let from = monotonicNow()
    let state = state
    let isTaken = body(sessions, state.span.bytes, number) { [self] _, failure in
      if failure == nil { times.append(monotonicNow() - from) } else { failures += 1 }
      finish()
    }
    if !isTaken {
      failures += 1
      finish()
    }
  }

  private func finish() {
    finished += 1
    if finished < count {
      // A refusal comes at once: not from within it.
      if failures > 0 { return later() }
      return next()
    }
    ended = monotonicNow()
    done?(failures)
    done = nil
  }

  private func later() { try? node.eventLoop.execute { self.next() } }
}
