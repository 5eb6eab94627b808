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

/// One call of an async worker's handler, from its beginning until it is complete. The worker may
/// cancel it and go on without it; its completion then has no effect.
package final class WorkerStep: @unchecked Sendable {
  // @unchecked: the variables belong to the worker's loop.
  enum Kind { case start, message, stop }

  let kind: Kind
  /// Nanoseconds.
  let began: UInt64
  /// For its time limit.
  var timer: TimerID?
  /// Set by the behaviour. Called on the loop if the worker gives the step up.
  package var onCancel: (() -> Void)?
  /// Set by the behaviour: what has to live until the step is complete, even if it is cancelled.
  package var kept: AnyObject?
  private let loop: EventLoop
  /// Nil once it is complete or cancelled.
  private var worker: AsyncMailboxWorker?

  init(_ kind: Kind, of worker: AsyncMailboxWorker) {
    self.kind = kind
    self.worker = worker
    loop = worker.loop
    began = loop.driver.now()
    loop.workers.steps[ObjectIdentifier(self)] = self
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

  /// On the loop.
  func cancel() {
    if detach() != nil { loop.shutdown.noteCancelledWork() }
    onCancel.take()?()
  }

  private func detach() -> AsyncMailboxWorker? {
    if let timer = timer.take(), loop.isRunning { loop.cancelTimer(timer) }
    loop.workers.steps[ObjectIdentifier(self)] = nil
    return worker.take()
  }
}
