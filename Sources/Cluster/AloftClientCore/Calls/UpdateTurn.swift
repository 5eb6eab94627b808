internal import AloftAtomics
package import AloftSession
internal import AloftSystem
import Synchronization

/// The updates that are under way through one node or client. Any thread.
package final class UpdateTurns: Sendable {
  /// What they update.
  package enum Subject: Hashable, Sendable {
    case session(SessionID, Principal)
    /// A client's session by its ID, or a topic by its name.
    case named([UInt8])

    package func hash(into hasher: inout Hasher) {
      switch self {
      case .session(let id, _): hasher.combine(id.low)
      case .named(let bytes): unsafe bytes.withUnsafeBytes { unsafe hasher.combine(bytes: $0) }
      }
    }
  }

  /// Allocates nothing as long as one update at a time comes. Times are of the `BootClock`.
  fileprivate struct Queue {
    /// The ticket whose turn it is, the next one to be given out, and those between that have left.
    var current: Int = 0
    var next: Int = 0
    var gone: Set<Int> = []
    /// Cancelling one wakes its update.
    var sleeps: [Int: Task<Void, any Error>] = [:]
    var written: UpdateTurn.Written?
    var succeededAt: UInt64
    /// The last conflict, which is another node's success. It stops counting once an update has
    /// failed, so that a queue that always loses comes to an end.
    var conflictAt: UInt64
    var hasFailed: Bool = false
    /// Since when its updates have followed each other without a pause or a conflict.
    var streakFrom: UInt64

    init(now: UInt64) { (succeededAt, conflictAt, streakFrom) = (now, now, now) }

    mutating func takeTicket() -> Int {
      next += 1
      return next - 1
    }

    /// Also returns whether all updates have left.
    mutating func perform<Value>(_ body: (inout Queue) -> Value) -> (Value, isOver: Bool) {
      (body(&self), current == next)
    }
  }

  fileprivate let queues = Mutex<[Subject: Queue]>([:])

  package init() {}

  /// `leave` must follow.
  package func enter(_ subject: Subject) -> UpdateTurn {
    let now: UInt64 = BootClock.now()
    let ticket: Int = queues.withLock { $0[subject, default: Queue(now: now)].takeTicket() }
    return UpdateTurn(turns: self, subject: subject, ticket: ticket, arrivedAt: now)
  }
}

/// One update's place among those of its subject. They run one at a time, in the order of their
/// arrival: otherwise all but one would conflict in each round.
@usableFromInline
package struct UpdateTurn {
  /// What an update has written, so that the next one needn't read it.
  package struct Written {
    let state: [UInt8]
    let version: UInt64
    let sentAt: UInt64

    /// - Parameter sentAt: by the `BootClock`.
    package init(state: [UInt8], version: UInt64, sentAt: UInt64) {
      (self.state, self.version, self.sentAt) = (state, version, sentAt)
    }
  }

  private static var streakMaxNs: UInt64 { 500_000_000 }

  fileprivate let turns: UpdateTurns
  fileprivate let subject: UpdateTurns.Subject
  fileprivate let ticket: Int
  fileprivate let arrivedAt: UInt64

  @inline(__always)
  private func withQueue<Value: Sendable>(_ body: (inout UpdateTurns.Queue) -> Value) -> Value {
    turns.queues.withLock { queues in
      guard let index = queues.index(forKey: subject) else {
        preconditionFailure("a queue has ended before one of its updates")
      }
      let (value, isOver): (Value, Bool) = queues.values[index].perform(body)
      if isOver { queues.remove(at: index) }
      return value
    }
  }

  /// Waits for the turn. Returns the patience that is left, and the state that the update before
  /// has left, if that was current at some moment since this one arrived.
  @inline(__always)
  package nonisolated(nonsending) func begin(
    patienceMs: UInt64
  ) async throws -> (contention: Contention, known: Written?) {
    let patienceNs: UInt64 = patienceMs * 1_000_000
    // It has made the queue, so nothing is ahead of it.
    if ticket == 0 { return (Contention(patienceNs: patienceNs, now: arrivedAt), nil) }
    let leftNs: UInt64 = try await wait(patienceNs: patienceNs)
    let contention = Contention(patienceNs: leftNs, now: BootClock.now())
    return (contention, try await takeOver(patienceNs: leftNs))
  }

  /// The patience counts from the last success of an update ahead. After half of it, the update
  /// goes ahead out of turn.
  private nonisolated(nonsending) func wait(patienceNs: UInt64) async throws -> UInt64 {
    while true {
      try Task.checkCancellation()
      var waitedNs: UInt64 = 0
      let sleep: Task<Void, any Error>? = withQueue { queue in
        waitedNs = BootClock.now().saturatingMinus(
          max(arrivedAt, queue.succeededAt, queue.conflictAt))
        if queue.current == ticket || waitedNs >= patienceNs / 2 { return nil }
        queue.sleeps[ticket] = Task.detached { [waitedNs] in
          try await Alarms.sleep(for: .nanoseconds(patienceNs / 2 - waitedNs))
        }
        return queue.sleeps[ticket]
      }
      guard let sleep else { return max(patienceNs.saturatingMinus(waitedNs), patienceNs / 2) }
      await withTaskCancellationHandler {
        _ = await sleep.result
      } onCancel: {
        sleep.cancel()
      }
    }
  }

  /// After a long streak it pauses instead, or other nodes' updates would always lose.
  private nonisolated(nonsending) func takeOver(patienceNs: UInt64) async throws -> Written? {
    var pauseNs: UInt64?
    let written: Written? = withQueue { queue in
      guard let written: Written = queue.written.take() else { return nil }
      let roundTripNs: UInt64 = queue.succeededAt.saturatingMinus(written.sentAt)
      let streakNs: UInt64 = queue.succeededAt.saturatingMinus(queue.streakFrom)
      if streakNs > max(Self.streakMaxNs, roundTripNs * 20) {
        pauseNs = min(max(10_000_000, roundTripNs * 3), patienceNs / 4)
        queue.streakFrom = BootClock.now()
      }
      return written.sentAt > arrivedAt ? written : nil
    }
    guard let pauseNs else { return written }
    try await Task.sleep(for: .nanoseconds(pauseNs))
    return nil
  }

  /// Whether it is its turn, and other nodes have won for so long that it must not miss their next
  /// pause.
  package var isStarving: Bool {
    withQueue { $0.current == ticket && BootClock.now() > $0.succeededAt + Self.streakMaxNs * 2 }
  }

  package func noteConflict() {
    withQueue { queue in
      queue.streakFrom = BootClock.now()
      if !queue.hasFailed { queue.conflictAt = queue.streakFrom }
    }
  }

  package func leave(_ written: Written?) {
    let successor: Task<Void, any Error>? = withQueue { queue in
      if queue.current == ticket {
        queue.hasFailed = written == nil
        repeat { queue.current += 1 } while queue.gone.remove(queue.current) != nil
      } else {
        queue.gone.insert(ticket)
      }
      if queue.current == queue.next { return nil }
      queue.sleeps[ticket] = nil
      if let written {
        queue.written = written
        queue.succeededAt = BootClock.now()
      }
      return queue.sleeps.removeValue(forKey: queue.current)
    }
    successor?.cancel()
  }
}
