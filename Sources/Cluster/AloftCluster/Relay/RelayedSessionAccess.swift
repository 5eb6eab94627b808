package import AloftClientCore
package import AloftEngine
package import AloftSession
import Synchronization

/// Access by the sessions' texts and the principal's name, for one loop of the node's program.
package final class RelayedSessionAccess: SessionAccess {
  private let relay: SessionRelay
  private let loop: EventLoop
  private let name: [UInt8]
  private let fence: OwnerFence?

  /// To be used on `loop`. The name is the principal's; empty for `Principal.anyone`.
  package init(
    _ relay: SessionRelay, on loop: EventLoop, principal name: [UInt8], fence: OwnerFence? = nil
  ) {
    (self.relay, self.loop, self.name, self.fence) = (relay, loop, name, fence)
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
    var request = SessionRequest(
      id: id, principal: principal, key: key, expected: expected, operation: operation)
    if let fence, fence.id == id { request.ownerTerm = fence.term }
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
    let callbacks = EventCallbacks(told: { told($1, $2) }, ended: { ended($1) })
    return attach(
      session, from: from, countsAsUse: countsAsUse, milliseconds: milliseconds, answer,
      callbacks: relaying(callbacks), tag: EventCallbacks.Tag(number: 0, context: 0))
  }

  /// Returns callbacks for the home loop that have `callbacks` called on this loop. A call may be
  /// on its way when an attachment is detached, and still arrives.
  package func relaying(_ callbacks: EventCallbacks) -> EventCallbacks {
    let (loops, loop): (NodeLoops, EventLoop) = (relay.loops, loop)
    let backlog = EventBacklog()
    let relayed = EventCallbacks { tag, number, bytes in
      backlog.add(bytes)
      loops.deliver(on: loop) {
        backlog.remove(bytes)
        callbacks.told(tag, number, bytes)
      }
    } ended: { tag, code in
      loops.deliver(on: loop) { callbacks.ended(tag, code) }
    }
    relayed.hasRoom = { backlog.hasRoom }
    return relayed
  }

  /// Attaches with callbacks of `relaying`, which many attachments may share.
  package func attach(
    _ session: String, from: UInt64?, countsAsUse: Bool, milliseconds: UInt32,
    _ answer: @escaping Viewed, callbacks: EventCallbacks, tag: EventCallbacks.Tag
  ) -> AnyObject? {
    guard let (id, principal) = find(session, else: { answer($0, nil) }) else { return nil }
    let key = Attachment.Key(id: id, principal: principal, isPassive: !countsAsUse)
    let follower = OutboxFollower(key, from: from, for: .callbacks(callbacks, tag))
    let request: HomeRequest.Request = { sessions, call in
      sessions.followers.subscribe(follower, deadline: sessions.deadline(inMs: milliseconds)) {
        call.finish($0, $0.isDone ? $1 : nil)
      }
    }
    relay.call(request, answer: answer)
    return follower
  }

  package func detach(_ attachment: AnyObject) {
    guard let follower = attachment as? OutboxFollower else { return }
    relay.loops.send { [relay] in relay.sessions?.followers.unsubscribe(follower) }
  }
}

/// Counts the events that wait for a loop of the program, which may be blocked.
private final class EventBacklog: Sendable {
  private static var bytesMax: Int { 16 << 20 }
  private static var overheadBytes: Int { 128 }

  private let bytes: Atomic<Int> = .init(0)

  var hasRoom: Bool { bytes.load(ordering: .relaxed) < Self.bytesMax }

  func add(_ event: [UInt8]) { bytes.add(event.count + Self.overheadBytes, ordering: .relaxed) }

  func remove(_ event: [UInt8]) {
    bytes.subtract(event.count + Self.overheadBytes, ordering: .relaxed)
  }
}
