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
  /// one, and a change just before the session's end or its move only as `ended` or `stopped`.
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
    await install { $0.handler = handler }
  }

  /// Puts a filter before this and all later handlers of the program.
  package func serve(through filter: any SessionFilter) async {
    await install { $0.filter = filter }
  }

  /// The receivers of the events of a node's sessions.
  struct Handlers {
    var handler: (any SessionHandler)?
    var filter: (any SessionFilter)?
  }

  private func install(_ change: @escaping @Sendable (inout Handlers) -> Void) async {
    _ = await node.onEndpoint { endpoint in
      endpoint.serveSessions(of: node.relay, by: nil)
      change(&node.served)
      let served: Handlers = node.served
      served.filter?.passOthers(to: served.handler)
      guard let first: any SessionHandler = served.filter ?? served.handler else { return }
      endpoint.serveSessions(of: node.relay) { notify(first, of: $0, $1, $2) }
    }
    // The home loop gets the handler first, and its first events are then ahead of the second job.
    _ = await node.onLoop { $0.endpoint.loops.flushToProgram() }
    _ = await node.onEndpoint { _ in }
  }

  private func notify(
    _ handler: any SessionHandler, of id: SessionID, _ served: ServedSession,
    _ handling: SessionHandling
  ) {
    var session = Session(id: id, principal: served.principal, sessions: self)
    session.ownerTerm = served.fence.term
    switch handling {
    case .started(_, let contents, let isNew):
      handler.started(session, contents.withView(Session.Contents.init), isNew: isNew)
    case .changed(_, let contents):
      handler.changed(session, contents.withView(Session.Contents.init))
    case .published(let number): handler.published(session, number: number)
    case .ended(let isExpired): handler.ended(session, isExpired: isExpired)
    case .stopped: handler.stopped(session)
    }
  }
}
