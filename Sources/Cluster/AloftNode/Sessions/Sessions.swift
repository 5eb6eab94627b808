internal import Aloft
internal import AloftAtomics
internal import AloftClientCore
internal import AloftCluster
internal import AloftEngine
public import AloftSession
import Synchronization

extension Node {
  /// The cluster's sessions.
  public var sessions: Sessions { Sessions(self) }
}

/// Access to the sessions of a cluster: states that outlive a connection, a process and a machine.
/// They are kept in PostgreSQL, or with the embedded log by all nodes.
///
/// Any node accepts requests for any session, and forwards them to the node that serves it. When
/// that node dies, others take its sessions over, with everything that was acknowledged, and
/// requests wait meanwhile. **Threads**: any, unless a comment says otherwise.
public struct Sessions: Sendable {
  let node: Node

  init(_ node: Node) { self.node = node }

  /// How long each request waits for an answer.
  public var patience: Duration = .seconds(10)

  // MARK: Creating and finding

  /// Creates a session. Without a name it gets an ID that can't be guessed, on the node with the
  /// fewest sessions; with a name, the ID follows from the name.
  /// - Parameters:
  ///   - state: its first state.
  ///   - name: up to 255 bytes, to find it again by ``get(named:principal:)``.
  ///   - principal: the principal to which it belongs. No other one can use it.
  ///   - idleTimeout: the session ends when it wasn't used for this long, up to 49 days; nil for
  ///     never.
  ///   - options: all other options, such as its durability and limits.
  /// - Throws: ``SessionFailure``; `exists` if the name is taken, `invalid` for an option that
  ///   isn't possible.
  public func create(
    state: [UInt8] = [], name: String? = nil, principal: Principal = .anyone,
    idleTimeout: Duration? = nil, options: SessionOptions = SessionOptions()
  ) async throws -> Session {
    let id = try await route(principal).create(
      state, named: name, idleTimeout: idleTimeout, options, milliseconds: milliseconds)
    return session(id, principal: principal)
  }

  /// The session with this name, which is created if there is none. Of any number of callers at
  /// any nodes, one is told `isNew`, and all get the same session.
  ///
  /// `state`, `idleTimeout` and `options` are those of
  /// ``create(state:name:principal:idleTimeout:options:)``, and apply to a new session only. To
  /// read the session, too, call ``findOrCreate(named:state:principal:idleTimeout:options:)``.
  /// - Throws: ``SessionFailure``; `forbidden` if the session belongs to another principal,
  ///   `invalid` for an empty name or an option that isn't possible.
  public func open(
    named name: String, state: [UInt8] = [], principal: Principal = .anyone,
    idleTimeout: Duration? = nil, options: SessionOptions = SessionOptions()
  ) async throws -> (session: Session, isNew: Bool) {
    let opening = try SessionOpening(named: name, state, idleTimeout: idleTimeout, options)
    let session: Session = try await session(named: name, principal: principal)
    return (session, try await session.open(by: opening) == nil)
  }

  /// The session with this ID; nil if there is none, or it has ended. This counts as use.
  /// - Throws: ``SessionFailure``; `forbidden` if it belongs to another principal.
  public func get(_ id: SessionID, principal: Principal = .anyone) async throws -> Session? {
    try await session(id, principal: principal).find()?.session
  }

  /// The session whose ID has this text, see ``text(of:)``. Nil, without a look-up, for a text that
  /// this cluster never made. To read the session, too, call ``find(_:principal:)`` instead.
  /// - Throws: ``SessionFailure``; `forbidden` if it belongs to another principal.
  public func get(_ text: String, principal: Principal = .anyone) async throws -> Session? {
    guard let id = try await keys().id(text: text) else { return nil }
    return try await get(id, principal: principal)
  }

  /// The session that was created with this name.
  /// - Throws: ``SessionFailure``; `forbidden` if it belongs to another principal.
  public func get(named name: String, principal: Principal = .anyone) async throws -> Session? {
    try await find(named: name, principal: principal)?.session
  }

  /// The session whose ID has this text, for callers that expect it to exist.
  /// - Throws: ``SessionFailure``: `unknown` when there is none, or this cluster never made the
  ///   text; `closed`; `forbidden` when it belongs to another principal.
  public func resume(_ text: String, principal: Principal = .anyone) async throws -> Session {
    guard let id = try await keys().id(text: text) else {
      throw SessionFailure(.unknown, "there is no such session")
    }
    let session = session(id, principal: principal)
    _ = try await session.read()
    return session
  }

  /// The session with this ID, without checking that it exists.
  public func session(_ id: SessionID, principal: Principal = .anyone) -> Session {
    Session(id: id, principal: principal, sessions: self)
  }

  /// A session's ID as a text of 32 characters that can't be forged, for use outside of the
  /// cluster.
  public func text(of id: SessionID) async throws -> String { try await keys().text(id) }

  /// The principal with this name: a user's name, or a token's subject.
  public func principal(_ name: String) async throws -> Principal {
    try await keys().principal(named: name)
  }

  /// The principal's open sessions: each one whose creation was acknowledged before the call, at
  /// any node, and that hasn't ended. Listing doesn't count as use.
  /// - Parameters:
  ///   - after: the last one of the previous call, to get them some at a time.
  ///   - max: how many it returns at most. By default it returns all.
  /// - Throws: ``SessionFailure``; `notAccepting` unless all nodes answer within ``patience``.
  public func list(
    principal: Principal, after: SessionID? = nil, max: Int = .max
  ) async throws -> [SessionID] {
    try await census(of: principal, after: after, max: max).page
  }

  /// The number of the cluster's sessions. With a store, all nodes are asked. With the embedded log
  /// it is that of this node's copy, which may be a moment behind, and lacks the `local` sessions
  /// of other nodes.
  /// - Throws: ``SessionFailure``; `notAccepting` unless those nodes serve within ``patience``.
  public func count() async throws -> Int {
    try await census(of: .anyone).open
  }

  /// The number of the principal's sessions, including those that were closed less than half a
  /// minute ago. It counts and throws as ``count()`` does.
  public func count(principal: Principal) async throws -> Int {
    try await census(of: principal).ofPrincipal
  }

  /// The same as ``count()`` without a wait: with a store, by the owners' last reports.
  package func reportedCount() async -> Int { await here { $0.reportedSessions } ?? 0 }

  // MARK: Implementation

  private func census(
    of principal: Principal, after: SessionID? = nil, max: Int = 0
  ) async throws -> SessionCensus {
    let deadline: UInt64 = ClusterNode.monotonicNow() + UInt64(milliseconds) * 1_000_000
    return try await route(principal).ask { [node] _, promise in
      node.sessionsHere?.census.census(of: principal, after: after, max: max, deadline: deadline) {
        promise.complete((SessionOutcome($0 == nil ? .notAccepting : .done), $0))
      }
    }
  }

  var milliseconds: UInt32 { patience.shortLimitMilliseconds ?? .max }

  package func route(_ principal: Principal) -> NodeRoute {
    NodeRoute(node: node, principal: principal)
  }

  package func caller(_ id: SessionID, _ principal: Principal) -> RoutedCaller<NodeRoute> {
    RoutedCaller(route(principal), id, milliseconds: milliseconds)
  }

  /// Makes the texts of IDs, once the node is in a cluster.
  @inline(__always)
  nonisolated(nonsending) func keys() async throws -> SessionKeys {
    if let keys: SessionKeys = node.relay.keys { return keys }
    return try await awaitKeys()
  }

  nonisolated(nonsending) private func awaitKeys() async throws -> SessionKeys {
    let (node, milliseconds) = (node, milliseconds)
    return try await route(.anyone).ask { _, promise in
      node.sessionsHere?.whenReady(within: milliseconds) {
        $0.keys
      } answer: {
        promise.complete((SessionOutcome($0 == nil ? .notAccepting : .done), $0))
      }
    }
  }

  /// Runs `body` with this node's sessions on their home loop; nil after the end of the node or its
  /// runtime.
  package func here<Value: Sendable>(
    _ body: @escaping @Sendable (ClusterSessions) -> Value
  ) async -> Value? {
    await node.onLoop { body($0.sessions) }
  }
}

/// The route to the sessions by the program's own node.
package struct NodeRoute: SessionRoute {
  let node: Node
  let principal: Principal
  var ownerTerm: UInt64 = 0

  package func execute(_ body: sending @escaping () -> Void) {
    node.relay.loops.send(body)
  }
  package func enterUpdate(of id: SessionID) -> UpdateTurn {
    node.updates.enter(.session(id, principal))
  }
  package var access: NodeSessionAccess? {
    node.sessionsHere.map { NodeSessionAccess($0, principal, ownerTerm: ownerTerm) }
  }
}

extension Sessions {
  /// Counts of this node's work for sessions since its start.
  public typealias Statistics = SessionStatistics

  /// Nil after the node's end.
  public func statistics() async -> Statistics? {
    var statistics: Statistics? = await here { $0.statistics }
    statistics?.readsHere += node.relay.readsHere
    return statistics
  }
}
