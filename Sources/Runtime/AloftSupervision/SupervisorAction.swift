/// What the logic asks of its driver, in this order.
package enum SupervisorAction: Hashable, Sendable {
  /// Start it; `started` or `ended` is the answer.
  case start(ChildID)
  /// Stop it in order; `ended` is the answer. `keep`: it will be started again, so its mailbox and
  /// the waiting messages are kept.
  case stop(ChildID, keep: Bool)
  /// It is down, and messages may wait for it. Have them handled as at any stop; `ended` is the
  /// answer, at once when none waits.
  case drain(ChildID)
  /// Kill it, because it hasn't answered in time; `ended` is the answer.
  case kill(ChildID, keep: Bool)
  /// It is down, and only an explicit request will start it: its mailbox closes.
  case release(ChildID)
  /// It is down and was removed.
  case remove(ChildID)
  /// A child has failed and will be started after this number of milliseconds, alone or with
  /// others.
  case restarting(ChildID, after: UInt64)
  /// All initial children have started.
  case up
  /// The supervisor has ended; none of its children runs any more.
  case ended(SupervisorEnd)
}

/// Why a supervisor has ended.
package enum SupervisorEnd: Hashable, Sendable {
  /// It was requested.
  case shutDown
  /// This child failed to start when the supervisor was started.
  case startFailed(ChildID)
  /// This child's failure exceeded the limit within the window: the number of restarts, and the
  /// limit.
  case intensityExceeded(ChildID, restarts: UInt64, allowed: UInt64)
  /// This child has failed this number of times without running for long enough in between.
  case childKeptFailing(ChildID, attempts: UInt8)
}
