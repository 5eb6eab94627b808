public import Aloft
internal import AloftAtomics
internal import AloftClientCore
internal import AloftEngine
internal import AloftMembership
public import AloftSession
import Synchronization

/// Uses a cluster's sessions from outside of the cluster, through any of its nodes. When it loses
/// its node, it continues at another one.
///
/// ```swift
/// let options = SessionClientOptions(addresses: [address, another], token: token)
/// let client = try await SessionClient.connect(runtime, options)
/// let session = try await client.create(state: bytes, idleTimeout: .seconds(1_800))
/// try await session.append(more)
/// keep(session.id)                                     // and later, anywhere:
/// let same = try await client.resume(id)
/// for try await event in try await same.subscribe() {
///   use(event.bytes)
///   try await same.acknowledge(through: event.number)
/// }
/// ```
/// Requests that were not answered when a connection is lost are repeated at the next node, with
/// the same key, so a write takes effect once. A request that isn't answered in time throws
/// `SessionFailure`: `notAccepting` if it was certainly not done, `uncertain` if it may have
/// been.
///
/// A session to which several clients write at the same time should keep more keys
/// (`SessionOptions.keysMax`). If the session may have forgotten a write's key, repeating that
/// write throws `uncertain`.
///
/// **Threads**: any. One client has one connection, on one event loop, shared by all of its
/// sessions. A program with many users makes several clients, which use the runtime's loops in
/// turn.
public final class SessionClient: Sendable {
  /// The event loop of its connection.
  public let eventLoop: Aloft.EventLoop
  let options: SessionClientOptions
  let updates: UpdateTurns
  private let core: Core
  /// For a result of ``acting(as:)``: the principal's name, and the client that has the connection.
  let principal: String?
  private let origin: SessionClient?
  /// Nil once the state can't change any more.
  private let watchers = Mutex<[Int: AsyncStream<State>.Continuation]?>([:])
  private let watchersMade = Atomic<Int>(0)

  /// The state of a client.
  public enum State: Sendable, Hashable {
    /// It has not been accepted by a node yet.
    case connecting
    /// It is connected to the node with that number, at that address.
    case connected(Aloft.SocketAddress, node: Int)
    /// The connection was lost; requests wait, and are repeated at the next node.
    case resuming
    /// It has ended for good, for example because the cluster refuses the token.
    case failed(SessionFailure)
    /// `close` was called.
    case closed
  }

  /// The core, which only its loop may use: other threads pass it on.
  struct Core: @unchecked Sendable {
    // @unchecked: see above.
    let value: SessionClientCore
  }

  // MARK: Start and end

  /// Connects to a cluster, and returns when a node has accepted the client.
  /// - Parameters:
  ///   - loop: the event loop of its connection; by default the runtime's next in turn.
  ///   - limit: the time-out.
  /// - Throws: `SessionFailure`: `denied` when the cluster refuses the token, `notAccepting` when
  ///   no node accepted it in time, `invalid` for invalid options.
  public static func connect(
    _ runtime: Runtime, _ options: SessionClientOptions, on loop: Aloft.EventLoop? = nil,
    within limit: Duration = .seconds(10)
  ) async throws -> SessionClient {
    let client = try SessionClient(options, loop ?? runtime.nextEventLoop())
    try await client.start(within: limit)
    return client
  }

  private init(_ options: SessionClientOptions, _ loop: Aloft.EventLoop) throws {
    self.options = options
    eventLoop = loop
    (updates, principal, origin) = (UpdateTurns(), nil, nil)
    let inner = try options.inner()
    do throws(ClientError) {
      core = Core(value: try SessionClientCore(inner, on: loop.engineLoop))
    } catch {
      throw SessionFailure(.invalid, error.description)
    }
  }

  private init(_ origin: SessionClient, as principal: String) {
    (options, eventLoop) = (origin.options, origin.eventLoop)
    (updates, core) = (origin.updates, origin.core)
    self.principal = principal
    self.origin = origin
  }

  /// A client that acts for one of the principals that the token's prefix covers. It shares this
  /// client's connection and sends nothing by itself, so a service can make one for each request.
  ///
  /// ```swift
  /// let login = try await client.acting(as: "login/" + user).find(id)
  /// ```
  /// The node checks the name with each request, which throws `denied` unless the token covers it.
  /// Closing the result has no effect: close the client that `connect` has returned.
  public func acting(as principal: String) -> SessionClient {
    SessionClient(origin ?? self, as: principal)
  }

  private func start(within limit: Duration) async throws {
    let milliseconds = limit.limitMilliseconds
    let over = SessionFailure(.notAccepting, "the client was closed, or its runtime shut down")
    let failure: SessionFailure? = await onLoop(ended: over) { [weak self] core, promise in
      core.onState = { state in
        self?.became(state)
        switch state {
        case .connected: promise.complete(nil)
        case .failed(let reason): promise.complete(SessionFailure(reason))
        case .closed: promise.complete(over)
        case .connecting, .resuming: break
        }
      }
      _ = core.loop.timers.start(afterMilliseconds: milliseconds) {
        let why = core.lastProblem.map { "the last problem was with \($0)" }
        promise.complete(
          SessionFailure(
            .notAccepting,
            "no node accepted the client within \(limit): \(why ?? "check the addresses")"))
      }
      core.start()
    }
    if let failure {
      await close()
      throw failure
    }
  }

  deinit {
    guard origin == nil else { return }
    let core = core
    core.value.loop.executeUnrefused { core.value.close() }
  }

  /// Ends the client. Waiting requests throw. The sessions aren't changed. Idempotent.
  public func close() async {
    guard origin == nil else { return }
    await onLoop(ended: ()) { core, promise in
      core.close()
      promise.complete(())
    }
  }

  // MARK: State and counts

  private func became(_ inner: ClientState) {
    let state = State(inner)
    for watcher in watchers.withLock({ $0 }) ?? [:] { watcher.value.yield(state) }
    switch state {
    case .closed, .failed: break
    case .connecting, .connected, .resuming: return
    }
    for watcher in watchers.withLock({ $0.take() }) ?? [:] { watcher.value.finish() }
  }

  /// The present state.
  public var state: State {
    get async {
      await onLoop(ended: State.closed) { core, promise in promise.complete(State(core.state)) }
    }
  }

  /// Each change of ``state`` from now on. The last hundred or so that weren't consumed are kept.
  /// The stream ends when the client is closed or has failed, and at once if that was before.
  public func states() -> AsyncStream<State> {
    if let origin { return origin.states() }
    let number = watchersMade.add(1, ordering: .relaxed).newValue
    return AsyncStream(bufferingPolicy: .bufferingNewest(128)) { continuation in
      continuation.onTermination = { [weak self] _ in
        _ = self?.watchers.withLock { $0?.removeValue(forKey: number) }
      }
      let isKept: Bool = watchers.withLock { watchers in
        watchers?[number] = continuation
        return watchers != nil
      }
      if !isKept { continuation.finish() }
    }
  }

  /// Counts of a client.
  public typealias Statistics = SessionClientStatistics

  /// The counts since its start.
  public func statistics() async -> Statistics {
    await onLoop(ended: Statistics()) { core, promise in
      promise.complete(core.statistics)
    }
  }

  /// The greatest version of any answer: for ``Consistency/atLeast(_:)``, here or at another client
  /// that must not read older states than this one.
  public var token: UInt64 {
    get async { await onLoop(ended: 0) { core, promise in promise.complete(core.token) } }
  }

  // MARK: Sessions

  /// Creates a session.
  /// - Parameters:
  ///   - state: its first state.
  ///   - name: up to 255 bytes, unique in the cluster; without one it gets an ID that can't be
  ///     guessed.
  ///   - idleTimeout: it ends when no client was attached and it wasn't used for this long, up to
  ///     49 days; nil for never.
  ///   - options: all other options, such as its durability and limits.
  /// - Throws: `SessionFailure`; `exists` if the name is taken, `invalid` for an option that
  ///   isn't possible.
  public func create(
    state: [UInt8] = [], name: String? = nil, idleTimeout: Duration? = nil,
    options: SessionOptions = SessionOptions()
  ) async throws -> ClientSession {
    // An empty name means none.
    let name = name.flatMap { $0.isEmpty ? nil : $0 }
    return session(
      try await route.create(
        state, named: name, idleTimeout: idleTimeout, options, milliseconds: patience))
  }

  /// The session with this name, which is created if there is none. Of any number of callers at
  /// any nodes, one is told `isNew`, and all get the same session.
  ///
  /// `state`, `idleTimeout` and `options` are those of
  /// ``create(state:name:idleTimeout:options:)``, and apply to a new session only.
  /// - Throws: `SessionFailure`; `forbidden` if the session belongs to another principal,
  ///   `invalid` for an empty name or an option that isn't possible.
  public func open(
    named name: String, state: [UInt8] = [], idleTimeout: Duration? = nil,
    options: SessionOptions = SessionOptions()
  ) async throws -> (session: ClientSession, isNew: Bool) {
    let opening = try SessionOpening(named: name, state, idleTimeout: idleTimeout, options)
    let session: ClientSession = try await session(named: name)
    return (session, try await opening.open(by: session.caller) == nil)
  }

  /// The session with this ID, which may have been created elsewhere.
  /// - Throws: `SessionFailure`: `unknown` when there is none, or the ID is invalid; `closed`;
  ///   `forbidden` when it belongs to another principal.
  public func resume(_ id: String) async throws -> ClientSession {
    let session = session(id)
    _ = try await session.read()
    return session
  }

  /// The session with this ID; nil when it doesn't exist or has ended.
  /// - Throws: `SessionFailure`; `forbidden` when it belongs to another principal.
  public func get(_ id: String) async throws -> ClientSession? {
    try await find(id)?.session
  }

  /// The session that was created with this name; nil when there is none.
  public func get(named name: String) async throws -> ClientSession? {
    try await get(route.newID(named: name, milliseconds: patience))
  }

  /// The session with this ID, without checking that it exists.
  public func session(_ id: String) -> ClientSession { ClientSession(id: id, client: self) }

  // MARK: Implementation

  /// In milliseconds, from the checked options.
  var patience: UInt32 { options.patience.shortLimitMilliseconds ?? .max }

  var route: ClientRoute { ClientRoute(client: self) }
  fileprivate var loop: AloftEngine.EventLoop { core.value.loop }
  fileprivate var access: ClientAccess { ClientAccess(core.value, as: principal) }

  private func onLoop<Value: Sendable>(
    ended: @autoclosure @escaping () -> Value,
    _ body: @escaping @Sendable (SessionClientCore, Promise<Value>) -> Void
  ) async -> Value {
    await Promise.value(ended: ended()) { promise in
      loop.executeUnrefused { [core] in body(core.value, promise) }
    }
  }
}

/// The route to the sessions by a client, which it retains.
struct ClientRoute: SessionRoute {
  let client: SessionClient
  func execute(_ body: sending @escaping () -> Void) { client.loop.executeUnrefused(body) }
  var access: ClientAccess? { client.access }
  func enterUpdate(of id: String) -> UpdateTurn {
    // An update passes its state on to the next one, which must not be another principal's.
    let suffix: [UInt8] = client.principal.map { [0xFF] + $0.utf8 } ?? []
    return client.updates.enter(.named(id.utf8 + suffix))
  }
}

extension SessionClient.State {
  init(_ inner: ClientState) {
    self =
      switch inner {
      case .connecting: .connecting
      case .connected(let address, let node):
        .connected(address, node: Int(node))
      case .resuming: .resuming
      case .failed(let reason): .failed(SessionFailure(reason))
      case .closed: .closed
      }
  }
}

extension SessionFailure {
  init(_ refusal: ClientRefusal) {
    switch refusal {
    case .badToken, .expired, .plaintext: self.init(.denied, refusal.sentence)
    default: self.init(.notAccepting, "no node accepted the client: \(refusal.sentence)")
    }
  }
}
