/// Faults that tests can inject, to see that they are detected.
package enum SessionFault: String, Hashable, CaseIterable, Sendable {
  /// A session ends although a connection is attached to it.
  case expiredWhileAttached
  /// The expected version isn't checked.
  case versionUnchecked
  /// A repeated write is done again.
  case retryNotDeduplicated
  /// Operations on slots that their owner has lost are applied.
  case fenceUnchecked
  /// An acknowledgement deletes one event too many.
  case outboxTrimmedTooFar
  /// A new owner doesn't wait for the end of the former one's lease.
  case servedTooEarly
  /// The time that a forwarded request has left comes from two readings of the clock.
  case clockReadTwice
  /// The router repeats a write as if it were a new one.
  case repetitionUnmarked
  /// A reader's position counts as the future although the owner may be behind the log.
  case positionUnconfirmed
  /// A reader isn't told of its session's end if the name has been taken again.
  case endUntold
  /// Lost reports of service count as lost changes of the cluster.
  case reportsAreChanges
}
