import AloftAtomics
import AloftEngine
package import AloftSession

/// Answers that don't have to come from the owner, or not at once.
extension ClusterSessions {
  private static let touchPatienceNs: UInt64 = 5_000_000_000

  /// The session as this node knows it, unless that is older than `token`, the greatest version of
  /// all answers that the caller has received; otherwise as its owner knows it. So no caller sees
  /// an older state than before, and one that reads where it wrote, or where the log is applied
  /// already, saves the round trip to the owner.
  package func read(
    _ id: SessionID, _ principal: Principal, atLeast token: UInt64, deadline: UInt64,
    _ answer: @escaping (SessionOutcome, SessionView?) -> Void
  ) {
    // Only the owner has a copy, and only its lease shows that to be a recent one.
    guard backend.hasAllSessions else {
      return query(.read, id, principal, deadline: deadline, answer)
    }
    switch store.read(id, by: principal, token: token) {
    case .found(let ref):
      let now: UInt64 = now()
      if owner.needsOwner(ref, now: now) {
        return query(.read, id, principal, deadline: deadline, answer)
      }
      counts.readsHere += 1
      if owner.used(ref, now: now) { touch(id, principal, now: now) }
      store.withView(ref) { answer(SessionOutcome(.done, version: $0.version), $0) }
    case .refused(let outcome):
      switch outcome.code {
      // A session that this node doesn't know may have been created a moment ago.
      case .unknown: query(.read, id, principal, deadline: deadline, answer)
      case .behind: readAtOwner(id, principal, atLeast: token, deadline: deadline, answer)
      default: answer(outcome, nil)
      }
    }
  }

  /// The owner may be behind, too: the caller may have read at a node that has applied more.
  private func readAtOwner(
    _ id: SessionID, _ principal: Principal, atLeast token: UInt64, deadline: UInt64,
    _ answer: @escaping PendingRequest.Answer
  ) {
    query(.read, id, principal, deadline: deadline) { [self] outcome, view in
      if outcome.code.isInconclusive || outcome.version >= token { return answer(outcome, view) }
      guard store.read(id, by: principal, token: token).refusal == .behind else {
        return read(id, principal, atLeast: token, deadline: deadline, answer)
      }
      awaitOwner(of: id, principal, deadline: deadline, else: answer) { [self] in
        query(.read, id, principal, deadline: deadline, answer)
      }
    }
  }

  /// Tells the session's owner of a read that this node has answered.
  func touch(_ id: SessionID, _ principal: Principal, now: UInt64) {
    query(.touch, id, principal, deadline: now + Self.touchPatienceNs) { _, _ in }
  }

  /// Calls `attempt` until it returns a value, and passes that to `answer`: now, and whenever slots
  /// have new owners or the cluster has got its secret. The value is nil after the time-out, or at
  /// the end.
  package func whenReady<Value: Sendable>(
    within milliseconds: UInt32, _ attempt: @escaping (ClusterSessions) -> Value?,
    answer: @escaping (Value?) -> Void
  ) {
    if hasStopped { return answer(nil) }
    if let value = attempt(self) { return answer(value) }
    let promise = Promise<Value?>(ended: nil, answer)
    _ = loop.startTimer(
      afterMilliseconds: UInt64(milliseconds)
    ) { promise.complete(nil) }
    readyWaiters.append { [unowned self] in
      if hasStopped || promise.isCompleted {
        promise.complete(nil)
        return true
      }
      guard let value = attempt(self) else { return false }
      promise.complete(value)
      return true
    }
  }

  func becameReady() {
    if readyWaiters.isEmpty { return }
    let waiters = readyWaiters
    readyWaiters = []
    for attempt in waiters where !attempt() { readyWaiters.append(attempt) }
  }
}
