internal import AloftAtomics
package import AloftSession
import Synchronization

/// The node or client through which a principal updates sessions.
@usableFromInline
package struct UpdateScope: Hashable, Sendable {
  private let route: ObjectIdentifier
  private let principal: Principal

  package init(_ route: AnyObject, _ principal: Principal = .anyone) {
    self.route = ObjectIdentifier(route)
    self.principal = principal
  }
}

/// One update's place among those of its scope and session. They run one at a time, in the order of
/// their arrival: otherwise all but one would conflict in each round.
package struct UpdateTurn {
  /// What an update has written, so that the next one needn't read it.
  package struct Written {
    let state: [UInt8]
    let version: UInt64
    let sentAt: ContinuousClock.Instant

    package init(state: [UInt8], version: UInt64, sentAt: ContinuousClock.Instant) {
      (self.state, self.version, self.sentAt) = (state, version, sentAt)
    }
  }

  private struct Key: Hashable, @unchecked Sendable {
    // @unchecked: the ID's type is Sendable.
    let scope: UpdateScope
    let id: AnyHashable
  }

  private struct Queue {
    /// The ticket whose turn it is, the next one to be given out, and those that haven't left.
    var current: Int = 0
    var next: Int = 0
    var present: Set<Int> = []
    /// Cancelling one wakes its update.
    var sleeps: [Int: Task<Void, any Error>] = [:]
    var written: Written?
    var succeededAt = ContinuousClock.now
    /// The last conflict, which is another node's success. It stops counting once an update has
    /// failed, so that a queue that always loses comes to an end.
    var conflictAt = ContinuousClock.now
    var hasFailed: Bool = false
    /// Since when its updates have followed each other without a pause or a conflict.
    var streakFrom = ContinuousClock.now
  }

  private static let queues = Mutex<[Key: Queue]>([:])
  private static let streakMax = Duration.milliseconds(500)

  private let key: Key
  private let ticket: Int
  private let arrivedAt = ContinuousClock.now

  /// `leave` must follow.
  package init(_ scope: UpdateScope, _ id: some Hashable & Sendable) {
    let key = Key(scope: scope, id: id)
    self.key = key
    ticket = Self.withQueue(key) { queue in
      queue.present.insert(queue.next)
      queue.next += 1
      return queue.next - 1
    }
  }

  private static func withQueue<Value: Sendable>(_ key: Key, _ body: (inout Queue) -> Value)
    -> Value
  {
    queues.withLock { queues in
      let value: Value = body(&queues[key, default: Queue()])
      if queues[key]?.present.isEmpty == true { queues[key] = nil }
      return value
    }
  }

  /// Waits for the turn, and returns the patience that is left: it counts from the last success of
  /// an update ahead. After half of it, the update goes ahead out of turn.
  package nonisolated(nonsending) func wait(patience: Duration) async throws -> Duration {
    while true {
      try Task.checkCancellation()
      var waited = Duration.zero
      let sleep: Task<Void, any Error>? = Self.withQueue(key) { queue in
        waited = ContinuousClock.now - max(arrivedAt, queue.succeededAt, queue.conflictAt)
        if queue.current == ticket || waited >= patience / 2 { return nil }
        queue.sleeps[ticket] = Task.detached { [waited] in
          try await Alarms.sleep(for: patience / 2 - waited)
        }
        return queue.sleeps[ticket]
      }
      guard let sleep else { return max(patience - waited, patience / 2) }
      await withTaskCancellationHandler {
        _ = await sleep.result
      } onCancel: {
        sleep.cancel()
      }
    }
  }

  /// The state that the update before has left, if it was current at some moment since this one
  /// arrived. After a long streak it pauses instead, or other nodes' updates would always lose.
  package nonisolated(nonsending) func takeOver(patience: Duration) async throws -> Written? {
    var pause: Duration?
    let written: Written? = Self.withQueue(key) { queue in
      guard let written: Written = queue.written.take() else { return nil }
      let roundTrip: Duration = queue.succeededAt - written.sentAt
      if queue.succeededAt - queue.streakFrom > max(Self.streakMax, roundTrip * 20) {
        pause = min(max(.milliseconds(10), roundTrip * 3), patience / 4)
        queue.streakFrom = .now
      }
      return written.sentAt > arrivedAt ? written : nil
    }
    guard let pause else { return written }
    try await Task.sleep(for: pause)
    return nil
  }

  /// Whether it is its turn, and other nodes have won for so long that it must not miss their next
  /// pause.
  package var isStarving: Bool {
    Self.withQueue(key) { $0.current == ticket && .now - $0.succeededAt > Self.streakMax * 2 }
  }

  package func noteConflict() {
    Self.withQueue(key) { queue in
      queue.streakFrom = .now
      if !queue.hasFailed { queue.conflictAt = .now }
    }
  }

  package func leave(_ written: Written?) {
    let successor: Task<Void, any Error>? = Self.withQueue(key) { queue in
      queue.present.remove(ticket)
      queue.sleeps[ticket] = nil
      if queue.current == ticket { queue.hasFailed = written == nil }
      if let written {
        queue.written = written
        queue.succeededAt = .now
      }
      while queue.current < queue.next, !queue.present.contains(queue.current) {
        queue.current += 1
      }
      return queue.sleeps.removeValue(forKey: queue.current)
    }
    successor?.cancel()
  }
}
