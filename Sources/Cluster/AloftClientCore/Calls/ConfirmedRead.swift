internal import AloftAtomics
package import AloftEngine
internal import AloftSession

/// A read that trusts no lease, and so no clock. Used on the event loop of its access.
///
/// It first writes a barrier, which changes nothing. The log or the database fences that like any
/// write, so its answer has the session's true version, or its true absence. Any copy with that
/// version or a later one then shows all that was acknowledged before the call.
package struct ConfirmedRead<Access: SessionAccess> {
  /// Writes the barrier within some milliseconds. It must have neither a key nor a sequence, which
  /// would displace those of real writes.
  package typealias Barrier = (UInt32, @escaping Access.Wrote) -> Void

  private let id: Access.ID
  private let access: Access
  private let machine: Machine
  private let deadline: UInt64
  private let barrier: Barrier

  /// A read whose steps take `milliseconds` together at most.
  package init(
    _ id: Access.ID, at access: Access, on machine: Machine, milliseconds: UInt32,
    barrier: @escaping Barrier
  ) {
    self.id = id
    self.access = access
    self.machine = machine
    self.barrier = barrier
    deadline = machine.now() + UInt64(milliseconds) * 1_000_000
  }

  private var millisecondsLeft: UInt32 {
    UInt32(clamping: (deadline.saturatingMinus(machine.now()) + 999_999) / 1_000_000)
  }

  /// Carries it out. `answer` is called once.
  package func run(_ answer: @escaping Access.Viewed) {
    barrier(millisecondsLeft) { outcome in
      if outcome.isDone { return read(atLeast: outcome.version, answer) }
      // The caller has asked for no write, so nothing is uncertain.
      answer(outcome.code == .uncertain ? SessionOutcome(.notAccepting) : outcome, nil)
    }
  }

  private func read(atLeast version: UInt64, _ answer: @escaping Access.Viewed) {
    access.read(id, .linearizable, milliseconds: millisecondsLeft) { outcome, view in
      if outcome.code.isInconclusive || view?.version ?? 0 >= version {
        return answer(outcome, view)
      }
      // The session has just ended, or a client has changed to a node with an old copy.
      guard millisecondsLeft > 0 else { return answer(SessionOutcome(.notAccepting), nil) }
      run(answer)
    }
  }
}
