internal import AloftAtomics
internal import AloftEngine
internal import AloftQueue

/// A task that handles messages of a loop's async workers, one after the other.
///
/// Each message finds it as it would find a new task: detached, without task-local values, and not
/// cancelled. So it ends with the first message that fails or is cancelled.
@safe
final class WorkerTask: StepTask, @unchecked Sendable {
  // @unchecked: the variables belong to the loop's thread. After the loop's end a task is never
  // idle, so it gets no work but its first.
  @safe @exclusivity(unchecked) private var work: MessageRun?
  @safe @exclusivity(unchecked) private var sleeper: UnsafeContinuation<Void, Never>?
  @safe @exclusivity(unchecked) private var task: Task<Void, Never>?
  @safe @exclusivity(unchecked) private var address: UInt = 0

  /// On the worker's loop: has the handler called after this has returned.
  @inline(__always)
  static func begin(
    _ step: WorkerStep, _ handler: any AsyncWorkerHandler, _ worker: Worker, _ block: MessageBlock
  ) {
    let assigned: AnyObject = step.assignTask { WorkerTask() }
    let runner: WorkerTask = unsafe unsafeDowncast(assigned, to: WorkerTask.self)
    assert(runner.work == nil, "an idle task has no work")
    runner.work = MessageRun(handler: handler, worker: worker, first: block, step: step)
    if runner.task == nil { runner.start(on: worker.core.loop) } else { runner.wake() }
  }

  func wake() { unsafe sleeper.take()?.resume() }

  func cancel() { task?.cancel() }

  /// Detached: it must not inherit the task-local values of whichever task caused the step. A task
  /// always runs, also one that is cancelled or whose loop has ended.
  @inline(never)
  private func start(on loop: AloftEngine.EventLoop) {
    task = Task.detached(executorPreference: loop) {
      self.address = CurrentTask.address
      await self.run()
      loop.taskOwners.release(self.address)
    }
  }

  private nonisolated(nonsending) func run() async {
    while let step: WorkerStep = await handle() {
      if CurrentTask.isCancelled { return step.complete(nil) }
      guard step.completeAndIdle() else { return }
      if work == nil { unsafe await withDirectContinuation { unsafe sleeper = $0 } }
    }
  }

  /// Returns the step if it has succeeded, and holds its handler no longer.
  @inline(__always)
  private nonisolated(nonsending) func handle() async -> WorkerStep? {
    guard let taken: MessageRun = work.take() else { return nil }
    do {
      guard !CurrentTask.isCancelled else {
        MessageBlock.release(taken.first)
        throw CancellationError()
      }
      taken.step.claim(address)
      try await taken.handleAll(in: address)
      return taken.step
    } catch {
      taken.step.complete(error)
      return nil
    }
  }
}
