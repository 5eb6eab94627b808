extension RaftFaults {
  /// Stops at a broken invariant, also in a release build. No input may be able to break one.
  /// An injected fault may: a simulator has to find that by its effects.
  @inline(__always)
  func require(
    _ condition: @autoclosure () -> Bool, _ message: StaticString, file: StaticString = #fileID,
    line: UInt = #line
  ) {
    precondition(condition() || !isEmpty, "\(message)", file: file, line: line)
  }
}

extension RaftCore {
  /// What holds between two events.
  func checkInvariants(applied: UInt64) {
    faults.require(log.base <= applied, "an entry is forgotten before it is applied")
    faults.require(applied <= committed, "an entry is applied before it is committed")
    faults.require(committed <= log.last, "a committed entry is missing")
    faults.require(matched <= log.last, "an entry of the leader is missing")
    faults.require(stored <= log.last, "an entry that is missing counts as stored")
    faults.require(log.lastTerm <= term, "an entry is of a future term")
  }
}
