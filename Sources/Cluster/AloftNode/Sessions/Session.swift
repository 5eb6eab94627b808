internal import Aloft
internal import AloftAtomics
public import AloftClientCore
internal import AloftCluster
internal import AloftEngine
public import AloftSession

/// A session, which can be used from any node of the cluster, whichever node serves it.
///
/// ```swift
/// let session = try await node.sessions.create(state: bytes, idleTimeout: .seconds(1_800))
/// try await session.update { $0.append(contentsOf: more) }
/// ```
/// A write that has returned is on the disks that the session's durability requires. A node's
/// writes take effect in order and once, even if they have to be repeated. **Threads**: any. Calls
/// suspend, and throw ``SessionFailure``.
public struct Session: ClusterSession {
  /// Its ID. With it, the session's principal can use the session.
  public let id: SessionID
  /// The principal to which it belongs.
  public let principal: Principal
  package let sessions: Sessions
  /// For a session that a ``SessionHandler`` was given, the term that fences its writes; else 0.
  var ownerTerm: UInt64 = 0

  package init(id: SessionID, principal: Principal, sessions: Sessions) {
    self.id = id
    self.principal = principal
    self.sessions = sessions
  }

  /// Its ID as a text of 32 characters that can't be forged, for use outside of the cluster: the
  /// `id` of a client's session, and the argument of ``Sessions/resume(_:principal:)``.
  public var text: String { get async throws { try await sessions.text(of: id) } }

  public static func == (a: Session, b: Session) -> Bool {
    a.id == b.id && a.principal == b.principal
  }

  public func hash(into hasher: inout Hasher) { hasher.combine(id) }

  /// The contents of a session.
  public typealias Contents = SessionContents

  /// How recent a read has to be.
  public enum Consistency: Sendable, Hashable {
    /// It shows everything that was acknowledged before. The session's owner answers, or the copy
    /// that it has lent to this node. Their leases assume that no machine is paused together with
    /// its clocks, which ``Session/readConfirmed()`` doesn't.
    case linearizable
    /// It shows this version or a later one. This node answers by itself if it has that, and asks
    /// the owner otherwise. With the greatest version that you ever received, you never read an
    /// older state, whichever node you ask.
    case atLeast(UInt64)
  }

  /// The same session for a caller whose writes follow a failover.
  package var unfenced: Session { sessions.session(id, principal: principal) }

  var route: NodeRoute {
    NodeRoute(node: sessions.node, principal: principal, ownerTerm: ownerTerm)
  }
  var caller: RoutedCaller<NodeRoute> {
    RoutedCaller(route, id, milliseconds: sessions.milliseconds)
  }
  public var calls: SessionCalls { SessionCalls(caller) }

  /// Reads the session, and has a quorum or the database confirm its state or its absence. So the
  /// state isn't stale even if a machine was paused together with its clocks. It costs a write and
  /// a read, changes nothing, and fails when a write would.
  public func readConfirmed() async throws -> Contents { try await caller.read(.confirmed) }

  // MARK: Use

  /// Attaches a connection to the session, which doesn't expire for being idle until the attachment
  /// ends. When another node takes the session over, the attachment is renewed automatically.
  public func attach() async throws -> SessionAttachment {
    let ended: Result<SessionAttachment, SessionFailure> = .failure(Sessions.ended)
    return try await Promise.value(ended: ended) { promise in
      sessions.attach(id, principal, isForProgram: false) { promise.complete($0) }
    }.get()
  }

  /// An event of a session's outbox.
  public typealias Event = SessionEvent

  /// The outbox's unacknowledged events from a number on, and then each as it is published, at any
  /// node: in order, each once. While the sequence is iterated, the session is attached and doesn't
  /// expire.
  ///
  /// A subscriber that misses events, because others acknowledge them, fails with `limit`. A number
  /// beyond the next event's is `invalid`: it is an earlier session's. So is a subscription during
  /// which the store has lost commits.
  /// - Throws: ``SessionFailure``; so does the sequence: `closed` or `unknown` when the session has
  ///   ended, `notAccepting` when the node has ended or has been cut off for ten seconds.
  public func subscribe(
    from number: UInt64 = 0
  ) async throws -> AsyncThrowingStream<Event, any Error> {
    try await caller.subscribe(from: number, Event.init)
  }

  /// The same. Unless it `countsAsUse`, the session expires as if nobody were subscribed, and the
  /// sequence then throws `closed`.
  public func subscribe(
    from number: UInt64 = 0, countsAsUse: Bool
  ) async throws -> AsyncThrowingStream<Event, any Error> {
    try await caller.subscribe(from: number, countsAsUse: countsAsUse, Event.init)
  }
}

/// An attachment of a connection to a session.
public struct SessionAttachment: Sendable {
  /// The session.
  public let session: Session
  /// The session's contents at the time of attaching.
  public let contents: Session.Contents
  let number: UInt64

  /// Ends the attachment. Any thread; idempotent.
  public func detach() { handle.detach() }

  /// Keep this for a connection's life in place of the attachment, which has a copy of the state.
  public var handle: Handle { Handle(node: session.sessions.node, number: number) }

  /// An attachment without the session's contents.
  public struct Handle: Sendable {
    let node: Node
    let number: UInt64

    /// Ends the attachment. Any thread; idempotent.
    public func detach() { node.relay.loops.send { node.sessionsHere?.attachments.detach(number) } }
  }
}
