public import AloftSession

/// Access to the sessions through a client's connection, as one of its token's principals. Used on
/// the client's loop.
@usableFromInline
package struct ClientAccess: SessionAccess, Sendable {
  package let core: SessionClientCore
  /// The principal's name; nil for the token's own.
  package let principal: String?

  package init(_ core: SessionClientCore, as principal: String? = nil) {
    self.core = core
    self.principal = principal
  }

  @usableFromInline
  package func newID(
    name: [UInt8]?, isLocal: Bool, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, String?) -> Void
  ) {
    core.newID(name: name, isLocal: isLocal, as: principal, milliseconds: milliseconds, answer)
  }

  @usableFromInline
  package func write(
    _ session: String, _ operation: SessionOperation, expected: UInt64?, key: UInt64,
    milliseconds: UInt32, _ answer: @escaping (SessionOutcome) -> Void
  ) {
    core.write(
      session, operation, key: key != 0 ? key : .random(in: 1...UInt64.max), isCallersKey: key != 0,
      expected: expected, as: principal, milliseconds: milliseconds, answer)
  }

  @usableFromInline
  package func read(
    _ session: String, _ consistency: SessionClientCore.Consistency, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, SessionView?) -> Void
  ) {
    core.read(session, consistency, as: principal, milliseconds: milliseconds, answer)
  }

  @usableFromInline
  package func touch(
    _ session: String, milliseconds: UInt32, _ answer: @escaping (SessionOutcome) -> Void
  ) {
    core.query(session, .touch, 0, as: principal, milliseconds: milliseconds) { outcome, _ in
      answer(outcome)
    }
  }

  /// The unacknowledged events from that number on, as `SessionView.bytes`.
  @usableFromInline
  package func events(
    _ session: String, from number: UInt64, max: UInt32, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, UInt64, [[UInt8]]) -> Void
  ) {
    core.query(session, .events, number, max, 1 << 20, as: principal, milliseconds: milliseconds) {
      outcome, view in
      guard let view else { return answer(outcome, 0, []) }
      answer(outcome, view.firstEvent, unsafe SessionWire.events(view.bytes))
    }
  }

  @usableFromInline
  package func attach(
    _ session: String, from: UInt64?, countsAsUse: Bool, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, SessionView?) -> Void,
    told: @escaping (UInt64, [UInt8]) -> Void, ended: @escaping (SessionCode) -> Void
  ) -> AnyObject? {
    core.subscribe(
      session, from: from, countsAsUse: countsAsUse, as: principal, milliseconds: milliseconds,
      answer, told: told, ended: ended)
  }

  @usableFromInline
  package func detach(_ attachment: AnyObject) {
    if let subscription = attachment as? ClientSubscription { core.unsubscribe(subscription) }
  }
}
