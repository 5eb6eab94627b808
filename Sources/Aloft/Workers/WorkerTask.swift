internal import AloftAtomics
internal import AloftEngine
internal import AloftQueue

/// A task that handles messages of a loop's async workers, one after the other.
///
/// Each message finds it as it would find a new task: detached, without task-local values, and not
/// cancelled. So it ends with the first message that fails or is cancelled.
@safe
final class WorkerTask: IdleTask, @unchecked Sendable {
  // @unchecked: the variables belong to the loop's thread. After the loop's end a task is never
  // idle, so it gets no work but its first.
  struct Work {
    let handler: any AsyncWorkerHandler
    let worker: Worker
    /// The work owns a reference to it.
    let block: MessageBlock
    let step: WorkerStep
  }

  /// The number of idle tasks that a loop keeps, of about 2 KiB each.
  private static var idleMax: Int { 256 }

  private let loop: AloftEngine.EventLoop
  @safe @exclusivity(unchecked) private var work: Work?
  @safe @exclusivity(unchecked) private var sleeper: UnsafeContinuation<Void, Never>?
  @safe @exclusivity(unchecked) private var task: Task<Void, Never>?

  private init(on loop: AloftEngine.EventLoop, _ work: Work) {
    self.loop = loop
    self.work = work
    // Detached: it must not inherit the task-local values of whichever task caused the step. A
    // task always runs, also one that is cancelled or whose loop has ended.
    task = Task.detached(executorPreference: loop) { await self.run() }
  }

  /// On the worker's loop: has the handler called after this has returned.
  static func begin(_ work: Work) {
    let loop: AloftEngine.EventLoop = work.worker.core.loop
    let runner: WorkerTask
    if let idle = loop.workers.idleTasks.popLast() {
      runner = unsafe unsafeDowncast(idle as AnyObject, to: WorkerTask.self)
      runner.work = work
      runner.wake()
    } else {
      runner = WorkerTask(on: loop, work)
    }
    work.step.onCancel = { runner.task?.cancel() }
  }

  func wake() { unsafe sleeper.take()?.resume() }

  private func run() async {
    while let step: WorkerStep = work?.step {
      do {
        try await handle()
      } catch {
        return step.complete(error)
      }
      guard !CurrentTask.isCancelled, loop.isCurrent, loop.isRunning,
        loop.workers.idleTasks.count < Self.idleMax
      else { return step.complete(nil) }
      // The worker's next message finds this task first.
      loop.workers.idleTasks.append(self)
      step.completeAtOnce()
      if work == nil { unsafe await withUnsafeContinuation { unsafe sleeper = $0 } }
    }
  }

  /// Holds the handler no longer than its call.
  @inline(__always)
  private nonisolated(nonsending) func handle() async throws {
    guard let taken: Work = work.take() else { return }
    nonisolated(unsafe) let handler: any AsyncWorkerHandler = taken.handler
    let message = Message(adopting: taken.block)
    if CurrentTask.isCancelled { throw CancellationError() }
    try await unsafe handler.received(taken.worker, message)
  }
}
