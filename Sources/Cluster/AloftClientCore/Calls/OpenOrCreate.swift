internal import AloftEngine
package import AloftSession

/// Reads a named session, and creates it only if there is none. Of all creates with one name, the
/// log lets one succeed, and the others find its session. Used on the event loop of its access.
package struct OpenOrCreate<ID: Hashable & Sendable> {
  /// Gets the view of a session that existed, `isNew` for one that was created, or a failure.
  package typealias Answer = (SessionOutcome, SessionView?, _ isNew: Bool) -> Void

  private let id: ID
  private let creation: SessionOperation
  private let access: any SessionAccess<ID>
  private let milliseconds: UInt32
  private let isAwaited: () -> Bool

  /// - Parameter isAwaited: false once the caller has had another answer, as at the end of its
  ///   handle. Then no session is created, and `run` doesn't answer.
  package init(
    _ id: ID, by creation: SessionOperation, at access: any SessionAccess<ID>, milliseconds: UInt32,
    isAwaited: @escaping () -> Bool = { true }
  ) {
    self.id = id
    self.creation = creation
    self.access = access
    self.milliseconds = milliseconds
    self.isAwaited = isAwaited
  }

  /// Carries it out. `answer` is called once at most.
  package func run(_ answer: @escaping Answer) {
    access.read(id, .beforeCreating, milliseconds: milliseconds) { outcome, view in
      // Another principal's session may be closed, and then its name is free. The create tells.
      guard outcome.code.isAbsent || outcome.code == .forbidden else {
        return answer(outcome, view, false)
      }
      create(Contention(patienceNs: UInt64(milliseconds) * 1_000_000), answer)
    }
  }

  private func create(_ contention: Contention, _ answer: @escaping Answer) {
    guard isAwaited() else { return }
    access.write(id, creation, expected: nil, key: 0, milliseconds: milliseconds) { made in
      // A limit on new sessions doesn't apply to one that exists.
      guard made.code == .exists || SessionFailure(made)?.code == .limit else {
        return answer(made, nil, made.isDone)
      }
      access.read(id, .linearizable, milliseconds: milliseconds) { outcome, view in
        guard outcome.code.isAbsent else { return answer(outcome, view, false) }
        guard made.code == .exists else { return answer(made, nil, false) }
        createLater(after: made, contention, answer)
      }
    }
  }

  /// The session that had the name has ended between the create and the read.
  private func createLater(
    after refusal: SessionOutcome, _ contention: Contention, _ answer: @escaping Answer
  ) {
    var contention: Contention = contention
    let pause: Duration? = contention.nextPause()
    guard let pause else { return answer(refusal, nil, false) }
    let pauseMs: UInt64 = pause.limitMilliseconds
    let timer: TimerID? = EventLoop.current?.timers.start(afterMilliseconds: pauseMs) {
      [contention] in
      create(contention, answer)
    }
    if timer == nil { answer(refusal, nil, false) }
  }
}
