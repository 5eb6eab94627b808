internal import AloftAtomics
public import AloftEngine
public import AloftQueue

/// A mailbox for `async` code: messages wait in it until a task asks for them.
///
/// ```swift
/// let inbox = try await runtime.mailbox(.init(capacity: 1_000))
/// for await bytes in inbox.messages { … }
/// ```
/// **Back-pressure**: messages leave the mailbox only when the task asks for them, so its capacity
/// and water marks count those that the task has not yet received. **Threads**: only one task at a
/// time may ask. On the mailbox's loop a message that has arrived already costs no suspension.
/// **Cancellation**: a cancelled task gets nil at once, and takes no message.
public final class AsyncMailbox: Sendable {
  /// The mailbox, to send to.
  public let mailbox: Mailbox
  /// The event loop to which the mailbox belongs.
  public let eventLoop: EventLoop
  private let stream: MailboxStream

  init(_ mailbox: Mailbox, on eventLoop: EventLoop, _ stream: MailboxStream) {
    self.mailbox = mailbox
    self.eventLoop = eventLoop
    self.stream = stream
  }

  deinit { mailbox.close() }

  /// Waits for the next message. Returns nil when the mailbox is closed and empty, or the task is
  /// cancelled.
  public func next() async -> Message? {
    if Task.isCancelled { return nil }
    let block: MessageBlock? =
      if eventLoop.isCurrent, let block = await takeInTurn() {
        block
      } else {
        await stream.next(on: eventLoop)
      }
    guard let block else { return nil }
    return Message(adopting: block)
  }

  /// One that is there, on the loop, which others get at now and then, however many there are.
  private func takeInTurn() async -> MessageBlock? {
    if eventLoop.core.isTimeToPass(after: 1_024) {
      await eventLoop.pass()
      // Only a task that prefers the loop is sure to go on there.
      guard eventLoop.isCurrent else { return nil }
    }
    return stream.take()
  }

  /// Copies of the messages' bytes, until the mailbox closes. Iterate over them once.
  public var messages: Messages { Messages(mailbox: self) }

  /// The messages of a mailbox, in the order in which it delivers them.
  public struct Messages: AsyncSequence, Sendable {
    let mailbox: AsyncMailbox

    public struct AsyncIterator: AsyncIteratorProtocol {
      let mailbox: AsyncMailbox

      public mutating func next() async -> [UInt8]? {
        guard let message = await mailbox.next() else { return nil }
        return unsafe message.withUnsafeBytes { unsafe Array($0) }
      }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(mailbox: mailbox) }
  }
}

/// Holds its mailbox suspended, and lets one message out for each that is asked for. All state
/// belongs to the mailbox's loop.
final class MailboxStream: AloftEngine.MailboxHandler, @unchecked Sendable {
  // @unchecked: every access is on the loop's thread; the entry for tasks sees to that.
  private var id: MailboxID?
  private var hasEnded = false
  private var reader: Reply<MessageBlock?>?
  /// The loop's nanoseconds when the task last asked for a message, or got one.
  @safe @exclusivity(unchecked) private var askedAt: UInt64?

  override var lastTakenMs: UInt64? { askedAt.map { $0 / 1_000_000 } }

  func begin(_ id: MailboxID) {
    self.id = id
    AloftEngine.EventLoop.current?.suspendMailbox(id)
  }

  /// Takes a message that has arrived already.
  func take() -> MessageBlock? {
    guard let id, let loop = AloftEngine.EventLoop.current else { return nil }
    askedAt = loop.turnTime
    return loop.takeMessage(id)
  }

  func next(on loop: EventLoop) async -> MessageBlock? {
    try? await loop.reply {
      self.wait($0)
    } cancelled: { _ in
      self.reader = nil
      if let id = self.id { AloftEngine.EventLoop.current?.suspendMailbox(id) }
    }
  }

  private func wait(_ reply: Reply<MessageBlock?>) {
    if reader != nil {
      fatalError("two tasks wait for messages of one AsyncMailbox: let one of them pass them on")
    }
    if let block = take() {
      reply.complete(.success(block))
    } else if let id, !hasEnded {
      reader = reply
      AloftEngine.EventLoop.current?.resumeMailbox(id)
    } else {
      reply.complete(.success(nil))
    }
  }

  override func received(_ batch: inout MessageBatch) {
    guard let reader, let message = batch.next() else { return }
    self.reader = nil
    askedAt = AloftEngine.EventLoop.current?.turnTime
    reader.complete(.success(message.take()))
    AloftEngine.EventLoop.current?.suspendMailbox(batch.mailbox)
  }

  override func closed(_ mailbox: MailboxID, _ reason: MailboxCloseReason) {
    hasEnded = true
    reader?.complete(.success(nil))
    reader = nil
  }
}

extension Runtime {
  /// Opens a mailbox for `async` code, on `loop`, or, without one, on the runtime's loops in turn.
  /// It is closed when the returned object is released.
  public func mailbox(
    _ options: MailboxOptions = .init(), on loop: EventLoop? = nil
  ) async throws -> AsyncMailbox {
    let loop = loop ?? nextEventLoop()
    let options = try options.validated()
    let stream = MailboxStream()
    let mailbox = try await loop.run {
      let mailbox = try loop.openMailbox(options, stream, context: 0)
      stream.begin(mailbox.id)
      return mailbox
    }
    return AsyncMailbox(mailbox, on: loop, stream)
  }
}
