internal import AloftAtomics
internal import AloftEngine
public import AloftQueue

extension Queue {
  /// Pushes as soon as there is room, after the tasks that wait already. Suspends while the queue
  /// is full.
  ///
  /// ```swift
  /// try await queue.push(Message(copying: bytes), within: .milliseconds(5))
  /// ```
  /// - Parameter limit: how long to wait at most; nil for no limit.
  /// - Throws: `AloftError` `timedOut` when there was no room in time, `closed` when the queue is
  ///   closed; `CancellationError`. The message is released then.
  @inlinable @inline(__always)
  public func push(_ message: consuming Message, within limit: Duration? = nil) async throws {
    let block: MessageBlock = message.take()
    guard let served: Served = tryFirst(block) else { return try await waitToPush(block, limit) }
    if let loop: EventLoop = served.loopToPass { await loop.pass() }
  }

  @usableFromInline
  nonisolated(nonsending) func waitToPush(_ block: MessageBlock, _ limit: Duration?) async throws {
    let outcome = await wait(forRoomFor: block, within: limit)
    if case .served = outcome { return }
    MessageBlock.release(block)
    core.countRefused()
    try Self.fail(outcome, "the queue was full", limit)
  }

  /// Pushes a copy of `bytes`.
  public func push(_ bytes: [UInt8], within limit: Duration? = nil) async throws {
    try await push(Message(copying: bytes), within: limit)
  }

  /// Pushes a text, as UTF-8.
  public func push(_ text: String, within limit: Duration? = nil) async throws {
    try await push(Message(copying: text), within: limit)
  }

  /// Takes the oldest message, after the tasks that wait already. Suspends while the queue is
  /// empty; returns nil once it is closed and empty.
  ///
  /// - Parameter limit: how long to wait at most; nil for no limit.
  /// - Throws: `AloftError` `timedOut` when no message came in time; `CancellationError`. No
  ///   message is lost then.
  @inlinable @inline(__always)
  public func pop(within limit: Duration? = nil) async throws -> Message? {
    guard let served: Served = tryFirst(nil) else { return try await waitToPop(limit) }
    if let loop: EventLoop = served.loopToPass { await loop.pass() }
    return served.block.map { Message(adopting: $0) }
  }

  @usableFromInline
  nonisolated(nonsending) func waitToPop(_ limit: Duration?) async throws -> Message? {
    let outcome = await wait(forRoomFor: nil, within: limit)
    switch outcome {
    case .served(let block): return block.map { Message(adopting: $0) }
    case .closed: return nil
    case .cancelled, .timedOut, .again:
      try Self.fail(outcome, "the queue was empty", limit)
      return nil
    }
  }

  private static func fail(
    _ outcome: QueueWaiter.Outcome, _ what: String, _ limit: Duration?
  ) throws {
    switch outcome {
    case .timedOut: throw AloftError(.timedOut, "\(what) for \(limit ?? .zero)")
    case .cancelled: throw CancellationError()
    case .served, .closed, .again: throw AloftError(.closed, "the queue is closed")
    }
  }

  /// A push or a pop that didn't have to wait.
  @usableFromInline
  struct Served {
    @usableFromInline let block: MessageBlock?
    /// On an event loop a task would else keep it for as long as there is something to do.
    @usableFromInline let loopToPass: EventLoop?
  }

  /// Pushes `block`, or pops if it is nil. Returns nil if that has to wait, or fails.
  @usableFromInline
  func tryFirst(_ block: MessageBlock?) -> Served? {
    guard !CurrentTask.isCancelled, case .served(let popped)? = core.tryInTurn(block) else {
      return nil
    }
    return Served(block: popped, loopToPass: Self.loopToPass())
  }

  private static func loopToPass() -> EventLoop? {
    guard let loop = EventLoop.current, loop.core.scheduler.isTimeToYield(after: 1_024) else {
      return nil
    }
    return loop
  }

  /// For a message, when `block` is nil.
  @inline(__always)
  private nonisolated(nonsending) func wait(
    forRoomFor block: MessageBlock?, within limit: Duration?
  ) async -> QueueWaiter.Outcome {
    if CurrentTask.isCancelled { return .cancelled }
    // The end of the queue comes before any time limit.
    if core.isClosed, let outcome = core.tryInTurn(block), !outcome.isAgain {
      await Self.loopToPass()?.pass()
      return outcome
    }
    var left: Duration? = limit
    while true {
      let waiter = TaskQueueWaiter(block)
      let timeLimit: TimeLimit? = left.map { [core] delay in
        TimeLimit(after: delay) { core.leave(waiter, .timedOut) }
      }
      let outcome: QueueWaiter.Outcome? = unsafe try? await suspend { task in
        unsafe waiter.continuation = task
        if let outcome = core.enter(waiter) { unsafe task.resume(returning: outcome) }
      } onCancel: {
        core.leave(waiter, .cancelled)
      }
      timeLimit?.cancel()
      if let outcome, !outcome.isAgain { return outcome }
      if CurrentTask.isCancelled { return .cancelled }
      left = timeLimit?.remaining
      if let left, left <= .zero { return .timedOut }
      // Somebody is in the middle of a push or pop, for some nanoseconds as a rule.
      await Task.yield()
    }
  }
}

/// A task that waits at a queue.
@safe
private final class TaskQueueWaiter: QueueWaiter, @unchecked Sendable {
  // @unchecked: set before it is entered, read by the one who resumes it.
  var continuation: UnsafeContinuation<Outcome, any Error>?

  override func resume(_ outcome: Outcome) {
    unsafe continuation.unsafelyUnwrapped.resume(returning: outcome)
  }
}
