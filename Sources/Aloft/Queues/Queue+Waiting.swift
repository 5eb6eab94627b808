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
  public func push(_ message: consuming Message, within limit: Duration? = nil) async throws {
    let block = message.take()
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
  public func pop(within limit: Duration? = nil) async throws -> Message? {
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

  /// For a message, when `block` is nil.
  private func wait(
    forRoomFor block: MessageBlock?, within limit: Duration?
  ) async -> QueueWaiter.Outcome {
    if Task.isCancelled { return .cancelled }
    if let outcome = core.tryInTurn(block), !outcome.isAgain {
      // On an event loop a task would else keep it for as long as there is something to do.
      if let loop = EventLoop.current, loop.core.isTimeToPass(after: 1_024) { await loop.pass() }
      return outcome
    }
    let deadline = limit.map { ContinuousClock.now + $0.clampedToClock }
    while true {
      let outcome = await waitOnce(TaskQueueWaiter(block), until: deadline)
      guard outcome.isAgain else { return outcome }
      if Task.isCancelled { return .cancelled }
      if let deadline, deadline <= ContinuousClock.now { return .timedOut }
      // Somebody is in the middle of a push or pop, for some nanoseconds as a rule.
      await Task.yield()
    }
  }

  private func waitOnce(
    _ waiter: TaskQueueWaiter, until deadline: ContinuousClock.Instant?
  ) async -> QueueWaiter.Outcome {
    var alarm: Task<Void, Never>?
    if let deadline {
      alarm = Task {
        do { try await Task.sleep(until: deadline) } catch { return }
        self.core.leave(waiter, .timedOut)
      }
    }
    let outcome = await withTaskCancellationHandler {
      unsafe await withUnsafeContinuation { continuation in
        unsafe waiter.continuation = continuation
        if let outcome = core.enter(waiter) { unsafe continuation.resume(returning: outcome) }
      }
    } onCancel: {
      core.leave(waiter, .cancelled)
    }
    CurrentTask.acquireResumption()
    alarm?.cancel()
    return outcome
  }
}

/// A task that waits at a queue.
@safe
private final class TaskQueueWaiter: QueueWaiter, @unchecked Sendable {
  // @unchecked: set before it is entered, read by the one who resumes it.
  var continuation: UnsafeContinuation<Outcome, Never>?

  override func resume(_ outcome: Outcome) {
    unsafe continuation.unsafelyUnwrapped.resume(returning: outcome)
  }
}
