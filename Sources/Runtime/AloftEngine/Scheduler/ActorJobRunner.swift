import AloftAtomics
import Synchronization

/// Runs the jobs of a loop's actors so that no other job comes between two statements of an actor,
/// unless its task really suspends.
///
/// Swift's runtime enqueues a task again, at each asynchronous call within its actor, if the job
/// was run with another task executor than the task prefers (`swift_task_switch`). No interface
/// tells which one that is. A job that is enqueued by its own run has met just this, for a task
/// that suspends or yields is enqueued by another job or thread. So it goes on at once.
///
/// Another version of Swift may have tasks enqueue themselves for other reasons. An executor may
/// choose its order, but must not starve the others, so there a job goes on only so many times.
final class ActorJobRunner: @unchecked Sendable {
  // @unchecked: a loop's jobs run one at a time, and only the thread that runs one touches
  // `running`. Other threads see by `thread` that they aren't that one.
  private struct Run {
    var job: UInt = 0
    var isEnqueuedAgain: Bool = false
  }

  private let thread: Atomic<UInt> = .init(0)
  private var running: Run = .init()
  #if ALOFT_PUBLIC_TASK_API
    /// Runs of one job in a row. The last one isn't taken back, and so waits behind the others.
    private static var runsMax: Int { 1_024 }
  #endif

  /// Runs a job until its task suspends, ends or leaves the loop's actors.
  func run(_ job: UnownedJob, on loop: EventLoop) {
    // A job may drive an embedded loop, and so run other jobs.
    let outer: Run = running
    let outerThread: UInt = thread.load(ordering: .relaxed)
    thread.store(ThreadLocal.address, ordering: .relaxed)
    // Tasks prefer this loop or nothing, as a rule. Then at most one guess is wrong.
    var prefersLoop: Bool = true
    #if ALOFT_PUBLIC_TASK_API
      var runs: Int = 0
    #endif
    repeat {
      running = unsafe Run(job: unsafeBitCast(job, to: UInt.self))
      #if ALOFT_PUBLIC_TASK_API
        runs += 1
        if runs == Self.runsMax { running = Run() }
      #endif
      if prefersLoop {
        unsafe job.runSynchronously(
          isolatedTo: loop.asUnownedSerialExecutor(), taskExecutor: loop.asUnownedTaskExecutor())
      } else {
        unsafe job.runSynchronously(on: loop.asUnownedSerialExecutor())
      }
      prefersLoop.toggle()
    } while running.isEnqueuedAgain
    thread.store(outerThread, ordering: .relaxed)
    running = outer
  }

  /// Any thread: takes the job that this thread is running, to go on with it. Returns false for any
  /// other job.
  func takeBack(_ job: UnownedJob) -> Bool {
    guard thread.load(ordering: .relaxed) == ThreadLocal.address else { return false }
    guard unsafe running.job == unsafeBitCast(job, to: UInt.self) else { return false }
    assert(!running.isEnqueuedAgain, "a job is enqueued twice")
    running.isEnqueuedAgain = true
    return true
  }
}
