public import AloftAtomics
internal import AloftEngine
internal import AloftSystem

/// Work that an event loop has handed to one of its threads for blocking calls.
///
/// Each loop has up to ``Runtime/Options/blockingThreadsMax`` of these. Work that runs can't be
/// interrupted: after its time limit or a cancellation it keeps its thread, and its result is
/// dropped. A shutdown waits for it, and counts it among the tasks that it has cut off.
public final class BlockingWork {
  private let loop: EventLoop
  fileprivate var id: BlockingJobs.ID = 0
  fileprivate var timer: Timer?
  /// Nil once the completion has been called.
  fileprivate var fail: ((any Error) -> Void)?

  fileprivate init(on loop: EventLoop) { self.loop = loop }

  /// Calls the completion with a `CancellationError`, unless it has been called. Work that waits
  /// for a thread never runs. Must be called on the loop's thread.
  public func cancel() {
    if loop.core.hasEnded { return }
    if !loop.isCurrent { LoopCheck.trap("BlockingWork.cancel") }
    loop.core.blockingJobs.abandon(id)
    end()?(CancellationError())
  }

  /// Returns what tells a failure, the first time.
  fileprivate func end() -> ((any Error) -> Void)? {
    defer { timer?.cancel() }
    return fail.take()
  }

  fileprivate func timeOut(after limit: Duration) {
    let hasWaited: Bool = loop.core.blockingJobs.abandon(id)
    let state: String = hasWaited ? "got no thread, and won't run" : "is still running"
    end()?(AloftError(.timedOut, "after \(limit), the blocking work \(state)"))
  }
}

extension EventLoop {
  /// Runs `work` on a thread that may block, and calls `completion` once, on the loop. Must be
  /// called on the loop's thread.
  /// - Parameter completion: gets the result of `work`, `timedOut` after `limit`, or `closed` if
  ///   the loop ends first.
  /// - Throws: `inboxFull` when ``Runtime/Options/blockingQueueMax`` jobs wait, `timerLimit`,
  ///   `closed`. `completion` isn't called then.
  @discardableResult
  public func runBlocking<Value: Sendable>(
    within limit: Duration = .seconds(30), _ work: @escaping @Sendable () throws -> Value,
    completion: @escaping (Result<Value, any Error>) -> Void
  ) throws(AloftError) -> BlockingWork {
    if core.hasEnded { throw .runtimeClosed }
    if !isCurrent { LoopCheck.trap("EventLoop.runBlocking") }
    let handle = BlockingWork(on: self)
    let result = Locked<Result<Value, any Error>>(.failure(AloftError.runtimeClosed))
    // The loop's end releases its timers, and so tells those whose work is still running.
    let deadline = Promise<Bool>(ended: false) { isDue in
      if isDue { handle.timeOut(after: limit) } else { handle.end()?(AloftError.runtimeClosed) }
    }
    handle.timer = try schedule(after: limit) { deadline.complete(true) }
    do {
      handle.id = try core.blockingJobs.submit(startingWithinMilliseconds: nil) {
        result.value = Result(catching: work)
      } completion: { _ in
        if handle.end() != nil { completion(result.value) }
      }
    } catch {
      _ = handle.end()
      throw error
    }
    handle.fail = { completion(.failure($0)) }
    return handle
  }

  /// Runs `work` on a thread that may block, and suspends until it returns. May be called on any
  /// thread. See ``BlockingWork``.
  /// - Throws: the error of `work`, `timedOut` after `limit`, `CancellationError`, and the errors
  ///   of ``runBlocking(within:_:completion:)``.
  public func runBlocking<Value: Sendable>(
    within limit: Duration = .seconds(30), _ work: @escaping @Sendable () throws -> Value
  ) async throws -> Value {
    var handle: BlockingWork?
    return try await reply { reply in
      do {
        handle = try runBlocking(within: limit, work) { reply.complete($0) }
      } catch {
        reply.complete(.failure(error))
      }
    } cancelled: { _ in
      handle?.cancel()
    }
  }
}
