internal import AloftAtomics
public import AloftEngine
public import AloftQueue
public import AloftSupervision
internal import AloftUV

/// The handler of a supervised worker that may `await`: a pool's lease, a session, another worker.
/// It is a class or an actor, and is added to a supervisor as a ``WorkerHandler`` is.
///
/// ```swift
/// final class Prices: AsyncWorkerHandler {
///   func received(_ worker: Worker, _ message: consuming Message) async throws {
///     message.reply(try await catalog.price(of: message.text))
///   }
/// }
/// ```
/// **One at a time.** Each method is called when the one before has returned, in a task on the
/// worker's loop, so the handler's state needs no lock. It must not block. Messages are handled in
/// the mailbox's order, and the one being handled counts towards the capacity and the water marks.
///
/// **Cancellation.** A stop or a restart waits for the message being handled. The task is cancelled
/// when `stopWithin`, `startWithin`, `messageLimit` or `progressLimit` is over, when the worker
/// fails by ``Worker/fail(_:)`` or a link, when its mailbox is closed without `drain`, and when the
/// runtime ends. The message then counts as one at which the handler has failed.
///
/// A cancelled task isn't waited for, so one that ignores its cancellation may still run beside the
/// next handler. Its result is ignored, and its `Worker` can't finish or fail the next handler.
public protocol AsyncWorkerHandler: AnyObject {
  /// Called before the first message. If it throws, the start has failed.
  func started(_ worker: Worker) async throws
  /// A message has arrived. If this throws, the worker fails: its supervisor makes a new handler,
  /// which gets the waiting messages, and this one again if `redeliveriesMax` allows.
  func received(_ worker: Worker, _ message: consuming Message) async throws
  /// The worker is stopped regularly. The last call, which has `stopWithin` at most. Not called
  /// when it has failed, or is ended by force.
  func stopping(_ worker: Worker) async
  /// A mailbox to which it is linked has ended. Return true to continue; with false, the default,
  /// the worker fails. Called on the worker's loop, also while another method is suspended.
  func linkEnded(_ worker: Worker, _ other: Mailbox) -> Bool
}

extension AsyncWorkerHandler {
  public func started(_ worker: Worker) async throws {}
  public func stopping(_ worker: Worker) async {}
  public func linkEnded(_ worker: Worker, _ other: Mailbox) -> Bool { false }
}

extension SupervisorChild {
  /// A worker whose handler may `await`. The parameters are those of any worker. `stopWithin`
  /// includes the message being handled, whose task is cancelled when the time is over.
  @_disfavoredOverload
  public static func worker(
    _ name: String? = nil, restart: RestartPolicy = .permanent, startWithin: Duration? = nil,
    stopWithin: Duration = .seconds(5), on loop: EventLoop? = nil,
    options: WorkerOptions = .init(),
    _ make: @escaping @Sendable () throws -> some AsyncWorkerHandler
  ) throws(AloftError) -> SupervisorChild {
    let limits: WorkerLimits = try options.validated()
    let kind: ChildKind = try kind(restart, startWithin, stopWithin)
    return SupervisorChild(kind: kind) { _, group in
      AsyncMailboxWorker(
        name: name, on: loop?.core ?? group.nextLoop(), options: limits,
        make: { AsyncWorkerAdapter(try make()) })
    }
  }
}

/// Runs each call of the user's handler in a task on the worker's loop.
private final class AsyncWorkerAdapter: AsyncWorkerBehavior, @unchecked Sendable {
  // @unchecked: the worker begins a handler's step only when the one before is complete.
  private let handler: any AsyncWorkerHandler

  init(_ handler: any AsyncWorkerHandler) { self.handler = handler }

  func start(_ worker: Worker, _ step: WorkerStep) {
    worker.core.loop.handlerActors.insert(handler)
    run(step, of: worker) { [self] in try await handler.started(worker) }
  }

  func handle(_ worker: Worker, _ message: consuming Message, _ step: WorkerStep) {
    WorkerTask.begin(step, handler, worker, message.take())
  }

  func stop(_ worker: Worker, _ step: WorkerStep) {
    run(step, of: worker) { [self] in await handler.stopping(worker) }
  }

  func linkEnded(_ worker: Worker, _ id: MailboxID) -> Bool {
    handler.linkEnded(worker, Mailbox(id))
  }

  private func run(
    _ step: WorkerStep, of worker: Worker, _ body: @escaping @Sendable () async throws -> Void
  ) {
    // Detached: it must not inherit the task-local values of whichever task caused the step.
    let task: Task<Void, Never> = Task.detached(executorPreference: worker.core.loop) {
      step.claim(CurrentTask.address)
      defer { worker.core.loop.taskOwners.release(CurrentTask.address) }
      do {
        try await body()
        step.complete(nil)
      } catch {
        step.complete(error)
      }
    }
    step.onCancel = { task.cancel() }
  }
}
