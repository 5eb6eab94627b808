import AloftAtomics
import Synchronization

/// Closures from any thread. They run in the order that `Transport` guarantees.
extension EventLoop {
  /// Runs `body` on the loop. Any thread may call this, and it never blocks.
  ///
  /// With `followsMessages`, the mailboxes first handle the messages that arrived earlier, as far
  /// as the iteration's time allows.
  /// - Throws: `inboxFull` with the capacity, or `closed` when the loop has ended.
  package func execute(
    followsMessages: Bool = false, _ body: sending @escaping () -> Void
  ) throws(AloftError) {
    guard !stopRequested.load(ordering: .acquiring) || isCurrent else {
      throw AloftError(.closed, "the event loop has ended")
    }
    let item: UInt = JobBox.makeItem(followsMessages: followsMessages, body)
    if transport.send(item) { return }
    _ = JobBox.take(item)
    let text: String =
      "the event loop's inbox is full: it has room for \(options.inboxCapacity) jobs of other "
      + "threads and \(options.laneCapacity) of each other loop: wait for room"
    throw limits.rejection(by: "waiting jobs", AloftError(.inboxFull, text))
  }

  /// Like `execute`, but without a limit, for callers that each have at most one such job pending.
  /// If the loop has ended, the job is released without running.
  package func executeUnrefused(_ body: sending @escaping () -> Void) {
    transport.sendUnbounded(JobBox.makeItem(body))
  }

  /// Like `executeUnrefused`, but `body` also runs if the loop has ended: see `LateWork`.
  package func executeSurely(_ body: sending @escaping () -> Void) {
    transport.sendUnbounded(JobBox.makeItem(body) | ItemTag.sureJob)
  }
}

/// Actors with this executor, and tasks that prefer it, run within the loop's iterations.
extension EventLoop: SerialExecutor, TaskExecutor {
  /// Enqueues a job of an actor.
  @usableFromInline package func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    if !actorJobs.takeBack(job) { enqueue(job, ItemTag.executor) }
  }

  /// Enqueues a job of a task that prefers the loop. If it ran as an actor's job, Swift would treat
  /// each call of a nonisolated function as a hop, and enqueue the task again.
  @_implements(TaskExecutor,enqueue(_:))
  @usableFromInline package func enqueuePreferring(_ job: consuming ExecutorJob) {
    enqueue(UnownedJob(job), ItemTag.task)
  }

  private func enqueue(_ job: UnownedJob, _ tag: UInt) {
    let item: UInt = unsafe unsafeBitCast(job, to: UInt.self) | tag
    // The job may hold the last reference to this loop. After the loop's end it may run, and drop
    // that reference, before this call has returned.
    let reference: Unmanaged<EventLoop>? = isCurrent ? nil : unsafe .passRetained(self)
    if unsafe reference == nil { taskCauses.note(item, causedBy: activity.call) }
    transport.sendUnbounded(item)
    unsafe reference?.release()
  }

  package var unownedExecutor: UnownedSerialExecutor { unsafe asUnownedSerialExecutor() }

  @usableFromInline package func asUnownedSerialExecutor() -> UnownedSerialExecutor {
    unsafe UnownedSerialExecutor(ordinary: self)
  }

  @usableFromInline package func checkIsolated() { if !isIsolated { preconditionOnLoop() } }

  @usableFromInline package func isIsolatingCurrentContext() -> Bool? { isIsolated }

  /// Whether no other code of this loop runs at the same time as the caller.
  var isIsolated: Bool { isCurrent || lateWork.isServedByCurrentThread }
}

/// Waiting for loops. The thread of a loop must never block for another loop.
extension EventLoop {
  /// Throws if the calling thread is a loop's. `advice` says what to do instead.
  package static func checkMayBlock(_ advice: StaticString = "") throws(AloftError) {
    guard ofThread != nil else { return }
    throw AloftError(
      .wrongThread, "the calling thread is an event loop, which must not block\(advice)")
  }

  /// Runs `body` on this loop: at once on its own thread, while a thread without a loop waits.
  package func done<Value: Sendable>(
    _ body: @escaping @Sendable (EventLoop) throws -> Value
  ) throws -> Value {
    if EventLoop.current === self {
      guard isRunning else { throw AloftError.runtimeClosed }
      return try body(self)
    }
    try Self.checkMayBlock(": have this done on the other one")
    return try ask { [unowned self] in try body(self) }
  }

  /// Runs `body` on this loop and waits for it. The caller must not be on a loop.
  package func ask<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) throws -> Value
  {
    // A callback that runs after the end would otherwise wait for its own thread.
    if hasEnded { throw AloftError.runtimeClosed }
    return try Reply.wait(ended: .failure(AloftError.runtimeClosed)) { answer in
      executeUnrefused { answer.complete(Result(catching: body)) }
    }.get()
  }

  /// Calls `body` on each loop, and `done` when each has completed its promise or has ended. Any
  /// thread may call this. On the caller's own loop, `body` runs at once.
  package static func onEach(
    _ loops: [EventLoop], _ body: @escaping @Sendable (EventLoop, Promise<Void>) -> Void,
    then done: @escaping () -> Void
  ) {
    // This promise is released together with the last loop's.
    let all = Promise<Void>(ended: ()) { done() }
    for loop in loops {
      let one = Promise<Void>(ended: ()) { withExtendedLifetime(all) {} }
      if loop.isCurrent, loop.isRunning {
        body(loop, one)
      } else {
        loop.executeUnrefused { body(loop, one) }
      }
    }
  }
}
