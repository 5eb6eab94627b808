internal import AloftAtomics
public import AloftEngine

/// One of a runtime's event loops.
///
/// As an executor it runs actors and tasks on its own thread, within its turns:
/// ```swift
/// actor Room {
///   let loop: EventLoop
///   nonisolated var unownedExecutor: UnownedSerialExecutor { loop.unownedExecutor }
///   …
/// }
/// await withTaskExecutorPreference(loop.executor) { … }   // or a task
/// ```
/// Code there must not block. Awaiting an actor of the same loop needs no other thread. Tasks that
/// outlive the runtime continue, still one at a time, but on threads that Swift chooses.
public struct EventLoop: Sendable, Hashable {
  let core: AloftEngine.EventLoop

  init(_ core: AloftEngine.EventLoop) { self.core = core }

  /// Its index in `Runtime.eventLoops`.
  public var index: Int { core.position }

  /// The event loop that runs on this thread, or nil, as in an actor without a loop's executor.
  public static var current: EventLoop? { AloftEngine.EventLoop.current.map { EventLoop($0) } }

  /// Whether the caller is on this loop; see ``current``.
  public var isCurrent: Bool { core.isCurrent }

  /// The loop as an actor's executor: return it from the actor's own `unownedExecutor`.
  public var unownedExecutor: UnownedSerialExecutor { unsafe core.unownedExecutor }

  /// The loop as an executor of tasks and actors.
  public var executor: any TaskExecutor & SerialExecutor { core }

  /// Calls `body` on the loop, after everything that the calling thread has sent to it before. May
  /// be called on any thread, and never blocks. If the loop sleeps, waking it takes tens of
  /// microseconds.
  ///
  /// - Throws: `inboxFull` when the loop's inbox is full, `closed` after the runtime has ended. To
  ///   wait for room, use ``execute(within:_:)`` or ``whenRoom(within:_:)``.
  public func execute(_ body: sending @escaping () -> Void) throws(AloftError) {
    try core.execute(followsMessages: true, body)
  }

  /// Runs `body` on the loop and returns its result. May be called on any thread; suspends, never
  /// blocks.
  public func run<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws
    -> Value
  {
    if isCurrent { return try body() }
    return try await Reply.value(ended: .failure(AloftError.runtimeClosed)) { reply in
      core.executeUnrefused { reply.complete(Result { try body() }) }
    }.get()
  }

  /// Calls `body` on the loop no sooner than `delay` from now, and then every `period`, if there is
  /// one. Timers have a resolution of a millisecond, and wait while the loop is busy. Must be
  /// called on the loop's thread.
  ///
  /// Without a delay the loop doesn't sleep: it looks at its sockets once, and then calls `body`.
  /// So a program that polls by such timers keeps a processor busy.
  /// - Throws: `timerLimit` when `timersMax` timers are running, `closed` when the loop has ended.
  @discardableResult
  public func schedule(
    after delay: Duration, repeating period: Duration? = nil, _ body: @escaping () -> Void
  ) throws(AloftError) -> LoopTimer {
    let every: UInt32 = period == nil ? 0 : try period.milliseconds("a timer's period")
    if core.hasEnded { throw .runtimeClosed }
    if !isCurrent { LoopCheck.trap("EventLoop.schedule") }
    let wait = UInt64(max(0, delay.milliseconds))
    return LoopTimer(
      id: try core.timers.startForProgram(
        afterMilliseconds: wait, period: every, calling: .closure(body)))
  }

  /// A timer of Aloft's own, for which `timersMax` doesn't count; nil when a million of these run.
  package func scheduleOwn(
    afterMilliseconds delay: Int, _ body: @escaping () -> Void
  ) -> LoopTimer? {
    core.timers.start(afterMilliseconds: UInt64(max(0, delay)), body).map { LoopTimer(id: $0) }
  }

  /// Lets the loop's waiting work run before the calling task continues.
  @usableFromInline
  func pass() async {
    await Promise.value(ended: ()) { turn in core.executeUnrefused { turn.complete(()) } }
  }

  /// Suspends a task that runs on an event loop, if that loop's other work has waited long enough.
  /// Leaving an actor is no substitute: from Swift 6.4 on, a task that prefers the actor's executor
  /// stays in its job.
  package static func passIfDue() async {
    guard let loop: EventLoop = current, loop.core.scheduler.isTimeToYield(after: 1_024) else {
      return
    }
    await loop.pass()
  }

  public static func == (a: EventLoop, b: EventLoop) -> Bool { a.core === b.core }

  public func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(core)) }
}

/// A timer of an event loop: a value of eight bytes, which doesn't keep the timer alive. All calls
/// must be made on that loop's thread.
public struct LoopTimer: Hashable, Sendable {
  let id: TimerID

  /// Makes the timer fire `delay` from now. Returns false if it has fired for the last time or was
  /// cancelled.
  @discardableResult
  public func rearm(after delay: Duration) -> Bool {
    unsafe AloftEngine.EventLoop.owner(of: id)?._withUnsafeGuaranteedRef {
      $0.timers.rearm(id, afterMilliseconds: UInt64(max(0, delay.milliseconds)))
    } ?? false
  }

  /// Stops the timer. Returns false if it has fired for the last time or was cancelled before.
  @discardableResult
  public func cancel() -> Bool {
    unsafe AloftEngine.EventLoop.owner(of: id)?._withUnsafeGuaranteedRef { $0.timers.cancel(id) }
      ?? false
  }
}
