public import AloftEngine
public import AloftQueue

/// Receives the messages of mailboxes: the state of an entity that belongs to one event loop.
///
/// One handler may serve many mailboxes, on many loops. Each call is made on the mailbox's own
/// event loop, one at a time for each mailbox. It must not block, because everything else on the
/// loop waits meanwhile. State of a handler that serves several loops must be safe to share.
///
/// ```swift
/// final class Counter: MailboxHandler {
///   var sum = 0
///   func received(_ mailbox: Mailbox, _ message: consuming Message) throws {
///     sum += message.count
///   }
/// }
/// ```
/// If the handler throws, the mailbox ends with the reason `failed`. The error and the dropped
/// messages are reported as uncaught errors. A ``WorkerHandler`` is restarted instead.
public protocol MailboxHandler: AnyObject, Sendable {
  /// A message has arrived. Its memory is released when it is dropped. More urgent messages come
  /// first; those of one sender and priority come in the order in which they were sent.
  func received(_ mailbox: Mailbox, _ message: consuming Message) throws
  /// Several messages have arrived, up to `messagesPerTurn`. Those that aren't taken stay in the
  /// mailbox. The default implementation passes them to `received(_:_:)` one by one.
  func received(_ batch: inout MailboxBatch) throws
  /// It was closed, and all accepted messages have been handled; `closed` follows.
  func drained(_ mailbox: Mailbox)
  /// The number of waiting messages has risen to the high-water mark, or fallen to the low one.
  func pressureChanged(_ mailbox: Mailbox, isHigh: Bool)
  /// The last call.
  func closed(_ mailbox: Mailbox, reason: MailboxCloseReason)
}

extension MailboxHandler {
  public func received(_ batch: inout MailboxBatch) throws {
    let mailbox = batch.mailbox
    while let message = batch.next() { try received(mailbox, message) }
  }
  public func drained(_ mailbox: Mailbox) {}
  public func pressureChanged(_ mailbox: Mailbox, isHigh: Bool) {}
  public func closed(_ mailbox: Mailbox, reason: MailboxCloseReason) {}
}

/// The messages that wait for one mailbox, to be taken within the call that it was handed to.
public struct MailboxBatch: ~Copyable {
  @usableFromInline var batch: MessageBatch

  @inline(__always)
  init(_ batch: consuming MessageBatch) { self.batch = batch }

  /// The mailbox to which the messages were sent.
  public var mailbox: Mailbox { Mailbox(batch.mailbox) }

  /// The word given when the mailbox was opened.
  @inlinable
  public var context: UInt64 { batch.context }

  /// The number of remaining messages.
  public var count: Int { batch.count }

  /// Takes the next message; nil when none is left, or the mailbox was closed meanwhile. O(1).
  @inlinable @inline(__always)
  public mutating func next() -> Message? { batch.next() }
}

/// Between the engine's handler class and the user's protocol.
final class MailboxAdapter<Handler: MailboxHandler>: AloftEngine.MailboxHandler,
  @unchecked Sendable
{
  // @unchecked: the stored property is immutable and Sendable.
  private let handler: Handler

  init(_ handler: Handler) {
    self.handler = handler
    super.init()
  }

  override func received(_ batch: inout MessageBatch) throws {
    var outer = MailboxBatch(batch)
    do {
      try handler.received(&outer)
      batch = outer.batch
    } catch {
      batch = outer.batch
      throw error
    }
  }

  override func drained(_ mailbox: MailboxID) { handler.drained(Mailbox(mailbox)) }

  override func pressed(_ mailbox: MailboxID, isHigh: Bool) {
    handler.pressureChanged(Mailbox(mailbox), isHigh: isHigh)
  }

  override func closed(_ mailbox: MailboxID, _ reason: MailboxCloseReason) {
    handler.closed(Mailbox(mailbox), reason: reason)
  }
}
