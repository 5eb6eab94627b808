internal import AloftAtomics
internal import AloftMembership

/// The operations on a session's time-outs and its idle mark.
extension SessionStore {
  /// In an entry, a lifetime has become the time of the end.
  func setTimeout(_ view: OperationView, _ number: UInt32, _ version: UInt64) -> Evaluation {
    capture(number)
    switch try? SessionOperation(view) {
    case .setIdleTimeout(let milliseconds): records[number].idleMs = milliseconds
    case .setLifetime(let deadline, let isFirm):
      records[number].deadline = deadline
      records[number].flags &= ~SessionRecord.firm
      if isFirm, deadline != 0 { records[number].flags |= SessionRecord.firm }
    default: return unchanged(number, .malformed)
    }
    timeoutChanged(number)
    return changed(number, view, version)
  }

  func timeoutChanged(_ number: UInt32) {
    records[number].flags &= ~SessionRecord.timeless
    markTimeless(number)
    cancelTimer(number)
    recount(number)
  }

  /// The body is the time of the last use, or 0 if the session is in use again.
  func markIdle(_ view: OperationView, _ number: UInt32) -> Evaluation {
    guard let sinceMs: UInt64 = view.time else { return unchanged(number, .malformed) }
    if sinceMs != 0 {
      capture(number)
      records[number].flags |= SessionRecord.dormant
      records[number].activeAt = sinceMs
    }
    return unchanged(number, .done)
  }

  /// The last use of a dormant session, by the cluster's clock.
  package func idleSince(_ id: SessionID) -> UInt64? {
    find(id).flatMap { records[$0.number].isDormant ? records[$0.number].activeAt : nil }
  }

  /// The owner notes the time of this use when the operation has come back.
  @inline(never)
  func removeIdleMark(_ number: UInt32) {
    capture(number)
    records[number].flags &= ~SessionRecord.dormant
    records[number].activeAt = 0
    cancelTimer(number)
  }

  /// The owner starts a new one at the session's next use.
  func cancelTimer(_ number: UInt32) {
    if records[number].hasTimer { timers.set(number, to: nil) }
    records[number].hasTimer = false
    unreportedReads.reset(number)
  }

  func unchanged(_ number: UInt32, _ code: SessionCode) -> Evaluation {
    Evaluation(SessionOutcome(code, version: records[number].version), .none, number)
  }
}

extension OperationView {
  /// Its body, if that is one time of the cluster's clock.
  var time: UInt64? {
    unsafe body.count == 8 ? UInt64(littleEndian: body.loadUnaligned(as: UInt64.self)) : nil
  }
}
