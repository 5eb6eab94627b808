import AloftAtomics
import Synchronization

extension EventLoop {
  /// Runs a job of a task that prefers another executor, which borrows this loop's thread.
  package func runTaskJob(_ job: UnownedJob, for executor: UnownedTaskExecutor) {
    guard isCurrent else {
      // The loop has ended, and this is the enqueuing thread, perhaps within a cancellation.
      Task.detached(executorPreference: self) { unsafe job.runSynchronously(on: executor) }
      return
    }
    let outer: Bool = unsafe exchange(&hot.pointee.mail.isInTaskJob, with: true)
    unsafe run(job, on: executor)
    unsafe hot.pointee.mail.isInTaskJob = outer
  }

  /// Runs a job that was given to a task executor.
  @inline(__always)
  func run(_ job: UnownedJob, on executor: UnownedTaskExecutor) {
    let address: UInt = job.defaultActor
    guard address != 0, isCurrent, !handlerActors.contains(address) else {
      return unsafe job.runSynchronously(on: executor)
    }
    unsafe lendThread(to: job, on: executor)
  }

  /// Swift runs a default actor on the executor that one of its callers prefers, for all callers
  /// that wait. Their earlier messages may still be in the inbox, which they haven't come through.
  /// So the thread counts as no loop's meanwhile, and what they send goes behind those.
  @inline(never)
  private func lendThread(to job: UnownedJob, on executor: UnownedTaskExecutor) {
    let (loop, outer): (UInt, UInt) = (ThreadLocal.eventLoop, ThreadLocal.lendingLoop)
    (ThreadLocal.eventLoop, ThreadLocal.lendingLoop) = (0, loop)
    unsafe entry.pointee.thread.store(0, ordering: .relaxed)
    unsafe job.runSynchronously(on: executor)
    unsafe entry.pointee.thread.store(ThreadLocal.address, ordering: .relaxed)
    (ThreadLocal.eventLoop, ThreadLocal.lendingLoop) = (loop, outer)
  }

  /// The loop that the calling thread would hold up by waiting, even if it is lent to an actor.
  package static var ofThread: EventLoop? {
    guard let lending = unsafe UnsafeRawPointer(bitPattern: ThreadLocal.lendingLoop) else {
      return current
    }
    return unsafe Unmanaged<EventLoop>.fromOpaque(lending).takeUnretainedValue()
  }

  /// On the loop: whether a task is running, which may go on with another thread. A
  /// `Task.immediate` begins without a job. One that drives the loop doesn't count.
  @inline(__always)
  var isRunningTask: Bool {
    if unsafe hot.pointee.mail.isInTaskJob { return true }
    let task: UInt = CurrentTask.address
    return unsafe task != 0 && task != hot.pointee.mail.drivingTask
  }
}
