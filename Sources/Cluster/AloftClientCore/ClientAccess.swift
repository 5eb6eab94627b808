import AloftEngine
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

  /// An ID for a session that is about to be created: by its name, or one that can't be guessed;
  /// `isLocal`: in the memory of the node to which the client is connected.
  @usableFromInline
  package func newID(
    name: [UInt8]?, isLocal: Bool, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, String?) -> Void
  ) {
    let name: [UInt8] = name ?? []
    guard !isLocal || name.isEmpty else { return answer(SessionOutcome(.malformed), nil) }
    if let id: String = core.connection?.namedIDs.id(of: name) {
      return answer(SessionOutcome(.done), id)
    }
    var body: [UInt8] = [UInt8(min(name.count, 255))]
    body += name.prefix(255)
    body.append(isLocal ? 1 : 0)
    core.newID(body, as: principal, core.deadline(milliseconds)) { [weak core] outcome, id in
      if let id, !name.isEmpty { core?.connection?.namedIDs.remember(id, of: name) }
      answer(outcome, id)
    }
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
    func query(_ query: ClientQuery, _ word: UInt64 = 0) {
      core.query(session, query, word, as: principal, milliseconds: milliseconds, answer)
    }
    switch consistency {
    case .beforeCreating where core.turns[session] != nil: answer(SessionOutcome(.unknown), nil)
    case .linearizable, .beforeCreating: query(.read)
    case .confirmed:
      ConfirmedRead(session, at: self, on: core.loop.machine, milliseconds: milliseconds) {
        core.write(session, .barrier, key: 0, as: principal, milliseconds: $0, $1)
      }.run(answer)
    case .peek: query(.peek)
    case .describe: query(.describe)
    case .atLeast(let token): query(.readAtLeast, token)
    }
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

  /// Attaches to the session, so that it doesn't expire, and reports its unacknowledged events from
  /// number `from` on, in order, each once; none if `from` is nil.
  ///
  /// - Parameters:
  ///   - milliseconds: the time-out of the first attempt. After a success, it is repeated on each
  ///     connection until the session has ended.
  ///   - answer: gets the session's contents, or the reason why it can't be attached.
  ///   - told: gets an event and its number.
  ///   - ended: called when the session or the client ends.
  @usableFromInline
  package func attach(
    _ session: String, from: UInt64?, countsAsUse: Bool, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, SessionView?) -> Void,
    told: @escaping (UInt64, [UInt8]) -> Void, ended: @escaping (SessionCode) -> Void
  ) -> AnyObject? {
    let subscription = ClientSubscription(
      session, from: from ?? ClientSubscription.noEvents, told, ended)
    subscription.countsAsUse = countsAsUse
    subscription.principal = principal
    core.attach(subscription, core.deadline(milliseconds), answer)
    return subscription
  }

  @usableFromInline
  package func detach(_ attachment: AnyObject) {
    if let subscription = attachment as? ClientSubscription { core.unsubscribe(subscription) }
  }
}
