internal import AloftAtomics
internal import AloftCluster
internal import AloftEngine
internal import AloftSession

/// Receives the events of each session that its node serves.
///
/// ```swift
/// struct Greeter: SessionHandler {
///   func started(_ session: Session, _ contents: Session.Contents, isNew: Bool) {
///     Task { try await session.publish(Array("welcome".utf8)) }
///   }
/// }
/// await node.sessions.serve(Greeter())
/// ```
/// Each session is served by one node of the cluster. When that node dies, or gives its slots away,
/// the session is started on another one with the stored state, and attached clients get the events
/// that they have not acknowledged.
///
/// A node that was cut off learns late that others serve its sessions. So the writes through a
/// ``Session`` that the handler was given are refused, with `notAccepting`, once the session has
/// had another owner: acting on outdated information does no harm. Writes by the session's ID
/// follow a failover, as any caller's do. For a worker with a state and timers, use an
/// ``EntityHandler``.
///
/// **Threads**: the node's loop; must not block. Write from a task, or with the functions of
/// ``Sessions`` that are for the loop.
public protocol SessionHandler: Sendable {
  /// This node serves the session from now on. `isNew`: it was just created with these contents.
  /// Otherwise it is older than this handler, or another node has served it.
  func started(_ session: Session, _ contents: Session.Contents, isNew: Bool)
  /// Its state or phase has changed; these are the new contents. Several changes may be reported as
  /// one, and a change just before the session's end only as `ended`.
  func changed(_ session: Session, _ contents: Session.Contents)
  /// An event with that number is in its outbox.
  func published(_ session: Session, number: UInt64)
  /// It has ended: it was closed, or has expired.
  func ended(_ session: Session, isExpired: Bool)
  /// Another node serves it, or will; or this node stops.
  func stopped(_ session: Session)
}

extension SessionHandler {
  public func changed(_ session: Session, _ contents: Session.Contents) {}
  public func published(_ session: Session, number: UInt64) {}
  public func ended(_ session: Session, isExpired: Bool) {}
  public func stopped(_ session: Session) {}
}

/// A handler of Aloft's own, which keeps some sessions and passes the others to the program's.
package protocol SessionFilter: SessionHandler {
  /// Called on the node's loop, while the filter has no session.
  func passOthers(to handler: (any SessionHandler)?)
}

extension Sessions {
  /// Calls `handler` for each session that this node serves, beginning with those that it serves
  /// already. There is one handler at a time: `stopped` of the previous one is called for all
  /// sessions. Nil removes the handler. Returns when this has taken effect. The sessions of the
  /// node's tool server stay with that.
  public func serve(_ handler: (any SessionHandler)?) async {
    _ = await here { install(handler, behind: node.served?.filter, in: $0) }
  }

  /// Puts a filter before this and all later handlers of the program.
  package func serve(through filter: any SessionFilter) async {
    _ = await here { install(node.served?.handler, behind: filter, in: $0) }
  }

  private func install(
    _ handler: (any SessionHandler)?, behind filter: (any SessionFilter)?, in inner: ClusterSessions
  ) {
    inner.serve(nil)
    node.served = nil
    filter?.passOthers(to: handler)
    guard let first: any SessionHandler = filter ?? handler else { return }
    let known = Known()
    (known.handler, known.filter) = (handler, filter)
    node.served = known
    inner.serve { [owner = inner.owner] in notify(first, $0, known, owner) }
  }

  /// The handlers, and what each session was started with, also for events of those that don't
  /// exist any more.
  final class Known {
    var handler: (any SessionHandler)?
    var filter: (any SessionFilter)?
    var starts = ShardedDictionary<SessionID, (principal: Principal, term: UInt64)>()
  }

  private func notify(
    _ handler: any SessionHandler, _ handling: SessionHandling, _ known: Known,
    _ owner: SessionOwner
  ) {
    switch handling {
    case .started(let id, let principal, let view, let isNew):
      known.starts[id] = (principal, OwnerFence(of: id, at: owner).term)
      guard let session = session(id, known) else { return }
      handler.started(session, Session.Contents(view), isNew: isNew)
    case .changed(let id, let principal, let view):
      known.starts[id]?.principal = principal
      guard let session = session(id, known) else { return }
      handler.changed(session, Session.Contents(view))
    case .published(let id, let number):
      guard let session = session(id, known) else { return }
      handler.published(session, number: number)
    case .ended(let id, let isExpired):
      guard let session = session(id, known) else { return }
      known.starts[id] = nil
      handler.ended(session, isExpired: isExpired)
    case .stopped(let id):
      guard let session = session(id, known) else { return }
      known.starts[id] = nil
      handler.stopped(session)
    }
  }

  private func session(_ id: SessionID, _ known: Known) -> Session? {
    guard let (principal, term) = known.starts[id] else { return nil }
    var session = Session(id: id, principal: principal, sessions: self)
    session.ownerTerm = term
    return session
  }
}
