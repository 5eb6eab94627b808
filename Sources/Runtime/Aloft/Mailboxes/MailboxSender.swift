public import AloftEngine
public import AloftQueue
internal import AloftUV

/// Sends to mailboxes from a thread of the application's, and gathers messages: up to 256 for an
/// event loop are handed over at once, which saves locked instructions and wake-ups.
///
/// ```swift
/// let sender = runtime.makeSender()
/// for order in orders { sender.send(order.bytes, to: mailbox) }
/// sender.flush()
/// ```
/// Accepted messages are handed over with the 256th message for that loop, when a mailbox is found
/// full, by `flush`, or when the sender is released. Until then the sender reserves a share of
/// bounded mailboxes' room, as an event loop does. Messages that are handed over after the end of
/// their mailbox or runtime are reported as dropped.
///
/// **Threads**: one at a time. An event loop
/// doesn't need a sender, because loops gather messages anyway. **Order** is kept among the
/// messages that one sender sends to a mailbox, but not relative to `Mailbox.send` on the same
/// thread. **Blocking**: only the calls with a time limit block. A task waits with
/// ``Mailbox/whenRoom(within:_:)`` instead.
public final class MailboxSender {
  private let sender: ForeignSender

  init(_ runtime: Runtime) { sender = ForeignSender(runtime.group.loops) }

  /// A message with a copy of `bytes`, in memory of the sender's own instead of the thread's.
  ///
  /// Use it where many threads take turns at one sender. They then reuse the same memory, whereas
  /// each would keep its own while it sleeps. The message may be sent in any way, and may outlive
  /// the sender. A sender keeps as much memory as a thread does.
  public func makeMessage(copying bytes: RawSpan) -> Message {
    let block: MessageBlock = sender.newMessage(count: bytes.byteCount)
    unsafe bytes.withUnsafeBytes { source in
      unsafe UnsafeMutableRawBufferPointer(start: block.header.pointee.bytes, count: source.count)
        .copyMemory(from: source)
    }
    return Message(adopting: block)
  }

  /// A message of up to `capacity` bytes, which `body` writes, in memory of the sender's own.
  public func makeMessage<Failure: Error>(
    capacity: Int, initializingWith body: (inout OutputRawSpan) throws(Failure) -> Void
  ) throws(Failure) -> Message {
    try Message(filling: sender.newMessage(count: capacity), by: body)
  }

  /// Sends a message; one that isn't accepted is released. To wait for room, pass a time limit.
  @discardableResult
  public func send(
    _ message: consuming Message, to mailbox: Mailbox, priority: MessagePriority = .normal
  ) -> SendResult {
    let block = message.take()
    let result = sender.send(block, to: mailbox.id, priority: priority.rawValue)
    if result != .accepted { _ = Message(adopting: block) }
    return result
  }

  /// Sends a copy of `bytes`.
  @discardableResult
  public func send(
    _ bytes: RawSpan, to mailbox: Mailbox, priority: MessagePriority = .normal
  ) -> SendResult {
    unsafe bytes.withUnsafeBytes {
      unsafe sender.send(copying: $0, to: mailbox.id, priority: priority.rawValue)
    }
  }

  /// Sends an array of bytes.
  @discardableResult
  public func send(
    _ bytes: [UInt8], to mailbox: Mailbox, priority: MessagePriority = .normal
  ) -> SendResult { send(unsafe bytes.span.bytes, to: mailbox, priority: priority) }

  /// Sends a text, as UTF-8.
  @discardableResult
  public func send(
    _ text: String, to mailbox: Mailbox, priority: MessagePriority = .normal
  ) -> SendResult { send(unsafe text.utf8.span.bytes, to: mailbox, priority: priority) }

  /// Hands over all gathered messages, and returns true.
  @discardableResult
  public func flush() -> Bool {
    sender.flush()
    return true
  }

  /// Sends a message, and blocks the thread while the mailbox is full. A mailbox without a capacity
  /// is waited for while its backlog is above 64 MiB, and takes the message after `limit` anyway.
  /// - Throws: `timedOut` when there was no room within `limit`, `closed` when the mailbox has
  ///   ended, `wrongThread` on an event loop. The message is released then.
  @available(*, noasync, message: "it blocks: use Mailbox.send(_:priority:within:) in a task")
  public func send(
    _ message: consuming Message, to mailbox: Mailbox, priority: MessagePriority = .normal,
    within limit: Duration
  ) throws(AloftError) {
    try AloftEngine.EventLoop.checkMayBlock(": use Mailbox.whenRoom")
    let block: MessageBlock = message.take()
    let wait = UInt32(limit.waitMilliseconds)
    let outcome: WaitOutcome = sender.send(
      block, to: mailbox.id, priority: priority.rawValue, withinMilliseconds: wait)
    if outcome == .accepted { return }
    MessageBlock.release(block)
    throw AloftError(outcome.sendResult, "the mailbox", after: limit)
  }

  /// Sends a copy of `bytes`, and blocks the thread until there is room.
  @available(*, noasync, message: "it blocks: use Mailbox.send(_:priority:within:) in a task")
  public func send(
    _ bytes: [UInt8], to mailbox: Mailbox, priority: MessagePriority = .normal,
    within limit: Duration
  ) throws(AloftError) {
    try send(Message(copying: bytes), to: mailbox, priority: priority, within: limit)
  }

  /// Sends a text, and blocks the thread until there is room.
  @available(*, noasync, message: "it blocks: use Mailbox.send(_:priority:within:) in a task")
  public func send(
    _ text: String, to mailbox: Mailbox, priority: MessagePriority = .normal,
    within limit: Duration
  ) throws(AloftError) {
    try send(Message(copying: text), to: mailbox, priority: priority, within: limit)
  }

  /// Hands over the gathered messages, and blocks the thread while a loop's inbox is full.
  /// - Throws: `timedOut` when a loop is still behind after `limit`; the messages arrive all the
  ///   same. `wrongThread` on an event loop.
  @available(*, noasync, message: "it blocks: use EventLoop.whenRoom in a task")
  public func flush(within limit: Duration) throws(AloftError) {
    try AloftEngine.EventLoop.checkMayBlock(": use EventLoop.whenRoom")
    if sender.flush(withinMilliseconds: UInt32(limit.waitMilliseconds)) { return }
    throw AloftError(.full, "an event loop's inbox", after: limit)
  }
}

extension Runtime {
  /// Makes a sender for a thread that sends many messages. It doesn't keep the runtime running.
  public func makeSender() -> MailboxSender { MailboxSender(self) }
}
