package import AloftQueue
import AloftSystem

/// Waits of threads that are no event loops.
extension MessageQueue {
  /// Pushes `block`, or pops if it is nil, and blocks until that is done or the time is up.
  /// - Parameter milliseconds: 0 for one try, `.max` for no limit.
  package func wait(_ block: MessageBlock?, milliseconds: UInt32) -> QueueWaiter.Outcome {
    var outcome = tryInTurn(block)
    let deadline = Deadline(milliseconds: milliseconds)
    while true {
      if let outcome, !outcome.isAgain { return outcome }
      // Once it has been tried, so that 0 means one try; not to wait behind others is one, too.
      if outcome == nil ? milliseconds == 0 : deadline.isPast { return .timedOut }
      if outcome != nil { sched_yield() }
      let waiter = ThreadQueueWaiter(block)
      outcome = enter(waiter) ?? waiter.outcome.wait(until: deadline)
      if outcome != nil { continue }
      // Either it leaves, or it has just been served: both resume it.
      leave(waiter, .timedOut)
      outcome = waiter.outcome.wait()
    }
  }
}

/// A thread that waits at a queue.
private final class ThreadQueueWaiter: QueueWaiter, @unchecked Sendable {
  // @unchecked: immutable.
  let outcome = Future<Outcome>()
  override func resume(_ outcome: Outcome) { self.outcome.set(outcome) }
}
