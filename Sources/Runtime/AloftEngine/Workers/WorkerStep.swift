package import AloftQueue

/// The behaviour of a worker whose calls end later than they return. A new one is made for each
/// start. Its methods are called on the worker's loop, each when the step before is complete.
package protocol AsyncWorkerBehavior: AnyObject {
  /// Before the first message. An error fails the start.
  func start(_ worker: Worker, _ step: WorkerStep)
  func handle(_ worker: Worker, _ message: consuming Message, _ step: WorkerStep)
  /// It is being stopped in order; nothing follows.
  func stop(_ worker: Worker, _ step: WorkerStep)
  /// As that of `WorkerBehavior`; also while a step is under way.
  func linkEnded(_ worker: Worker, _ id: MailboxID) -> Bool
}

/// A task that runs the steps of any async worker of its loop, one after the other.
package protocol StepTask: AnyObject {
  /// Resumes it if it is idle. Unless it was given a step, it ends.
  func wake()
  func cancel()
}

/// One call of an async worker's handler, from its beginning until it is complete or passes to the
/// next message. The worker may cancel it and go on without it; its completion then has no effect.
@safe
package final class WorkerStep: @unchecked Sendable {
  // @unchecked: the variables belong to the worker's loop.
  enum Kind { case start, message, stop }

  /// The number of idle tasks that a loop keeps, of about 2 KiB each.
  private static var idleTasksMax: Int { 256 }

  let kind: Kind
  /// Nanoseconds; set only if it has a time limit.
  @safe @exclusivity(unchecked) var began: UInt64 = 0
  /// For its time limit.
  @safe @exclusivity(unchecked) var timer: TimerID?
  /// Set by the behaviour. Called on the loop if the worker gives the step up.
  @safe @exclusivity(unchecked) package var onCancel: (() -> Void)?
  /// Set by the behaviour: what has to live until the step is complete, even if it is cancelled.
  @safe @exclusivity(unchecked) package var kept: AnyObject?
  /// Cancelled if the worker gives the step up.
  @safe @exclusivity(unchecked) private var task: (any StepTask)?
  /// The address of the task that has claimed the step last.
  @safe @exclusivity(unchecked) private(set) var taskAddress: UInt = 0
  private let loop: EventLoop
  /// Nil once it is complete or cancelled.
  @safe @exclusivity(unchecked) private var worker: AsyncMailboxWorker?
  /// Its place in `WorkerRoom.steps`, while it has a worker.
  @safe @exclusivity(unchecked) private var index: Int = 0

  init(_ kind: Kind, on loop: EventLoop) {
    self.kind = kind
    self.loop = loop
  }

  /// It begins.
  @inline(__always)
  func attach(to worker: AsyncMailboxWorker) {
    assert(self.worker == nil && task == nil && timer == nil, "the step is under way")
    self.worker = worker
    index = loop.workers.steps.count
    loop.workers.steps.append(self)
  }

  /// Any thread, once. The worker goes on in a later job, never from within this call.
  package func complete(_ error: (any Error)?) {
    loop.executeUnrefused { [self] in
      onCancel = nil
      // Before the worker goes on, so that a failed handler is freed before the next is made.
      kept = nil
      detach()?.completed(self, error)
    }
  }

  /// On the loop: gives the step the task that became idle last, or else a new one.
  package func assignTask(orMake make: () -> any StepTask) -> any StepTask {
    let assigned: any StepTask = loop.workers.idleTasks.popLast() ?? make()
    task = assigned
    return assigned
  }

  /// By the task that runs the step, so that its stalls name the worker.
  package func claim(_ task: UInt) {
    taskAddress = task
    guard let mailbox: MailboxID = worker?.mailbox else { return loop.taskOwners.release(task) }
    loop.taskOwners.claim(task, for: LoopCall(.message, mailbox.rawValue))
  }

  /// By the task that runs the step, on any thread, when the handler has returned: the next message
  /// of `owner`, with a reference, whose step this now is. After nil the task completes the step.
  package func passToNextMessage(of owner: Worker, in task: UInt) -> MessageBlock? {
    guard loop.isCurrent, loop.isRunning else { return nil }
    let worker: AsyncMailboxWorker = unsafe unsafeDowncast(owner.core, to: AsyncMailboxWorker.self)
    return worker.continueRun(self, in: task)
  }

  /// Instead of `complete(nil)`, by the task of a message's step, which must not use the step
  /// afterwards. Returns whether the loop keeps the task, which may then have got another step from
  /// within this call.
  package func completeAndIdle() -> Bool {
    guard loop.isCurrent, loop.isRunning, loop.workers.idleTasks.count < Self.idleTasksMax,
      task != nil
    else {
      complete(nil)
      return false
    }
    if let idle: any StepTask = task.take() { loop.workers.idleTasks.append(idle) }
    guard let worker: AsyncMailboxWorker = detach() else { return true }
    worker.completed(self, nil)
    worker.spareStep = self
    return true
  }

  /// On the loop.
  func cancel() {
    if detach() != nil { loop.shutdown.noteCancelledWork() }
    onCancel.take()?()
    task.take()?.cancel()
  }

  private func detach() -> AsyncMailboxWorker? {
    if let timer = timer.take(), loop.isRunning { loop.timers.cancel(timer) }
    guard worker != nil else { return nil }
    assert(loop.workers.steps[index] === self)
    let last: WorkerStep = loop.workers.steps.removeLast()
    if last !== self {
      last.index = index
      loop.workers.steps[index] = last
    }
    return worker.take()
  }
}
