package import AloftClientCore
import AloftEngine
package import AloftSession

/// What a ``NamedSessionAccess`` is on the home loop, for one other loop of its runtime.
package final class RelayedSessionAccess: SessionAccess {
  private final class Subscription: @unchecked Sendable {
    // @unchecked: `inner` is used on the home loop, and the callbacks on the other one.
    var inner: AnyObject?
    var told: ((UInt64, [UInt8]) -> Void)?
    var ended: ((SessionCode) -> Void)?
  }

  private let relay: SessionRelay
  private let lane: SessionRelay.Lane
  private let name: [UInt8]

  /// To be made and used on that loop. The name is the principal's; empty for `Principal.anyone`.
  package init(_ relay: SessionRelay, principal name: [UInt8]) {
    guard let lane = relay.lane(of: EventLoop.current) else {
      preconditionFailure("not another loop of the node's runtime")
    }
    self.relay = relay
    self.lane = lane
    self.name = name
  }

  /// A request may leave more results in variables that it shares with its answer, which runs
  /// after `finish`.
  private func call(
    _ request: @escaping (NamedSessionAccess, HomeRequest) -> Void, answer: @escaping Viewed
  ) {
    let name: [UInt8] = name
    relay.call({ request(NamedSessionAccess($0.node, principal: name), $1) }, answer: answer)
  }

  /// Checks the text on this loop, which spares the home loop that work.
  private func find(_ session: String, else refuse: Wrote) -> (SessionID, Principal)? {
    let keys: SessionKeys? = relay.keys
    guard let keys, let id: SessionID = keys.id(text: session) else {
      refuse(SessionOutcome(keys == nil ? .notAccepting : .unknown))
      return nil
    }
    return (id, name.isEmpty ? .anyone : keys.principal(named: name))
  }

  package func read(
    _ session: String, _ consistency: SessionClientCore.Consistency, milliseconds: UInt32,
    _ answer: @escaping Viewed
  ) {
    guard let (id, principal) = find(session, else: { answer($0, nil) }) else { return }
    let isRead: Bool = relay.readNow(id, principal, consistency) {
      answer(SessionOutcome(.done, version: $0.version), $0)
    }
    if !isRead { relay.read(id, principal, consistency, milliseconds: milliseconds, answer) }
  }

  package func write(
    _ session: String, _ operation: SessionOperation, expected: UInt64?, key: UInt64,
    milliseconds: UInt32, _ answer: @escaping Wrote
  ) {
    guard let (id, principal) = find(session, else: answer) else { return }
    let request = SessionRequest(
      id: id, principal: principal, key: key, expected: expected, operation: operation)
    relay.write(request, milliseconds: milliseconds) { outcome, _ in answer(outcome) }
  }

  package func newID(
    name: [UInt8]?, isLocal: Bool, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, String?) -> Void
  ) {
    // At once, so that a write which follows the creation doesn't overtake it.
    if let name, !isLocal, let keys: SessionKeys = relay.keys {
      return answer(SessionOutcome(.done), keys.text(keys.id(named: name)))
    }
    var text: String?
    call { access, call in
      access.newID(name: name, isLocal: isLocal, milliseconds: milliseconds) {
        text = $1
        call.finish($0)
      }
    } answer: { outcome, _ in
      answer(outcome, text)
    }
  }

  package func page(
    after last: String?, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, [String]) -> Void
  ) {
    var texts: [String] = []
    call { access, call in
      access.page(after: last, milliseconds: milliseconds) {
        texts = $1
        call.finish($0)
      }
    } answer: { outcome, _ in
      answer(outcome, texts)
    }
  }

  package func touch(_ session: String, milliseconds: UInt32, _ answer: @escaping Wrote) {
    call { access, call in
      access.touch(session, milliseconds: milliseconds) { call.finish($0) }
    } answer: { outcome, _ in
      answer(outcome)
    }
  }

  package func events(
    _ session: String, from number: UInt64, max: UInt32, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, UInt64, [[UInt8]]) -> Void
  ) {
    var found: (first: UInt64, events: [[UInt8]]) = (0, [])
    call { access, call in
      access.events(session, from: number, max: max, milliseconds: milliseconds) {
        found = ($1, $2)
        call.finish($0)
      }
    } answer: { outcome, _ in
      answer(outcome, found.first, found.events)
    }
  }

  package func attach(
    _ session: String, from: UInt64?, countsAsUse: Bool, milliseconds: UInt32,
    _ answer: @escaping Viewed, told: @escaping (UInt64, [UInt8]) -> Void,
    ended: @escaping (SessionCode) -> Void
  ) -> AnyObject? {
    let subscription = Subscription()
    subscription.told = told
    subscription.ended = ended
    let back: JobBatcher = lane.fromHome
    // The caller keeps the subscription for as long as it wants to hear of it.
    let request: (NamedSessionAccess, HomeRequest) -> Void = { [weak subscription] access, call in
      guard let subscription else { return call.finish(SessionOutcome(.notAccepting)) }
      subscription.inner = access.attach(
        session, from: from, countsAsUse: countsAsUse, milliseconds: milliseconds, call.finish,
        told: { [weak subscription] number, bytes in
          back.execute { [subscription] in subscription?.told?(number, bytes) }
        },
        ended: { [weak subscription] code in
          back.execute { [subscription] in subscription?.ended?(code) }
        })
    }
    call(request, answer: answer)
    return subscription
  }

  package func detach(_ attachment: AnyObject) {
    guard let subscription = attachment as? Subscription else { return }
    subscription.told = nil
    subscription.ended = nil
    relay.execute { [relay] in
      guard let follower = subscription.inner as? OutboxFollower else { return }
      relay.sessions?.followers.unsubscribe(follower)
    }
  }
}
