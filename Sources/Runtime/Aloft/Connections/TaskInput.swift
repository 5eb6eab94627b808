internal import AloftEngine

/// The buffered input of a connection that a task serves. All members belong to the event loop.
///
/// After the connection has failed, the task may still read the messages that arrived before. A
/// task that doesn't read would never learn of the failure, so it is cancelled.
package protocol TaskInput: AnyObject {
  /// A number that changes with each read of the task.
  var readingMark: Int { get }
  /// Whether a reader is waiting for input.
  var isAwaited: Bool { get }
  /// Whether the task is still running, and hasn't been cancelled.
  var hasTaskToCancel: Bool { get }
  /// The time that the task gets for its next read.
  var graceMs: UInt64 { get }
  /// Runs from the connection's failure until the task finishes or is cancelled.
  var graceTimer: LoopTimer? { get set }

  func cancelTask()
}

extension TaskInput {
  /// Cancels the task as soon as it has read nothing for a whole grace period.
  package func cancelTaskUnlessItReads() {
    guard hasTaskToCancel, graceTimer == nil else { return }
    let before: Int = readingMark
    let timer: TimerID? = AloftEngine.EventLoop.current?.timers.start(afterMilliseconds: graceMs) {
      [self] in
      graceTimer = nil
      if readingMark == before, !isAwaited { cancelTask() } else { cancelTaskUnlessItReads() }
    }
    graceTimer = timer.map { LoopTimer(id: $0) }
    if timer == nil, !isAwaited { cancelTask() }
  }
}
