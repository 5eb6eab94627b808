internal import AloftAtomics
public import AloftEngine
public import AloftQueue
import Synchronization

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

  deinit {
    let id: MailboxID = mailbox.id
    AloftEngine.EventLoop.withMailboxLoop(id) { $0.mailboxes.abandon(id, because: .released) }
  }

  /// Waits for the next message. Returns nil when the mailbox is closed and empty, or the task is
  /// cancelled.
  @inlinable @inline(__always)
  public nonisolated(nonsending) func next() async -> Message? {
    let actor: (any Actor)? = #isolation
    guard actor == nil else { return await nextOffActor() }
    var mustPass: Bool = false
    if let block: MessageBlock = takeInTurn(&mustPass) { return Message(adopting: block) }
    guard let block: MessageBlock = await wait(passing: mustPass) else { return nil }
    return Message(adopting: block)
  }

  /// Leaves the caller's actor, so that its other calls can run. An actor on the loop may not be
  /// left, so `next` also suspends now and then.
  @usableFromInline @inline(never)
  func nextOffActor() async -> Message? { await next() }

  /// One that is there, on the loop, which others get at now and then, however many there are.
  @usableFromInline
  func takeInTurn(_ mustPass: inout Bool) -> MessageBlock? {
    stream.readingTask.store(CurrentTask.address, ordering: .relaxed)
    guard eventLoop.isCurrent, !CurrentTask.isCancelled else { return nil }
    mustPass = eventLoop.core.scheduler.isTimeToYield(after: 1_024)
    return mustPass ? nil : stream.take()
  }

  @usableFromInline
  nonisolated(nonsending) func wait(passing mustPass: Bool) async -> MessageBlock? {
    if CurrentTask.isCancelled { return nil }
    if mustPass { await eventLoop.pass() }
    return try? await stream.read(on: eventLoop)
  }

  /// Copies of the messages' bytes, until the mailbox closes. Iterate over them once.
  public var messages: Messages { Messages(mailbox: self) }

  /// The messages of a mailbox, in the order in which it delivers them.
  public struct Messages: AsyncSequence, Sendable {
    let mailbox: AsyncMailbox

    public struct AsyncIterator: AsyncIteratorProtocol {
      fileprivate let iteration: Iteration

      public mutating func next() async -> [UInt8]? {
        guard let message = await iteration.mailbox.next() else { return nil }
        return unsafe message.withUnsafeBytes { unsafe Array($0) }
      }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(iteration: .init(mailbox)) }
  }

  /// Lives as long as a loop over the messages, whose body a shutdown waits for.
  fileprivate final class Iteration: Sendable {
    let mailbox: AsyncMailbox

    init(_ mailbox: AsyncMailbox) {
      self.mailbox = mailbox
      mailbox.stream.iterations.add(1, ordering: .relaxed)
    }

    deinit { mailbox.stream.iterations.subtract(1, ordering: .relaxed) }
  }
}

/// Holds its mailbox suspended, and lets one message out for each that is asked for. All state
/// belongs to the mailbox's loop.
final class MailboxStream: AloftEngine.MailboxHandler, LoopStream, @unchecked Sendable {
  // @unchecked: every access is on the loop's thread; the entry for tasks sees to that.
  @safe @exclusivity(unchecked) private var id: MailboxID?
  private var hasEnded = false
  @safe @exclusivity(unchecked) private var reader: StreamReader<MessageBlock>?
  @safe @exclusivity(unchecked) var waitCount: UInt32 = 0
  /// The task has got a message, and hasn't asked for the next one.
  @safe @exclusivity(unchecked) private var isInHand: Bool = false
  /// Any thread: the iterations over the messages that are under way.
  let iterations: Atomic<Int> = .init(0)

  /// Any thread: the address of the task that has asked for a message last.
  let readingTask: Atomic<UInt> = .init(0)

  override func isServed(byTask task: UInt) -> Bool { readingTask.load(ordering: .relaxed) == task }

  /// Only an iteration shows when its task has finished a message.
  override var hasUnfinishedMessages: Bool { isInHand && iterations.load(ordering: .relaxed) > 0 }

  func begin(_ id: MailboxID) {
    self.id = id
    AloftEngine.EventLoop.current?.mailboxes.suspend(id)
  }

  /// Takes a message that has arrived already.
  func take() -> MessageBlock? {
    guard let id, let loop = AloftEngine.EventLoop.current else { return nil }
    let block: MessageBlock? = loop.delivery.take(from: id)
    isInHand = block != nil
    return block
  }

  func withdrawReader() -> StreamReader<MessageBlock>? {
    if let id { AloftEngine.EventLoop.current?.mailboxes.suspend(id) }
    return reader.take()
  }

  func noteCancellation() {}

  func wait(_ reply: StreamReader<MessageBlock>) {
    if reader != nil {
      fatalError("two tasks wait for messages of one AsyncMailbox: let one of them pass them on")
    }
    if let block = take() {
      reply.complete(.success(block))
    } else if let id, !hasEnded {
      reader = reply
      AloftEngine.EventLoop.current?.mailboxes.resume(id)
    } else {
      reply.complete(.success(nil))
    }
  }

  override func received(_ batch: inout MessageBatch) {
    guard let reader, let message = batch.next() else { return }
    self.reader = nil
    isInHand = true
    reader.complete(.success(message.take()))
    AloftEngine.EventLoop.current?.mailboxes.suspend(batch.mailbox)
  }

  override func closed(_ mailbox: MailboxID, _ reason: MailboxCloseReason) {
    hasEnded = true
    reader.take()?.complete(.success(nil))
  }
}

extension Runtime {
  /// Opens a mailbox for `async` code, on `loop`, or, without one, on the runtime's loops in turn.
  /// It ends when the returned object is released. Unread messages are then reported as dropped.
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
