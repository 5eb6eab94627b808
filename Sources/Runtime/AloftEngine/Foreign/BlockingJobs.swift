import AloftAtomics
import AloftSystem
import Synchronization

/// One loop's blocking work, from its submission to its result. Used on the loop's thread, and
/// after the loop's end by its late jobs, one at a time.
///
/// Each loop has threads of its own, which therefore share its table of descriptors.
package final class BlockingJobs {
  /// What came of a job. It isn't running when this is told.
  package enum Outcome: Sendable {
    case done
    /// No thread was free in time.
    case timedOut
    case cancelled
    /// The loop has ended, before the work or during it.
    case closed
  }

  /// Its loop's number in the highest byte, and a count that no other job of the process has.
  package typealias ID = UInt64

  private struct Job {
    let completion: (Outcome) -> Void
    let timer: TimerID?
    let pending: PendingJob
    /// Nobody waits for its result any more.
    var isAbandoned: Bool = false
  }

  private static let submitted = Atomic<UInt64>(0)

  private unowned let loop: EventLoop
  private let threads: BlockingThreads
  private var jobs: [ID: Job] = [:]
  /// The job whose completion is running.
  private var completing: PendingJob?

  init(_ loop: EventLoop) {
    self.loop = loop
    nonisolated(unsafe) let driver: any Driver = loop.driver
    let name: String = "aloft-work-\(loop.position)"
    threads = BlockingThreads(
      threadsMax: loop.options.blockingThreadsMax, waitingMax: loop.options.blockingQueueMax
    ) { unsafe driver.adoptHelperThread(named: name) }
  }

  /// Runs `work` on another thread, and calls `completion` once, after this has returned.
  /// - Parameter limit: how long it may wait for a thread; nil if the caller keeps the time.
  /// - Parameter prepared: for a caller that may abandon it. It is ended in any case.
  package func submit(
    startingWithinMilliseconds limit: UInt64?, as prepared: PendingJob? = nil,
    _ work: @escaping @Sendable () -> Void, completion: @escaping (Outcome) -> Void
  ) throws(AloftError) -> ID {
    loop.preconditionOnLoop()
    let pending: PendingJob = prepared ?? PendingJob(on: loop, after: completing)
    var isAccepted: Bool = false
    defer { if !isAccepted { pending.end() } }
    guard loop.isRunning else { throw .runtimeClosed }
    let id: ID = UInt64(loop.number) << 56 | Self.submitted.add(1, ordering: .relaxed).newValue
    var timer: TimerID?
    if let limit {
      timer = try loop.timers.startForProgram(afterMilliseconds: limit) { [unowned self] in
        if threads.withdraw(number: id) { finish(id, .timedOut) }
      }
    }
    let status: Int32 = threads.submit(number: id) { [loop] in
      let runs: Bool = pending.begin()
      if runs { work() }
      loop.executeSurely { loop.blockingJobs.finish(id, runs ? .done : .cancelled) }
    }
    guard status == 0 else {
      if let timer { loop.timers.cancel(timer) }
      throw refusal(status)
    }
    jobs[id] = Job(completion: completion, timer: timer, pending: pending)
    isAccepted = true
    return id
  }

  /// Runs `body`, whose jobs aren't those of a completion that it may be called from.
  package func apart(_ body: () -> Void) {
    let former: PendingJob? = completing.take()
    body()
    completing = former
  }

  /// Whether its completion is still to come.
  package func contains(_ id: ID) -> Bool { jobs[id] != nil }

  /// False unless it was waiting for a thread. Its completion is called after this has returned.
  @discardableResult
  package func cancel(_ id: ID) -> Bool {
    guard threads.withdraw(number: id) else { return false }
    loop.executeSurely { [loop] in loop.blockingJobs.finish(id, .cancelled) }
    return true
  }

  /// As `cancel`, for a caller that drops the result of a job that runs.
  @discardableResult
  package func abandon(_ id: ID) -> Bool {
    jobs[id]?.isAbandoned = true
    return cancel(id)
  }

  /// The jobs that wait or run.
  var count: Int { jobs.count }

  /// Whether any of them may still lead to answers or messages.
  var hasAwaitedResults: Bool { jobs.values.contains { !$0.isAbandoned } }

  func loopEnded() {
    for id in threads.close() { finish(id, .closed) }
  }

  private func finish(_ id: ID, _ outcome: Outcome) {
    guard let job: Job = jobs.removeValue(forKey: id) else { return }
    completing = job.pending
    // Only after the completion, which may begin another job with the same resource.
    defer {
      completing = nil
      job.pending.end()
    }
    guard loop.isRunning else { return job.completion(.closed) }
    if let timer: TimerID = job.timer { loop.timers.cancel(timer) }
    loop.scheduler.noteStep()
    loop.activity.during(LoopCall(.blockingResult)) { job.completion(outcome) }
  }

  private func refusal(_ errno: Int32) -> AloftError {
    guard errno == ENOSPC else {
      return AloftError(.system, errno: errno, "thread for blocking work: \(describeErrno(errno))")
    }
    let text: String =
      "the threads for blocking work of event loop \(loop.position) are busy, and "
      + "\(loop.options.blockingQueueMax) jobs wait: try again after a result, or raise the "
      + "runtime's limits for blocking work"
    return loop.limits.rejection(by: "blockingQueueMax", AloftError(.inboxFull, text))
  }
}
