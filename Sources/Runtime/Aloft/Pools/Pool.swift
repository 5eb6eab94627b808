public import AloftAtomics
public import AloftEngine
public import AloftPool
internal import AloftUV

/// A pool of resources that are opened and closed: connections, files, C handles.
///
/// ```swift
/// let pool = try Pool(runtime, .init(size: 16, overflow: 4)) {
///   try await Upstream.open()
/// } close: { upstream in
///   await upstream.close()
/// } check: { upstream in
///   await upstream.ping()
/// }
/// let answer = try await pool.withLease { upstream in try await upstream.ask("…") }
/// ```
/// A lease takes an idle resource that is reserved for the calling event loop, which is cheapest,
/// or one that is idle for all, or waits. Waiters are served in order of arrival, and each gets a
/// resource directly; while there are waiters, no later request overtakes them.
///
/// **Loops**: a `Runtime.connect` within `open` that names no loop connects on the waiter's, up to
/// that loop's share of `size`. Borrowers get an idle connection of their own loop first. A loop
/// that borrows others' connections 1,000 times in a second gets another one, within `size`.
///
/// **Failures**: a resource that has been idle for half a second is checked before it is lent. A
/// connection leaves the pool as soon as its peer closes it (``PoolResource``). While the upstream
/// is away, requests wait for it, up to `waitMax`. ``PoolOptions/failuresMax`` makes them fail at
/// once instead.
///
/// **A resource is lent again only if its borrower vouches for it**, by a return from `withLease`
/// or by ``Lease/end()``. Otherwise it is closed, unless the pool's `reset` restores it. Nobody can
/// vouch for it in a cancelled task, or if ``BlockingWork`` that began during the lease has been
/// abandoned.
///
/// **A resource is closed only when nobody can be using it.** `close` waits until its borrower or
/// its check has let go, even if the pool has taken it back, and until the runtime's blocking work
/// that began meanwhile has ended. The pool may open a replacement before that. Only a resource
/// that is itself an ``AsyncConnection`` or a ``Connection`` is closed at once.
///
/// **Threads**: all methods may be called from any thread or task, `local` on an event loop.
/// **Ownership**: a resource belongs to its one borrower until the lease ends. A pool that is
/// released closes idle resources, and later those that are returned. Call `drain` before the
/// runtime shuts down if `close` has to communicate with the upstream. **Opening, closing and
/// checking** happen in tasks on the event loop that is the pool's home, one of the runtime's in
/// turn. They may suspend, but must not block, and see no borrower's task-local values.
@safe
public final class Pool<Resource: Sendable>: Sendable {
  @usableFromInline let store: PoolStore<Resource>
  let opener: PoolOpener<Resource>
  private let holders: LeaseHolders?
  /// `store`, for `withLease` to count no reference to it.
  @usableFromInline let unretainedStore: Unmanaged<PoolStore<Resource>>
  /// There are `holders`.
  @usableFromInline let notesHolders: Bool
  /// In nanoseconds; 0 for no limit.
  private let waitMax: UInt64

  /// `check` says whether an idle resource still works. `reset` undoes whatever a borrower may have
  /// left unfinished, such as a transaction, and says whether the resource is as good as new. It is
  /// called after an error in `withLease`, and for a ``Lease`` that ends with its scope. It isn't
  /// after a cancellation, or while an ``AsyncConnection`` has an answer outstanding.
  /// - Throws: `invalidOption`, `poolLimit`.
  public convenience init(
    _ runtime: Runtime, _ options: PoolOptions,
    open: @escaping @Sendable () async throws -> Resource,
    close: @escaping @Sendable (Resource) async -> Void = { _ in },
    check: (@Sendable (Resource) async -> Bool)? = nil,
    reset: (@Sendable (Resource) async -> Bool)? = nil
  ) throws(PoolError) {
    try self.init(
      runtime, options, openUpstream: { _ in try await open() }, close: close, check: check,
      reset: reset)
  }

  /// A pool with these sizes, and defaults for all other options.
  public convenience init(
    _ runtime: Runtime, size: Int, overflow: Int = 0,
    open: @escaping @Sendable () async throws -> Resource,
    close: @escaping @Sendable (Resource) async -> Void = { _ in }
  ) throws(PoolError) {
    try self.init(
      runtime, .init(size: size, overflow: overflow), openUpstream: { _ in try await open() },
      close: close, check: nil)
  }

  /// A pool of several upstreams, each with a circuit breaker of its own. `openUpstream` gets the
  /// index of the upstream, below `options.upstreams`.
  public init(
    _ runtime: Runtime, _ options: PoolOptions,
    openUpstream: @escaping @Sendable (Int) async throws -> Resource,
    close: @escaping @Sendable (Resource) async -> Void,
    check: (@Sendable (Resource) async -> Bool)?,
    reset: (@Sendable (Resource) async -> Bool)? = nil
  ) throws(PoolError) {
    opener = PoolOpener(.init(open: openUpstream, close: close, check: check, reset: reset))
    store = try PoolStore(on: runtime.group.nextLoop(), options, handler: opener)
    waitMax = try PoolOptions.nanoseconds(options.waitMax, "waitMax")
    holders = LeaseHolders(store, size: options.size + options.overflow)
    unsafe unretainedStore = .passUnretained(store)
    notesHolders = holders != nil
    opener.attach(store)
    store.home.start()
  }

  deinit { store.home.drain(limit: 0) {} }

  // MARK: Leases

  /// Lends a resource to `body`, waiting for one if needed, until `body` returns. If `body` throws,
  /// the resource is closed, or reset if the pool has a `reset`.
  ///
  /// A `body` that returns vouches for the resource, so one that gives up on an answer or within a
  /// transaction should throw. The resource is closed in any case if the task was cancelled, if
  /// `body` throws `CancellationError`, and if a read or a write of its ``AsyncConnection`` was
  /// cancelled.
  ///
  /// - Parameter waitMax: how long to wait at most; nil for the default in the pool's options.
  /// - Throws: `PoolError` `timedOut`, `queueFull`, `upstreamDown`, `closed`; `nestedLease` when
  ///   the calling task itself holds all resources by calls of this method (detected in pools of up
  ///   to 8 resources; in larger ones the task waits until `timedOut`); `CancellationError` when
  ///   the task is cancelled while it waits; errors of `body`.
  @inlinable @inline(__always)
  public nonisolated(nonsending) func withLease<Value>(
    waitMax: Duration? = nil,
    _ body: nonisolated(nonsending) (Resource) async throws -> Value
  ) async throws -> Value {
    let store: Unmanaged<PoolStore<Resource>> = unsafe unretainedStore
    defer { extendLifetime(self) }
    let position: Int = unsafe store._withUnsafeGuaranteedRef { $0.position() }
    let taken: UInt64 = unsafe store._withUnsafeGuaranteedRef { $0.tryTake(position) }
    let (lease, resource) =
      _fastPath(taken != 0)
      ? unsafe (taken, store._withUnsafeGuaranteedRef { $0.resource(of: taken) })
      : try await wait(waitMax)
    if _slowPath(notesHolders) { noteHolder(of: lease) }
    do {
      let value = try await body(resource)
      unsafe end(vouched: lease, from: position, store, isNoted: notesHolders)
      return value
    } catch {
      end(held: lease, error: error)
      throw error
    }
  }

  /// The same for a `body` that doesn't suspend, which Swift chooses by itself. On an event loop
  /// that keeps an idle resource, it takes no lock and no locked instruction.
  @inlinable @inline(__always)
  public nonisolated(nonsending) func withLease<Value>(
    waitMax: Duration? = nil, _ body: (Resource) throws -> Value
  ) async throws -> Value {
    let store: Unmanaged<PoolStore<Resource>> = unsafe unretainedStore
    defer { extendLifetime(self) }
    let position: Int = unsafe store._withUnsafeGuaranteedRef { $0.position() }
    if position >= 0 {
      // Such a body stays on its thread, so the return needs to look nothing up.
      let slice: LeaseSliceCore<HardwareMemory> = unsafe store._withUnsafeGuaranteedRef {
        $0.core.slice(of: position)
      }
      if let own: LeaseSliceCore<HardwareMemory>.Own = slice.take() {
        let value: Value = try lend(own.handle.rawValue, to: body)
        if _slowPath(CurrentTask.isCancelled || !slice.keep(own)) {
          end(held: tagged(own.handle.rawValue), error: nil)
        }
        return value
      }
    }
    @inline(__always) func take(from pool: PoolStore<Resource>) -> UInt64 {
      pool.takeUnkept(position, mayOpen: true)
    }
    let lease: UInt64 = unsafe store._withUnsafeGuaranteedRef(take)
    guard _fastPath(lease != 0) else { return try await withAwaitedLease(waitMax, body) }
    let value: Value = try lend(lease, to: body)
    if _fastPath(position < 0 && !CurrentTask.isCancelled) {
      _ = unsafe store._withUnsafeGuaranteedRef { $0.giveBackShared(lease | $0.tag) }
    } else {
      // Such a body can't wait for another lease, so it isn't noted as a holder.
      unsafe end(vouched: tagged(lease), from: position, store, isNoted: false)
    }
    return value
  }

  /// Ends the lease, which lacks the pool's number, only if `body` throws.
  @inlinable @inline(__always)
  func lend<Value>(_ lease: UInt64, to body: (Resource) throws -> Value) throws -> Value {
    do {
      return try body(unsafe unretainedStore._withUnsafeGuaranteedRef { $0.resource(of: lease) })
    } catch {
      end(held: tagged(lease), error: error)
      throw error
    }
  }

  @inlinable @inline(__always)
  func tagged(_ lease: UInt64) -> UInt64 {
    unsafe unretainedStore._withUnsafeGuaranteedRef { lease | $0.tag }
  }

  @inlinable @inline(never)
  nonisolated(nonsending) func withAwaitedLease<Value>(
    _ waitMax: Duration?, _ body: (Resource) throws -> Value
  ) async throws -> Value {
    try await withLease(waitMax: waitMax) { resource async throws in try body(resource) }
  }

  /// - Parameter position: of the thread on which it began.
  @inlinable @inline(__always)
  func end(
    vouched lease: UInt64, from position: Int, _ store: Unmanaged<PoolStore<Resource>>,
    isNoted: Bool
  ) {
    if _slowPath(isNoted || CurrentTask.isCancelled) { return end(held: lease, error: nil) }
    // A closure would be inlined only into small callers.
    @inline(__always) func giveBack(to pool: PoolStore<Resource>) -> Bool {
      position < 0 ? pool.giveBackShared(lease) : pool.keep(lease) || pool.giveBack(lease)
    }
    _ = unsafe store._withUnsafeGuaranteedRef(giveBack)
  }

  @usableFromInline
  func noteHolder(of lease: UInt64) { holders?.note(lease, by: CurrentTask.address) }

  /// A lease that was taken back in the meantime is over all the same.
  @usableFromInline
  func end(held lease: UInt64, error: (any Error)?) {
    holders?.forget(lease)
    if CurrentTask.isCancelled {
      _ = store.giveBack(lease, .broken)
    } else if let error {
      _ = store.giveBack(lease, error is CancellationError ? .broken : .doubtful)
    } else {
      _ = store.giveBack(lease)
    }
  }

  /// Takes a lease, waiting for one if needed. End it by `end`, or its resource isn't lent
  /// again. Use this where `withLease` doesn't fit. Throws as `withLease` does.
  @inlinable
  public nonisolated(nonsending) func lease(waitMax: Duration? = nil) async throws
    -> Lease<Resource>
  {
    let position = store.position()
    let taken = store.tryTake(position)
    if taken != 0 { return Lease(store, taken, isLoops: position >= 0) }
    let (lease, resource) = try await wait(waitMax)
    return Lease(store, lease, isLoops: position >= 0, resource)
  }

  /// Takes a lease of an idle resource; nil if none is idle or others wait for one. Never waits,
  /// and opens nothing. Idle resources that other event loops keep for themselves are fetched after
  /// a refusal, for a later call. It can't wait for a check, so a resource that was idle for long
  /// has at best been checked in the background: see ``PoolOptions/checkAfterIdle``.
  @inlinable @inline(__always)
  public func tryLease() -> Lease<Resource>? {
    let position = store.position()
    let lease = store.tryTakeAlone(position)
    return lease == 0 ? nil : Lease(store, lease, isLoops: position >= 0)
  }

  /// The pool's interface for the calling event loop, whose `tryLease` need not determine the loop.
  /// Traps on threads that aren't event loops of the pool's runtime, unless that has ended: the
  /// result then lends nothing.
  public var local: LocalPool<Resource> {
    let position = store.position()
    guard position >= 0 else {
      if let ended: Int = store.home.endedLoop { return LocalPool(store, ended, thread: 0) }
      // Not a precondition, whose text is left out of a release build.
      fatalError(
        "Pool.local used on a thread that is no event loop of the pool's runtime: use "
          + "EventLoop.execute, or call Pool.tryLease")
    }
    return LocalPool(store, position)
  }

  /// Part of its caller: in a task that prefers an executor, each call of an asynchronous function
  /// and each return takes the task's lock.
  @inlinable @inline(__always)
  nonisolated(nonsending) func wait(_ limit: Duration?) async throws -> (UInt64, Resource) {
    let waiter = try makeWaiter(limit, isTask: true)
    let store = unsafe Unmanaged.passUnretained(store)
    defer { CurrentTask.acquireResumption() }
    return try await withTaskCancellationHandler {
      unsafe try await withUnsafeThrowingContinuation { continuation in
        waiter.wait { answer in
          switch answer {
          case .granted(let lease, let isLocked):
            // At once: until the task runs, the lease may have been taken back.
            let resource = unsafe store._withUnsafeGuaranteedRef { $0.resource(of: lease) }
            if isLocked { unsafe store._withUnsafeGuaranteedRef { $0.unlockLogic() } }
            unsafe continuation.resume(returning: (lease, resource))
          case .refused(let error): unsafe continuation.resume(throwing: error)
          case .cancelled: unsafe continuation.resume(throwing: CancellationError())
          }
        }
      }
    } onCancel: {
      waiter.cancel()
    }
  }

  /// - Throws: `invalidOption` for the limit; `nestedLease` for a task that would wait for itself.
  @usableFromInline
  func makeWaiter(_ limit: Duration?, isTask: Bool) throws(PoolError) -> LeaseWaiter {
    let timeout = limit == nil ? waitMax : try PoolOptions.nanoseconds(limit, "waitMax")
    let holder = isTask ? holders.map { (holders: $0, task: CurrentTask.address) } : nil
    if let (holders, task) = holder, holders.areAll(task) {
      throw PoolError.nested(holders.count(of: task))
    }
    return LeaseWaiter(
      store.home, lastError: opener.lastError, timeout: timeout, isTask: isTask, holder: holder)
  }

  // MARK: Control

  /// What snapshots, metrics and reports of stalls call the pool; a number unless it is set.
  public var name: String {
    get { store.home.name }
    set { store.home.name = newValue }
  }

  /// No other pool of the process has it at the same time.
  package var number: Int { store.home.number }

  /// The pool's counters, as of one moment of its home loop. Suspends until that loop has answered.
  /// - Throws: `closed` after the runtime has ended.
  public var statistics: PoolStatistics {
    get async throws {
      let statistics: PoolStatistics? = await Promise.value(ended: nil) { promise in
        store.home.statistics { promise.complete($0) }
      }
      guard let statistics else { throw AloftError.runtimeClosed }
      return statistics
    }
  }

  /// Takes the resources for which `isDead` is true out of the pool. Idle ones are closed now, and
  /// lent ones when their leases end. None of them is lent again after this call has returned.
  ///
  /// `isDead` is called on the pool's home loop for each open resource, also for those that are
  /// lent, and must not block. A resource that knows of its own end can be a ``PoolResource``.
  public func evict(where isDead: @escaping @Sendable (Resource) -> Bool) {
    store.evict(where: isDead)
  }

  /// Changes the sizes of a pool in use. Surplus resources are closed when they are idle or
  /// returned.
  /// - Throws: `invalidOption` beyond `PoolOptions.sizeLimit`.
  public func resize(size: Int, sizeMin: Int = 0, overflow: Int = 0) throws(PoolError) {
    try store.home.resize(size: size, sizeMin: sizeMin, overflow: overflow)
    holders?.resize(size + overflow)
  }

  /// Refuses waiting and new requests, closes idle resources and those that are returned, and
  /// returns when nothing is open. After `limit` lent resources are taken back from their
  /// borrowers: at once for zero or less, never for nil or more than 136 years. It doesn't wait for
  /// those borrowers to let go. With a limit it also returns when the runtime ends.
  public func drain(within limit: Duration? = nil) async {
    let isNow = limit.map { $0 <= .zero } ?? false
    let nanoseconds = isNow ? 1 : (try? PoolOptions.nanoseconds(limit, "limit")) ?? 0
    await Promise.value(ended: ()) { promise in
      // The limit needs the loop's timers.
      store.home.drain(limit: nanoseconds, endsWithLoop: nanoseconds > 0) { promise.complete(()) }
    }
  }
}
