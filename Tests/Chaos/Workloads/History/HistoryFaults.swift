/// What a history of operations may show that must never be.
package struct HistoryFaults: Equatable {
  /// Acknowledged, and not there in the end.
  package var lost = 0
  /// Done more often than asked for.
  package var duplicated = 0
  /// Older than what was known before the question.
  package var stale = 0
  /// Never written, or refused and there all the same.
  package var future = 0
  /// Acknowledged in an order that clients have seen otherwise, or under a condition that didn't
  /// hold.
  package var misordered = 0

  package init(
    lost: Int = 0, duplicated: Int = 0, stale: Int = 0, future: Int = 0, misordered: Int = 0
  ) {
    self.lost = lost
    self.duplicated = duplicated
    self.stale = stale
    self.future = future
    self.misordered = misordered
  }

  package var sum: Int { lost + duplicated + stale + future + misordered }

  static func += (a: inout HistoryFaults, b: HistoryFaults) {
    a.lost += b.lost
    a.duplicated += b.duplicated
    a.stale += b.stale
    a.future += b.future
    a.misordered += b.misordered
  }
}

/// How an operation ended, as its client was told.
package enum HistoryOutcome: Equatable {
  case done(version: UInt64)
  case certainlyNot
  /// It may have been done, or be done yet.
  case uncertain
}
