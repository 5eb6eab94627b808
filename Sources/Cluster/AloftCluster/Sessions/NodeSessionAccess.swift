package import AloftClientCore
import AloftEngine
package import AloftSession

// MARK: A program at its own node

/// Access by sessions' IDs. Made for a call or two: it must not outlive the node.
package struct NodeSessionAccess: SessionAccess {
  private let sessions: ClusterSessions
  private let principal: Principal
  private let ownerTerm: UInt64

  /// - Parameter ownerTerm: fences its writes, as `SessionRequest.ownerTerm` describes.
  package init(_ sessions: ClusterSessions, _ principal: Principal, ownerTerm: UInt64 = 0) {
    self.ownerTerm = ownerTerm
    self.sessions = sessions
    self.principal = principal
  }

  private func deadline(_ milliseconds: UInt32) -> UInt64 { sessions.deadline(inMs: milliseconds) }

  package func newID(
    name: [UInt8]?, isLocal: Bool, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, SessionID?) -> Void
  ) {
    guard !isLocal || name == nil else { return answer(SessionOutcome(.malformed), nil) }
    sessions.whenReady(within: milliseconds) {
      Self.newID($0, name, isLocal: isLocal)
    } answer: {
      answer(SessionOutcome($0 == nil ? .notAccepting : .done), $0)
    }
  }

  /// Nil while the node can't make one.
  fileprivate static func newID(
    _ sessions: ClusterSessions, _ name: [UInt8]?, isLocal: Bool
  ) -> SessionID? {
    guard let name else { return sessions.mint(isLocal: isLocal) }
    return sessions.keys?.id(named: name)
  }

  package func write(
    _ session: SessionID, _ operation: SessionOperation, expected: UInt64?, key: UInt64,
    milliseconds: UInt32,
    _ answer: @escaping Wrote
  ) {
    var request = SessionRequest(
      id: session, principal: principal, key: key, expected: expected,
      operation: operation)
    request.ownerTerm = ownerTerm
    sessions.writeInOrder(request, deadline: deadline(milliseconds), answer)
  }

  package func read(
    _ session: SessionID, _ consistency: SessionClientCore.Consistency, milliseconds: UInt32,
    _ answer: @escaping Viewed
  ) {
    switch consistency {
    case .beforeCreating where sessions.requests.router.isWriting(session):
      answer(SessionOutcome(.unknown), nil)
    case .linearizable, .beforeCreating: query(.read, session, milliseconds, answer)
    case .confirmed:
      let barrier = SessionRequest(id: session, principal: principal, operation: .barrier)
      let machine: Machine = sessions.scheduler.loop.machine
      ConfirmedRead(session, at: self, on: machine, milliseconds: milliseconds) {
        sessions.write(barrier, deadline: deadline($0), $1)
      }.run(answer)
    case .peek: query(.peek, session, milliseconds, answer)
    case .describe: query(.describe, session, milliseconds, answer)
    case .atLeast(let token):
      sessions.requests.read(
        session, principal, atLeast: token, deadline: deadline(milliseconds), answer)
    }
  }

  package func page(
    after last: SessionID?, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, [SessionID]) -> Void
  ) {
    sessions.census.list(
      principal, after: last, max: SessionClientCore.pageMax, deadline: deadline(milliseconds),
      answer)
  }

  package func touch(
    _ session: SessionID, milliseconds: UInt32, _ answer: @escaping Wrote
  ) {
    query(.touch, session, milliseconds) { outcome, _ in answer(outcome) }
  }

  package func events(
    _ session: SessionID, from number: UInt64, max: UInt32, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, UInt64, [[UInt8]]) -> Void
  ) {
    query(
      .events(from: number, countMax: max, bytesMax: 1 << 20), session, milliseconds
    ) { outcome, view in
      guard let view else { return answer(outcome, 0, []) }
      answer(outcome, view.firstEvent, unsafe SessionWire.events(view.bytes))
    }
  }

  private func query(
    _ query: SessionQuery, _ session: SessionID, _ milliseconds: UInt32,
    _ answer: @escaping Viewed
  ) {
    sessions.query(query, session, principal, deadline: deadline(milliseconds), answer)
  }

  package func attach(
    _ session: SessionID, from: UInt64?, countsAsUse: Bool, milliseconds: UInt32,
    _ answer: @escaping Viewed, told: @escaping (UInt64, [UInt8]) -> Void,
    ended: @escaping (SessionCode) -> Void
  ) -> AnyObject? {
    let callbacks = EventCallbacks(told: { told($1, $2) }, ended: { ended($1) })
    let key = Attachment.Key(id: session, principal: principal, isPassive: !countsAsUse)
    let tag = EventCallbacks.Tag(number: 0, context: 0)
    let follower = OutboxFollower(key, from: from, for: .callbacks(callbacks, tag))
    sessions.followers.subscribe(follower, deadline: deadline(milliseconds)) {
      answer($0, $0.isDone ? $1 : nil)
    }
    return follower
  }

  package func follow(
    _ session: SessionID, from: UInt64, countsAsUse: Bool, by reader: OutboxReader,
    milliseconds: UInt32, _ answer: @escaping Wrote
  ) -> AnyObject? {
    let key = Attachment.Key(id: session, principal: principal, isPassive: !countsAsUse)
    return sessions.feeds.join(
      key, from: from, by: reader, deadline: deadline(milliseconds), answer)
  }

  package func detach(_ attachment: AnyObject) {
    if let share = attachment as? SharedFeeds.Share { sessions.feeds.leave(share) }
    if let follower = attachment as? OutboxFollower { sessions.followers.unsubscribe(follower) }
  }
}

/// Access by the sessions' texts and the principal's name; may be kept for any time.
package final class NamedSessionAccess: SessionAccess {
  private weak var node: ClusterNode?
  private let name: [UInt8]

  /// - Parameter name: the principal's name; empty for `Principal.anyone`.
  package init(_ node: ClusterNode, principal name: [UInt8]) {
    self.node = node
    self.name = name
  }

  private typealias Found = (access: NodeSessionAccess, keys: SessionKeys)

  /// Nil before the node is in a cluster, and after its end.
  private var found: Found? {
    guard let sessions = node?.sessions, !sessions.hasStopped, let keys = sessions.keys else {
      return nil
    }
    let principal = name.isEmpty ? Principal.anyone : keys.principal(named: name)
    return (NodeSessionAccess(sessions, principal), keys)
  }

  /// Returns nil after `refuse`, if there can't be such a session.
  private func find(_ session: String, else refuse: Wrote) -> (NodeSessionAccess, SessionID)? {
    let found: Found? = found
    if let found, let id = found.keys.id(text: session) { return (found.access, id) }
    refuse(SessionOutcome(found == nil ? .notAccepting : .unknown))
    return nil
  }

  package func newID(
    name: [UInt8]?, isLocal: Bool, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, String?) -> Void
  ) {
    guard !isLocal || name == nil else { return answer(SessionOutcome(.malformed), nil) }
    guard let sessions = node?.sessions else { return answer(SessionOutcome(.notAccepting), nil) }
    sessions.whenReady(within: milliseconds) { sessions in
      guard let keys = sessions.keys else { return nil }
      return NodeSessionAccess.newID(sessions, name, isLocal: isLocal).map(keys.text)
    } answer: {
      answer(SessionOutcome($0 == nil ? .notAccepting : .done), $0)
    }
  }

  package func write(
    _ session: String, _ operation: SessionOperation, expected: UInt64?, key: UInt64,
    milliseconds: UInt32,
    _ answer: @escaping Wrote
  ) {
    guard let (access, id) = find(session, else: answer) else { return }
    access.write(id, operation, expected: expected, key: key, milliseconds: milliseconds, answer)
  }

  package func read(
    _ session: String, _ consistency: SessionClientCore.Consistency, milliseconds: UInt32,
    _ answer: @escaping Viewed
  ) {
    guard let (access, id) = find(session, else: { answer($0, nil) }) else { return }
    access.read(id, consistency, milliseconds: milliseconds, answer)
  }

  package func page(
    after last: String?, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, [String]) -> Void
  ) {
    guard let found else { return answer(SessionOutcome(.notAccepting), []) }
    let id: SessionID? = last.flatMap { found.keys.id(text: $0) }
    guard id != nil || last == nil else { return answer(SessionOutcome(.unknown), []) }
    found.access.page(after: id, milliseconds: milliseconds) { answer($0, $1.map(found.keys.text)) }
  }

  package func touch(_ session: String, milliseconds: UInt32, _ answer: @escaping Wrote) {
    guard let (access, id) = find(session, else: answer) else { return }
    access.touch(id, milliseconds: milliseconds, answer)
  }

  package func events(
    _ session: String, from number: UInt64, max: UInt32, milliseconds: UInt32,
    _ answer: @escaping (SessionOutcome, UInt64, [[UInt8]]) -> Void
  ) {
    guard let (access, id) = find(session, else: { answer($0, 0, []) }) else { return }
    access.events(id, from: number, max: max, milliseconds: milliseconds, answer)
  }

  package func attach(
    _ session: String, from: UInt64?, countsAsUse: Bool, milliseconds: UInt32,
    _ answer: @escaping Viewed, told: @escaping (UInt64, [UInt8]) -> Void,
    ended: @escaping (SessionCode) -> Void
  ) -> AnyObject? {
    guard let (access, id) = find(session, else: { answer($0, nil) }) else { return nil }
    return access.attach(
      id, from: from, countsAsUse: countsAsUse, milliseconds: milliseconds, answer, told: told,
      ended: ended)
  }

  package func detach(_ attachment: AnyObject) { found?.access.detach(attachment) }
}
