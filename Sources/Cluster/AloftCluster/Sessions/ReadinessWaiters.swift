import AloftAtomics
import AloftEngine

/// Callers that wait until the cluster has its secret, a format version or an owner for a slot.
final class ReadinessWaiters {
  private let scheduler: SessionScheduler
  /// Each returns whether its caller has been answered.
  private var attempts: [() -> Bool] = []

  init(_ scheduler: SessionScheduler) { self.scheduler = scheduler }

  /// Calls `attempt` until it returns a value, and passes that to `answer`: now, and at each
  /// ``retry()``. The value is nil after the time-out, or at the node's end.
  /// - Parameter subject: passed to `attempt` and not retained; it must live until the node stops.
  func wait<Subject: AnyObject, Value: Sendable>(
    for subject: Subject, within milliseconds: UInt32, _ attempt: @escaping (Subject) -> Value?,
    answer: @escaping (Value?) -> Void
  ) {
    if scheduler.hasStopped { return answer(nil) }
    if let value: Value = attempt(subject) { return answer(value) }
    let promise = Promise<Value?>(ended: nil, answer)
    _ = scheduler.loop.timers.start(afterMilliseconds: UInt64(milliseconds)) {
      promise.complete(nil)
    }
    attempts.append { [scheduler, unowned subject] in
      if scheduler.hasStopped || promise.isCompleted {
        promise.complete(nil)
        return true
      }
      guard let value: Value = attempt(subject) else { return false }
      promise.complete(value)
      return true
    }
  }

  /// Something that a caller may wait for has changed, or the node has stopped.
  func retry() {
    if attempts.isEmpty { return }
    let waiting: [() -> Bool] = attempts
    attempts = []
    for attempt in waiting {
      let isAnswered: Bool = attempt()
      if !isAnswered { attempts.append(attempt) }
    }
  }
}
