public import AloftAtomics
internal import AloftEngine
internal import AloftSystem
import Synchronization

/// Work that an event loop has handed to one of its threads for blocking calls.
///
/// Each loop has up to ``Runtime/Options/blockingThreadsMax`` of these. Work that runs can't be
/// interrupted. With `startingWithin`, its caller waits for it. With `within`, the time limit or a
/// cancellation *abandons* it: it keeps its thread, and its result is dropped. A shutdown waits for
/// both, and counts what outlasts it among the tasks that it has cut off.
///
/// A ``Pool`` of the same runtime closes no resource under work that began during its lease, and
/// lends none again if such work is abandoned. For all else that it uses, prefer `startingWithin`.
public final class BlockingWork {
  private let loop: EventLoop
  /// Nil for work that can't be abandoned.
  private let job: PendingJob?
  fileprivate var id: BlockingJobs.ID = 0
  fileprivate var timer: LoopTimer?
  /// Nil once the completion has been called, and for work that can't be abandoned.
  fileprivate var fail: ((any Error) -> Void)?

  fileprivate init(_ job: PendingJob?, on loop: EventLoop) {
    self.job = job
    self.loop = loop
  }

  /// Has the completion called with a `CancellationError`, unless it has been called. Work that
  /// waits for a thread never runs. With `startingWithin`, this has no effect once the work has
  /// begun, and the completion is never called from within it. Must be called on the loop's thread.
  public func cancel() {
    if loop.core.hasEnded { return }
    if !loop.isCurrent { LoopCheck.trap("BlockingWork.cancel") }
    if fail == nil {
      loop.core.blockingJobs.cancel(id)
    } else {
      loop.core.blockingJobs.abandon(id)
      abandon(with: CancellationError())
    }
  }

  /// Returns what tells a failure, the first time.
  fileprivate func end() -> ((any Error) -> Void)? {
    defer { timer?.cancel() }
    return fail.take()
  }

  fileprivate func abandon(with error: any Error) {
    guard let fail: (any Error) -> Void = end() else { return }
    job?.abandon()
    fail(error)
  }

  fileprivate func timeOut(after limit: Duration) {
    loop.core.blockingJobs.abandon(id)
    abandon(with: Self.lateness(after: limit, hasBegun: job?.abandon() == true))
  }

  fileprivate static func lateness(after limit: Duration, hasBegun: Bool) -> AloftError {
    let state: String = hasBegun ? "is still running" : "got no thread, and won't run"
    return AloftError(.timedOut, "after \(limit), the blocking work \(state)")
  }
}

// Work whose caller waits for it once it has begun.
extension EventLoop {
  /// Runs `work` on a thread that may block, and suspends until it returns. May be called on any
  /// thread.
  ///
  /// ```swift
  /// let rows = try await pool.withLease { database in
  ///   try await loop.runBlocking(startingWithin: .seconds(5)) { try database.rows(of: query) }
  /// }
  /// ```
  /// `limit` and a cancellation end only the wait for a thread, so `work` never runs once this call
  /// has ended. Give its own calls time limits.
  /// - Throws: the error of `work`; instead of running it `timedOut`, `CancellationError`, and the
  ///   errors of ``runBlocking(startingWithin:_:completion:)``.
  public func runBlocking<Value: Sendable>(
    startingWithin limit: Duration, _ work: @escaping @Sendable () throws -> Value
  ) async throws -> Value {
    let wait = ThreadWait()
    return try await withTaskCancellationHandler {
      try await Reply<Value>.value(ended: .failure(AloftError.runtimeClosed)) { reply in
        let begin: @Sendable () -> Void = {
          do {
            if wait.isCancelled.load(ordering: .acquiring) { throw CancellationError() }
            wait.work = try runBlocking(startingWithin: limit, work) { reply.complete($0) }
          } catch {
            reply.complete(.failure(error))
          }
        }
        if isCurrent { begin() } else { core.executeUnrefused(begin) }
      }.get()
    } onCancel: {
      // Either the beginning is still to come and sees the flag, or the job below comes after it.
      wait.isCancelled.store(true, ordering: .releasing)
      core.executeUnrefused { wait.work?.cancel() }
    }
  }

  /// Runs `work` on a thread that may block, and calls `completion` once, never while `work` runs.
  /// Must be called on the loop's thread.
  /// - Parameter limit: how long it may wait for a thread.
  /// - Parameter completion: gets the result of `work` on the loop, or on any thread if the loop
  ///   has ended. If `work` never runs, it gets `timedOut`, `CancellationError` or `closed`.
  /// - Throws: `inboxFull` when ``Runtime/Options/blockingQueueMax`` jobs wait, `timerLimit`,
  ///   `closed`. `completion` isn't called then.
  @discardableResult
  public func runBlocking<Value: Sendable>(
    startingWithin limit: Duration, _ work: @escaping @Sendable () throws -> Value,
    completion: @escaping (Result<Value, any Error>) -> Void
  ) throws(AloftError) -> BlockingWork {
    try checkMayRunBlocking()
    let handle = BlockingWork(nil, on: self)
    handle.id = try submit(nil, startingWithin: limit, work, completion: completion)
    return handle
  }

  private func checkMayRunBlocking() throws(AloftError) {
    if core.hasEnded { throw .runtimeClosed }
    if !isCurrent { LoopCheck.trap("EventLoop.runBlocking") }
  }

  private func submit<Value: Sendable>(
    _ job: PendingJob?, startingWithin limit: Duration?,
    _ work: @escaping @Sendable () throws -> Value,
    completion: @escaping (Result<Value, any Error>) -> Void
  ) throws(AloftError) -> BlockingJobs.ID {
    let result = Locked<Result<Value, any Error>>(.failure(AloftError.runtimeClosed))
    let milliseconds: UInt64? = limit?.limitMilliseconds
    return try core.blockingJobs.submit(startingWithinMilliseconds: milliseconds, as: job) {
      result.value = Result(catching: work)
    } completion: { outcome in
      switch outcome {
      case .done, .closed: completion(result.value)
      case .cancelled: completion(.failure(CancellationError()))
      case .timedOut:
        completion(.failure(BlockingWork.lateness(after: limit ?? .zero, hasBegun: false)))
      }
    }
  }
}

/// What a task that waits for a thread shares with its cancellation.
private final class ThreadWait: @unchecked Sendable {
  // @unchecked: `work` is read and written on the loop only.
  let isCancelled: Atomic<Bool> = .init(false)
  var work: BlockingWork?
}

// Work that its caller may abandon.
extension EventLoop {
  /// Runs `work` on a thread that may block, and calls `completion` once, on the loop. Must be
  /// called on the loop's thread.
  /// - Parameter completion: gets the result of `work`, `timedOut` after `limit`, or `closed` if
  ///   the loop ends first. After an error `work` may still be running.
  /// - Throws: `inboxFull` when ``Runtime/Options/blockingQueueMax`` jobs wait, `timerLimit`,
  ///   `closed`. `completion` isn't called then.
  @discardableResult
  public func runBlocking<Value: Sendable>(
    within limit: Duration = .seconds(30), _ work: @escaping @Sendable () throws -> Value,
    completion: @escaping (Result<Value, any Error>) -> Void
  ) throws(AloftError) -> BlockingWork {
    try checkMayRunBlocking()
    return try start(PendingJob(on: core), within: limit, work, completion: completion)
  }

  /// Runs `work` on a thread that may block, and suspends until it returns. May be called on any
  /// thread. `limit` and a cancellation end the wait at once, and leave `work` running if it has
  /// begun; ``runBlocking(startingWithin:_:)`` doesn't. See ``BlockingWork``.
  /// - Throws: the error of `work`, `timedOut` after `limit`, `CancellationError`, and the errors
  ///   of ``runBlocking(within:_:completion:)``.
  public func runBlocking<Value: Sendable>(
    within limit: Duration = .seconds(30), _ work: @escaping @Sendable () throws -> Value
  ) async throws -> Value {
    let job = PendingJob(on: core)
    var handle: BlockingWork?
    defer { if handle == nil { job.end() } }
    return try await reply { reply in
      do {
        try checkMayRunBlocking()
        handle = try start(job, within: limit, work) { reply.complete($0) }
      } catch {
        reply.complete(.failure(error))
      }
    } cancelled: { _ in
      handle?.cancel()
    } interrupted: {
      // At once, because whoever cancels the task may end a lease without waiting for it.
      job.abandon()
    }
  }

  private func start<Value: Sendable>(
    _ job: PendingJob, within limit: Duration, _ work: @escaping @Sendable () throws -> Value,
    completion: @escaping (Result<Value, any Error>) -> Void
  ) throws(AloftError) -> BlockingWork {
    let handle = BlockingWork(job, on: self)
    // The loop's end releases its timers, and so tells those whose work is still running.
    let deadline = Promise<Bool>(ended: false) { isDue in
      if isDue { return handle.timeOut(after: limit) }
      handle.abandon(with: AloftError.runtimeClosed)
    }
    do throws(AloftError) {
      handle.timer = try schedule(after: limit) { deadline.complete(true) }
      handle.id = try submit(job, startingWithin: nil, work) {
        if handle.end() != nil { completion($0) }
      }
    } catch {
      _ = handle.end()
      job.end()
      throw error
    }
    handle.fail = { completion(.failure($0)) }
    return handle
  }
}
