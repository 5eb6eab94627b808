public import AloftEngine
public import AloftQueue

/// The handler of a supervised worker. A new one is made for each start, so that a failure leaves
/// no damaged state behind. It belongs to one event loop, where all its methods are called, one at
/// a time, and must not block. A handler that has to `await` is an ``AsyncWorkerHandler``.
///
/// ```swift
/// final class Orders: WorkerHandler {
///   var open: [UInt64: Order] = [:]
///   func received(_ worker: Worker, _ message: consuming Message) throws {
///     let order = try Order(message)      // what throws here ends this object, not the mailbox
///     open[order.number] = order
///   }
/// }
/// ```
public protocol WorkerHandler: AnyObject {
  /// Called before the first message. If it throws, the start has failed.
  func started(_ worker: Worker) throws
  /// A message has arrived. If this throws, the worker fails: its supervisor makes a new handler,
  /// which gets the waiting messages.
  func received(_ worker: Worker, _ message: consuming Message) throws
  /// The worker is stopped regularly. The last call. Not called when it has failed, or is ended by
  /// force.
  func stopping(_ worker: Worker)
  /// A mailbox to which it is linked has ended. Return true to continue; with false, the default,
  /// the worker fails.
  func linkEnded(_ worker: Worker, _ other: Mailbox) -> Bool
}

extension WorkerHandler {
  public func started(_ worker: Worker) throws {}
  public func stopping(_ worker: Worker) {}
  public func linkEnded(_ worker: Worker, _ other: Mailbox) -> Bool { false }
}

extension Worker: MessageReceiver {
  /// The loop on which its handlers live.
  public var eventLoop: EventLoop { EventLoop(core.loop) }

  /// Its mailbox, which exists once the worker has been added and stays the same while it is
  /// restarted; nil when it has ended for good. Any thread.
  public var mailbox: Mailbox? { core.mailbox.map { Mailbox($0) } }

  /// Ends the worker because its work is done: one that isn't permanent isn't restarted. Has an
  /// effect only on its own loop. An async worker first completes the message that it is handling.
  public func finish() {
    guard core.loop.isCurrent else { return warn("Worker.finish") }
    if core.isPresent(incarnation) { core.finish() }
  }

  /// Makes the worker fail with an error that wasn't thrown. Has an effect only on its own loop.
  public func fail(_ error: any Error) {
    guard core.loop.isCurrent else { return warn("Worker.fail") }
    if core.isPresent(incarnation) { core.fail(error) }
  }

  /// See `WorkerOptions.progressLimit`. Has an effect only on its own loop.
  public func reportProgress() {
    if core.loop.isCurrent {
      if core.isPresent(incarnation) { core.reportProgress() }
    } else {
      warn("Worker.reportProgress")
    }
  }

  /// A handler that outlives its loop goes on elsewhere, which is no mistake of the program's.
  private func warn(_ call: String) {
    if !core.loop.hasEnded { LoopCheck.warn(call) }
  }

  /// Its counters. Suspends.
  public func statistics() async throws -> WorkerStatistics {
    let core = core
    return try await eventLoop.run { core.counts }
  }
}

/// Between the engine's class and the user's protocol.
final class WorkerAdapter: WorkerBehavior {
  /// Not generic: each restart would look the type up.
  private let handler: any WorkerHandler

  init(_ handler: any WorkerHandler) { self.handler = handler }

  func started(_ worker: MailboxWorker) throws {
    try handler.started(Worker(core: worker))
  }

  func received(_ worker: MailboxWorker, _ message: consuming Message) throws {
    try handler.received(Worker(core: worker), message)
  }

  func stopping(_ worker: MailboxWorker) { handler.stopping(Worker(core: worker)) }

  func linkEnded(_ worker: MailboxWorker, _ id: MailboxID) -> Bool {
    handler.linkEnded(Worker(core: worker), Mailbox(id))
  }
}
