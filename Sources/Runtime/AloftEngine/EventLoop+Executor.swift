import AloftSystem

/// Swift concurrency on a loop: actors with this executor and tasks that prefer it run on the
/// loop's thread, within its turns, without a hop.
extension EventLoop: SerialExecutor, TaskExecutor {
  /// For actors.
  package func enqueue(_ job: consuming ExecutorJob) {
    let job = UnownedJob(job)
    if actorJobs.takeBack(job) { return }
    enqueueJob(job, Tag.executor)
  }

  /// For tasks that prefer the loop. Run as if it were an actor's, such a task would be enqueued
  /// again at each of its calls, because the runtime treats the return from an actor to none as a
  /// hop.
  @_implements(TaskExecutor,enqueue(_:))
  package func enqueuePreferring(_ job: consuming ExecutorJob) {
    enqueueJob(UnownedJob(job), Tag.task)
  }

  package var unownedExecutor: UnownedSerialExecutor {
    unsafe asUnownedSerialExecutor()
  }

  package func asUnownedSerialExecutor() -> UnownedSerialExecutor {
    unsafe UnownedSerialExecutor(ordinary: self)
  }

  package func checkIsolated() { if !isIsolated { preconditionOnLoop() } }

  package func isIsolatingCurrentContext() -> Bool? { isIsolated }
}

extension EventLoop {
  /// On the loop's thread. A task that always finds what it wants never lets go of the loop by
  /// itself: after each 64 KiB, of all tasks together, and when the turn's time is up, this is
  /// true, and the task goes on by way of the loop's queue.
  package func isTimeToPass(after bytes: Int) -> Bool {
    isPassDue(after: max(bytes, 1)) || isTimeUp(after: TurnClock.stepWeight)
  }

  /// The same for a task that has sent a message. A send costs less than reading the clock, so the
  /// task passes after each 1,024 sends.
  @inline(__always)
  func isTimeToPassAfterSend() -> Bool { isPassDue(after: 64) }

  @inline(__always)
  private func isPassDue(after bytes: Int) -> Bool {
    unsafe hot.pointee.unpassed &+= bytes
    guard unsafe hot.pointee.unpassed >= Self.passBytes else { return false }
    unsafe hot.pointee.unpassed = 0
    return true
  }

  private static let passBytes = 64 << 10
}

/// The system's word for an errno value.
package func describeErrno(_ errno: Int32) -> String {
  unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: 128) { buffer in
    // The XSI form, which fills the buffer.
    guard unsafe strerror_r(errno, buffer.baseAddress!, 128) == 0 else { return "errno \(errno)" }
    return unsafe String(cString: buffer.baseAddress!)
  }
}
