import AloftAtomics
public import AloftQueue

/// A supervised worker, whichever handler it has at present. It may be copied and kept; that costs
/// a reference.
public struct Worker: Sendable, Hashable {
  package let core: MailboxWorker
  /// Which of an async worker's handlers it was given to; 0 for whichever is the present one.
  package let incarnation: UInt32

  package init(core: MailboxWorker, incarnation: UInt32 = 0) {
    self.core = core
    self.incarnation = incarnation
  }

  /// Its name, unique among its supervisor's children.
  public var name: String? { core.name }

  public static func == (a: Worker, b: Worker) -> Bool { a.core === b.core }
  public func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(core)) }
}

/// Options of a worker's mailbox, and limits beyond which it counts as failed.
public struct WorkerOptions: Sendable {
  /// The worker's mailbox, which outlives its handlers.
  public var mailbox = MailboxOptions()
  /// How long one message may take. A running handler can't be interrupted: one that took too long
  /// fails when it has returned. An async handler fails at once, and its task is cancelled. Nil for
  /// no limit.
  public var messageLimit: Duration?
  /// The time within which the worker must handle a message or call `Worker.reportProgress`. For
  /// workers that always have something to do. Nil for no limit.
  public var progressLimit: Duration?
  /// How often a message at which the handler failed is passed to the next one. With 0 it is
  /// dropped, and counted.
  public var redeliveriesMax = 0
  /// Called on the worker's loop for each message that is dropped because handlers have failed at
  /// it, with the last error. Use this to log the message or to keep it for inspection. That
  /// error then isn't reported as uncaught.
  public var onDropped: (@Sendable (Worker, consuming Message, any Error) -> Void)?

  public init() {}

  /// The same in the engine's form.
  /// - Throws: `invalidOption`.
  package func validated() throws(AloftError) -> WorkerLimits {
    try AloftError.check(redeliveriesMax, 0...254, "redeliveriesMax")
    return WorkerLimits(
      mailbox: try mailbox.validated(),
      messageLimit: try messageLimit.milliseconds("messageLimit"),
      progressLimit: try progressLimit.milliseconds("progressLimit"),
      redeliveriesMax: UInt8(redeliveriesMax), onDropped: onDropped)
  }
}

/// `WorkerOptions` as the engine uses them: each worker has its own. A time of 0 means none.
package struct WorkerLimits: Sendable {
  var mailbox: MailboxLimits
  var messageLimit: UInt32
  var progressLimit: UInt32
  var redeliveriesMax: UInt8
  var onDropped: (@Sendable (Worker, consuming Message, any Error) -> Void)?

  /// A second reference to each message is needed.
  var keepsMessages: Bool { redeliveriesMax > 0 || onDropped != nil }
}

/// The behaviour of a worker: a new one is made for each start, and used on the worker's loop only.
package protocol WorkerBehavior: AnyObject {
  /// Before the first message. Throwing fails the start.
  func started(_ worker: MailboxWorker) throws
  func received(_ worker: MailboxWorker, _ message: consuming Message) throws
  /// It is being stopped in order; nothing follows.
  func stopping(_ worker: MailboxWorker)
  /// One that it is linked to has ended, and it traps that. False: it does not, and fails.
  func linkEnded(_ worker: MailboxWorker, _ id: MailboxID) -> Bool
}

/// Counters of a worker, over all its handlers.
public struct WorkerStatistics: Sendable, Hashable {
  /// Successful starts.
  public internal(set) var starts: UInt64 = 0
  /// Handlers that failed.
  public internal(set) var failures: UInt64 = 0
  /// Messages that were dropped because a handler failed at them.
  public internal(set) var dropped: UInt64 = 0
  /// Messages that were passed to the next handler after one had failed at them.
  public internal(set) var redelivered: UInt64 = 0
}
