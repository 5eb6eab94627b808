extension EventLoop {
  /// Runs a job of a task that prefers another executor, which borrows this loop's thread.
  package func runTaskJob(_ job: UnownedJob, for executor: UnownedTaskExecutor) {
    guard isCurrent else {
      // The loop has ended, and this is the enqueuing thread, perhaps within a cancellation.
      Task.detached(executorPreference: self) { unsafe job.runSynchronously(on: executor) }
      return
    }
    // The task may go on with another thread, where it would overtake messages that wait here.
    let gatherMax: Int = unsafe hot.pointee.mail.gatherMax
    unsafe hot.pointee.mail.gatherMax = 1
    unsafe job.runSynchronously(on: executor)
    unsafe hot.pointee.mail.gatherMax = gatherMax
  }
}
