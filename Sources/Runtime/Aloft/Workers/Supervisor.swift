internal import AloftAtomics
public import AloftEngine
public import AloftSupervision
internal import AloftUV

/// Starts workers and restarts those that fail.
///
/// ```swift
/// let supervisor = try await runtime.supervise(.init(strategy: .oneForOne)) {
///   try .worker("orders") { Orders() }
///   try .worker("bills", restart: .transient) { Bills() }
///   try .process("render", .init("/usr/libexec/render", spares: 2), handler: Renders())
/// }
/// let orders = await supervisor.worker("orders")
/// orders?.send(bytes)
/// …
/// await supervisor.shutDown()
/// ```
/// The behaviour is that of Erlang/OTP's `supervisor`, with two differences: the restart intensity
/// scales with the number of children, and a child that fails repeatedly waits before each restart.
///
/// A supervisor belongs to one loop; its workers may be on any. It runs, with its children, until
/// it or its runtime is shut down, whether or not this object is kept. All methods may be called
/// from any thread or task; they suspend, never block, and throw `closed` after the end.
/// Complexity: a failure costs O(1), a restart of a group O(its size). Memory: 32 bytes for each
/// child, and some 250 for a worker with its empty mailbox and handler.
public final class Supervisor: Sendable {
  private let core: AloftEngine.Supervisor
  /// Whose loops workers are spread over.
  private let group: LoopGroup
  private let broadcast = Broadcast<SupervisorEvent>(keeping: 1_024)

  init(
    _ options: SupervisorOptions, on loop: EventLoop, of group: LoopGroup
  ) throws(AloftError) {
    core = AloftEngine.Supervisor(on: loop.core, options: try options.validated())
    self.group = group
    core.observer = { [broadcast, onEvent = options.onEvent] event in
      onEvent?(event)
      broadcast.send(event, isLast: event.isEnd)
    }
  }

  /// The event loop to which it belongs.
  public var eventLoop: EventLoop { EventLoop(core.loop) }

  /// Starts it with these children. Returns when all have started; if one fails, those that had
  /// started are stopped first.
  func begin(_ children: [SupervisorChild]) async throws {
    let (core, group) = (core, group)
    do {
      try await ChildLoader.load(children, into: core, group, lasts: false)
    } catch {
      try? await eventLoop.run { core.shutDown() }
      throw error
    }
    // If the task is cancelled, this returns when all that had started is stopped again.
    let ending = try await withTaskCancellationHandler {
      try await Reply.value(ended: .failure(AloftError.runtimeClosed)) { reply in
        core.loop.executeUnrefused { core.begin { reply.complete(.success($0)) } }
      }.get()
    } onCancel: {
      core.loop.executeUnrefused { core.shutDown() }
    }
    if let ending {
      if ending.end == .shutDown, Task.isCancelled { throw CancellationError() }
      throw ending.failure ?? .supervisorClosed
    }
    guard Task.isCancelled else { return }
    // The last child had just started.
    await shutDown()
    throw CancellationError()
  }

  /// Stops all children, the last one first, each within its limit. Returns when nothing runs any
  /// more. Idempotent.
  public func shutDown() async {
    let core = core
    await Promise.value(ended: ()) { done in
      core.loop.executeUnrefused { core.shutDown { done.complete(()) } }
    }
  }
}

/// Children by name.
extension Supervisor {
  /// The worker with that name; nil when there is none.
  public func worker(_ name: String) async throws -> Worker? {
    let core = core
    return try await eventLoop.run {
      (core.child(named: name) as? MailboxWorker).map { Worker(core: $0) }
    }
  }

  /// The process worker with that name; nil when there is none.
  public func process(_ name: String) async throws -> ProcessWorker? {
    let core = core
    return try await eventLoop.run {
      (core.child(named: name) as? AloftEngine.ProcessWorker).map { ProcessWorker(core: $0) }
    }
  }

  /// All workers, in the order in which they were started. O(children).
  public func workers() async throws -> [Worker] {
    try await children { ($0 as? MailboxWorker).map { Worker(core: $0) } }
  }

  /// The workers of the supervisor with that name below this one, in the order in which they were
  /// started; none when there is no such supervisor.
  public func workers(below name: String) async throws -> [Worker] {
    try await children(below: name) { ($0 as? MailboxWorker).map { Worker(core: $0) } }
  }

  /// All process workers, in the order in which they were started. O(children).
  public func processes() async throws -> [ProcessWorker] {
    try await children {
      ($0 as? AloftEngine.ProcessWorker).map { ProcessWorker(core: $0) }
    }
  }

  private func children<Child: Sendable>(
    below name: String? = nil, _ pick: @escaping @Sendable (any SupervisedChild) -> Child?
  ) async throws -> [Child] {
    let core = core
    return try await eventLoop.run {
      let parent = name == nil ? core : core.child(named: name!) as? AloftEngine.Supervisor
      var all: [Child] = []
      parent?.forEachChild { child in pick(child).map { all.append($0) } }
      return all
    }
  }

  /// Adds a child after the others and starts it. Its start may still be under way when this
  /// returns, but its mailbox exists and accepts messages. Children that were added in this way are
  /// gone after this supervisor was itself restarted by one above it.
  /// - Throws: `nameTaken`, `childLimit`, `closed`.
  public func add(_ child: SupervisorChild) async throws {
    _ = try await adding(child)
  }

  /// Adds a worker and returns it.
  public func addWorker(
    _ name: String? = nil, restart: RestartPolicy = .permanent,
    stopWithin: Duration = .seconds(5), on loop: EventLoop? = nil,
    options: WorkerOptions = .init(),
    _ make: @escaping @Sendable () throws -> some WorkerHandler
  ) async throws -> Worker {
    let child = try SupervisorChild.worker(
      name, restart: restart, stopWithin: stopWithin, on: loop, options: options, make)
    return try await adding(worker: child)
  }

  /// Adds a worker whose handler may `await`, and returns it.
  @_disfavoredOverload
  public func addWorker(
    _ name: String? = nil, restart: RestartPolicy = .permanent,
    stopWithin: Duration = .seconds(5), on loop: EventLoop? = nil,
    options: WorkerOptions = .init(),
    _ make: @escaping @Sendable () throws -> some AsyncWorkerHandler
  ) async throws -> Worker {
    let child: SupervisorChild = try .worker(
      name, restart: restart, stopWithin: stopWithin, on: loop, options: options, make)
    return try await adding(worker: child)
  }

  /// Adds a process worker and returns it.
  public func addProcess(
    _ name: String? = nil, _ program: ProcessProgram, restart: RestartPolicy = .permanent,
    stopWithin: Duration = .seconds(5), options: ProcessOptions = .init(),
    handler: some ProcessHandler
  ) async throws -> ProcessWorker {
    let child = try SupervisorChild.process(
      name, program, restart: restart, stopWithin: stopWithin, options: options,
      handler: handler)
    guard let worker = try await adding(child) as? AloftEngine.ProcessWorker else {
      throw AloftError.supervisorClosed
    }
    return ProcessWorker(core: worker)
  }

  private func adding(worker child: SupervisorChild) async throws -> Worker {
    guard let worker = try await adding(child) as? MailboxWorker else {
      throw AloftError.supervisorClosed
    }
    return Worker(core: worker)
  }

  private func adding(_ child: SupervisorChild) async throws -> any SupervisedChild {
    let (core, group) = (core, group)
    let made = try await eventLoop.run { try child.make(core, group) }
    do {
      if let below = made as? AloftEngine.Supervisor {
        try await ChildLoader.load(child.children, into: below, group, lasts: true)
      }
      // Its mailbox is opened before its start, which may be far off.
      if let worker = made as? MailboxWorker {
        try await EventLoop(worker.loop).run { try worker.prepare() }
      }
      try await eventLoop.run {
        try (made as? AloftEngine.ProcessWorker)?.prepare()
        try core.add(made, child.kind)
      }
    } catch {
      core.loop.executeUnrefused { made.remove() }
      throw error
    }
    return made
  }
}

/// Orders to single children. Each returns false if it has no effect: there is no such child, its
/// present state doesn't allow it, or the supervisor is ending.
extension Supervisor {
  /// Stops a child, which remains a child: the messages in its mailbox are handled first, then the
  /// mailbox ends.
  @discardableResult
  public func stop(_ name: String) async throws -> Bool {
    try await order { core in core.find(name).map { core.stopChild($0) } }
  }

  /// Starts a child that is stopped, or waits for its back-off.
  @discardableResult
  public func start(_ name: String) async throws -> Bool {
    try await order { core in core.find(name).map { core.startChild($0) } }
  }

  /// Stops a child and starts it again, which doesn't count as a failure. Its mailbox and the
  /// messages there remain.
  @discardableResult
  public func restart(_ name: String) async throws -> Bool {
    try await order { core in core.find(name).map { core.restartChild($0) } }
  }

  /// Stops a child and removes it. Its name is free once it has stopped.
  @discardableResult
  public func remove(_ name: String) async throws -> Bool {
    try await order { core in core.find(name).map { core.removeChild($0) } }
  }

  /// Stops a worker without a name.
  @discardableResult
  public func stop(_ worker: Worker) async throws -> Bool {
    try await order { core in Self.place(worker.core, core).map { core.stopChild($0) } }
  }

  /// Starts a worker of this supervisor that is stopped, or waits for its back-off.
  @discardableResult
  public func start(_ worker: Worker) async throws -> Bool {
    try await order { core in Self.place(worker.core, core).map { core.startChild($0) } }
  }

  /// Stops a worker of this supervisor and starts it again, which doesn't count as a failure.
  @discardableResult
  public func restart(_ worker: Worker) async throws -> Bool {
    try await order { core in Self.place(worker.core, core).map { core.restartChild($0) } }
  }

  /// Stops a worker of this supervisor and removes it.
  @discardableResult
  public func remove(_ worker: Worker) async throws -> Bool {
    try await order { core in Self.place(worker.core, core).map { core.removeChild($0) } }
  }

  private func order(
    _ body: @escaping @Sendable (AloftEngine.Supervisor) -> Bool?
  ) async throws -> Bool {
    let core = core
    return try await eventLoop.run { body(core) ?? false }
  }

  /// Nil for another supervisor's.
  private static func place(
    _ child: any SupervisedChild, _ core: AloftEngine.Supervisor
  ) -> ChildID? {
    guard let place = child.place, place.supervisor === core else { return nil }
    return place.id
  }
}

/// Events and counters.
extension Supervisor {
  /// The events from now on, until the supervisor ends. The last 1,024 that weren't consumed are
  /// kept.
  public var events: AsyncStream<SupervisorEvent> { broadcast.stream() }

  /// Its counters. Suspends.
  public func statistics() async throws -> SupervisorStatistics {
    let core = core
    return try await eventLoop.run { core.statistics }
  }
}

extension AloftError {
  static let supervisorClosed = AloftError(.closed, "the supervisor has ended")
}

extension Runtime {
  /// Starts a supervisor, and its children one after another in the given order. Returns when all
  /// have started.
  ///
  /// - Parameter loop: the supervisor's event loop; nil for the next in turn.
  /// - Throws: `startFailed` when a child failed to start; `nameTaken`, `childLimit`,
  ///   `invalidOption`, `closed`; `CancellationError` when the task is cancelled meanwhile.
  ///   Children that had started are stopped before.
  public nonisolated(nonsending) func supervise(
    _ options: SupervisorOptions = .init(), on loop: EventLoop? = nil,
    @SupervisorChildren _ children: () throws -> [SupervisorChild] = { [] }
  ) async throws -> Supervisor {
    let listed = try children()
    let supervisor = try Supervisor(options, on: loop ?? nextEventLoop(), of: group)
    try await supervisor.begin(listed)
    return supervisor
  }
}
