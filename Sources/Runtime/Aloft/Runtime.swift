internal import AloftAtomics
public import AloftEngine
import AloftSystem
internal import AloftUV
import Synchronization

/// An application's event loops, with the connections, mailboxes and other objects on them.
///
/// ```swift
/// let runtime = try Runtime(.init(eventLoops: 2))
/// let listener = try await runtime.listen(on: .init("127.0.0.1", 7777), handler: Echo())
/// …
/// await runtime.shutdown(within: .seconds(5))
/// ```
/// All methods may be called from any thread or task. A runtime that is released without a shutdown
/// ends at once, and the releasing thread waits for the loops' threads. So keep a reference for as
/// long as it should serve: a line on standard error names the listeners that its release closes.
public final class Runtime: Sendable {
  let group: LoopGroup
  let listeners: Listeners
  private let isShutDown = Atomic<Bool>(false)
  private let shutdownStart: Latch = .init()
  /// Counts the listeners so far, which gives each a tag for its connections.
  private let listenerCount: Atomic<Int> = .init(0)
  var uncaught: UncaughtErrors { group.uncaught }
  package let service: ServiceState = .init()

  /// Starts the loops' threads.
  /// - Throws: `invalidOption`; `descriptorLimit` when the process's descriptor limit is too low
  ///   for the `connectionsMax` that was set; `loopLimit`; `system`, for example when a container
  ///   forbids `privateDescriptors`.
  public init(_ options: Options = .init()) throws(AloftError) {
    let groupOptions = try options.groupOptions()
    group = try LoopGroup(groupOptions)
    listeners = Listeners(group.loops, group.options)
    uncaught.setHook(options.onUncaughtError)
  }

  deinit {
    guard !isShutDown.load(ordering: .acquiring) else { return }
    if case let addresses = listeners.addresses, !addresses.isEmpty {
      ErrorOutput.writeLine(
        "a Runtime was released without a shutdown, which closes its listeners on "
          + addresses.map { "\($0)" }.joined(separator: ", ")
          + ": keep a reference to it for as long as it should serve, then call shutdown(within:)")
    }
    // A loop's thread can't wait for its own end.
    guard let loop = AloftEngine.EventLoop.ofThread,
      group.loops.contains(where: { $0 === loop || $0.tie.loop === loop })
    else { return group.stopAndJoin() }
    group.requestStop()
    Task.detached { [group] in group.stopAndJoin() }
  }

  /// Makes a runtime, passes it to `body`, and shuts it down when `body` returns or throws. `body`
  /// runs in the caller's isolation: on the main actor if called from there.
  public nonisolated(nonsending) static func with<Value>(
    _ options: Options = .init(), drain: Duration = .seconds(5),
    _ body: nonisolated(nonsending) (Runtime) async throws -> Value
  ) async throws -> Value {
    let runtime = try Runtime(options)
    do {
      let value = try await body(runtime)
      await runtime.shutdown(within: drain)
      return value
    } catch {
      await runtime.shutdown(within: drain)
      throw error
    }
  }

  /// The event loops, each on a thread of its own.
  public var eventLoops: [EventLoop] { group.loops.map { EventLoop($0) } }

  /// The loop of the thread for its nodes. Must be called on one of its own loops.
  package func nodeLoop() throws -> AloftEngine.EventLoop { try group.nodeThread.loop() }

  /// Returns the loops in turn.
  public func nextEventLoop() -> EventLoop { EventLoop(group.nextLoop()) }

  /// Calls `body` on a loop; see `EventLoop.execute`.
  public func execute(on loop: EventLoop, _ body: sending @escaping () -> Void) throws(AloftError) {
    try loop.execute(body)
  }

  /// Counters of all loops since the start. Exact, but loops go on while they are added up.
  public var statistics: Statistics { Statistics(of: group.loops) }

  // MARK: Listening

  /// Listens on every loop, and reports connections and their events to `handler`.
  ///
  /// For TCP each loop has its own listener, and the system distributes connections among them. A
  /// Unix-domain socket has one listener, whose loop distributes connections in turn, or keeps them
  /// if `privateDescriptors` is set.
  ///
  /// - Parameter backlog: connections that may wait to be accepted; the system has its own bound.
  /// - Throws: `system` (`EADDRINUSE`, `EACCES`, `EAGAIN` when no name server responds …),
  ///   `invalidAddress`, `listenerLimit`, `invalidOption`, `closed`.
  public func listen(
    on address: SocketAddress, options: ConnectionOptions = .init(), backlog: Int = 4_096,
    handler: some ConnectionHandler
  ) async throws -> Listener {
    try await listen(
      on: address, backlog: backlog, HandlerAdapter(handler, settings: options.validated()),
      options.security)
  }

  /// Listens on a socket that listens already: one that a service manager has opened and passed to
  /// this process. One loop accepts connections and distributes them in turn.
  ///
  /// - Parameter descriptor: belongs to the runtime from now on, unless this throws. The file of a
  ///   Unix-domain socket stays when the listener is closed, for the next process that inherits it.
  ///   Unlike the runtime's other sockets, it also stays open in a forked child.
  /// - Throws: `system` (`EINVAL` for a socket that doesn't listen, `EBADF` …), `listenerLimit`,
  ///   `invalidOption`, `closed`.
  public func listen(
    inherited descriptor: Int32, options: ConnectionOptions = .init(),
    handler: some ConnectionHandler
  ) async throws -> Listener {
    try await listen(
      on: .unix(path: "descriptor \(descriptor)"), inherited: descriptor,
      HandlerAdapter(handler, settings: options.validated()), options.security)
  }

  func listen(
    on address: SocketAddress, inherited descriptor: Int32? = nil, backlog: Int = 0,
    _ handler: AloftEngine.ConnectionHandler, _ security: ConnectionSecurity?
  ) async throws -> Listener {
    guard !isShutDown.load(ordering: .acquiring) else { throw AloftError.runtimeClosed }
    try handler.secure(by: security, at: .server)
    let number: Int = listenerCount.add(1, ordering: .relaxed).oldValue
    handler.listenerTag = UInt16(number % Int(UInt16.max) + 1)
    let outcome = await Promise.value(ended: .failure(AloftError.runtimeClosed)) { promise in
      listeners.listen(
        on: address, inherited: descriptor, backlog: Int32(clamping: backlog), handler, promise)
    }
    let (handle, bound) = try outcome.get()
    return Listener(runtime: self, handle: handle, tag: handler.listenerTag, address: bound)
  }

  // MARK: Connecting

  /// Connects, on the given loop or the next in turn, and reports the connection's events to
  /// `handler`. Returns once the connection is open; `opened` has been called by then. Within the
  /// `open` of a ``Pool``, the default loop is that of the waiting borrower.
  ///
  /// - Parameters:
  ///   - address: may have a host's name, which is resolved each time. Its addresses are tried by
  ///     turns of IPv6 and IPv4, a quarter of a second apart or as soon as one fails (RFC 8305).
  ///   - local: the address to connect from; nil for one that the system chooses.
  /// - Throws: `system` (`ECONNREFUSED` …), `invalidAddress` for a name without an address,
  ///   `closed`, `invalidOption`; a `CancellationError` when
  ///   the task is cancelled while it connects.
  public func connect(
    to address: SocketAddress, from local: SocketAddress? = nil,
    options: ConnectionOptions = .init(), on loop: EventLoop? = nil,
    handler: some ConnectionHandler
  ) async throws -> Connection {
    let adapter = HandlerAdapter(handler, settings: try options.validated())
    let loop: EventLoop = ConnectionPlacement.loop(loop, of: self)
    return try await connect(to: address, from: local, on: loop, then: adapter, options.security)
  }

  package func connect(
    to address: SocketAddress, from local: SocketAddress?, on loop: EventLoop?,
    then handler: AloftEngine.ConnectionHandler, _ security: ConnectionSecurity?,
    hosts: HostNames = .shared
  ) async throws -> Connection {
    try handler.secure(by: security, at: .client)
    let core = (loop ?? nextEventLoop()).core
    let waiting = ConnectingHandler(to: address, from: local, then: handler, hosts: hosts)
    let id = try await withTaskCancellationHandler {
      try await Reply<ConnectionID>.value(ended: .failure(AloftError.runtimeClosed)) { reply in
        core.executeUnrefused { waiting.begin(on: core, reply) }
      }.get()
    } onCancel: {
      core.executeUnrefused { waiting.cancel(on: core) }
    }
    return Connection(id)
  }

  // MARK: The end

  /// Shuts the runtime down in phases, and returns as soon as nothing is left.
  ///
  /// 1. Listeners close, and ``isShuttingDown`` is true. Accepted connections aren't read until the
  ///    runtime is quiet: it has no job, unbound lease, hold or message left.
  /// 2. They are told `draining`, at half of `limit` at the latest, and finish. Those with the
  ///    default `draining` stay open until then, and are reset and counted. Pools, workers and
  ///    sessions still serve them.
  /// 3. The runtime gets quiet again, and supervisors stop their workers.
  /// 4. The runtime's node stops. On a shared store it hands its slots over and leaves first.
  /// 5. Pools close, opened connections are told `draining`, and the loops end when the peers have
  ///    all output.
  ///
  /// At `limit`, connections that haven't finished are closed and their tasks are cancelled. The
  /// remaining phases then get a moment each to clean up; see `docs/guides/SHUTDOWN.md`.
  /// ``shutdownReport`` says what was cut off. A line on standard error says so too, and names the
  /// waits that the program could have avoided.
  ///
  /// Further calls wait for the same end, which comes at the earliest of their limits. Must not be
  /// awaited on a loop's executor.
  public func shutdown(within limit: Duration) async {
    guard !isShutDown.exchange(true, ordering: .acquiringAndReleasing) else {
      return await awaitEnd(within: limit)
    }
    shutdownStart.open()
    RuntimeShutdown.begin(group.loops, within: UInt64(max(0, limit.milliseconds)))
    await loopsEnd()
    group.stopAndJoin()
    service.forgetPostponedNode()
  }

  /// Whether `shutdown` has been called. A readiness check should fail from then on.
  public var isShuttingDown: Bool { isShutDown.load(ordering: .acquiring) }

  /// Suspends until ``isShuttingDown`` is true, and returns at once if it is already. Any number of
  /// tasks may wait, for example to end a long poll or a feed that would delay the shutdown.
  ///
  /// ```swift
  /// let farewell = Task {
  ///   try await runtime.waitUntilShuttingDown()
  ///   await connection.close()
  /// }
  /// defer { farewell.cancel() }
  /// ```
  /// The shutdown doesn't wait for a task merely because it has waited here. For work that must
  /// follow, take a ``hold()`` before the call.
  /// - Throws: `CancellationError` if the task is cancelled before the shutdown begins.
  public func waitUntilShuttingDown() async throws { try await shutdownStart.wait() }

  /// What the shutdown has cut off; nil until the runtime has ended.
  public var shutdownReport: ShutdownReport? {
    group.hasEnded ? ShutdownReport(of: group.loops) : nil
  }

  /// Any thread: where the shutdown's line goes instead of standard error.
  package func logShutdown(_ log: @escaping @Sendable (String) -> Void) {
    group.shutdownLog.value = { log($0.description) }
  }

  /// Any thread: a `shutdown` that is under way, or follows, closes at once what is left.
  package func hurryShutdown() { group.requestStop() }

  /// Any thread: calls `action` when all loops have ended, or at once if they have.
  package func whenLoopsEnd(_ action: @escaping @Sendable () -> Void) { group.whenEnded(action) }

  package func loopsEnd() async {
    await Promise.value(ended: ()) { ended in group.whenEnded { ended.complete(()) } }
  }

  /// Of a shutdown that is under way.
  private func awaitEnd(within limit: Duration) async {
    let hurry = Task.detached { [group] in
      do { try await Alarms.sleep(for: limit) } catch { return }
      group.requestStop()
    }
    await loopsEnd()
    hurry.cancel()
  }
}
