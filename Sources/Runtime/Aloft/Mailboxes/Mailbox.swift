internal import AloftAtomics
public import AloftEngine
public import AloftQueue

/// A mailbox: a value of eight bytes that may be copied, kept, and sent to from any thread.
///
/// It identifies a mailbox and doesn't keep it alive. Once the mailbox has ended, every send
/// returns `closed`. A handle is never reused for another mailbox.
///
/// ```swift
/// let orders = try await runtime.mailbox(.init(capacity: 10_000), handler: Orders())
/// guard orders.send(bytes) == .accepted else { … }
/// ```
/// **Threads**: any, unless a comment says otherwise. Messages between loops of one runtime are
/// gathered and handed over together, without a lock, at the end of the turn at the latest. On the
/// mailbox's own loop no atomic operation is needed; other threads need a few. **Blocking**: no
/// call blocks.
public struct Mailbox: Hashable, Sendable {
  @usableFromInline let id: MailboxID

  @inline(__always)
  init(_ id: MailboxID) { self.id = id }

  /// The 64 bits of the handle: node 8, loop 8, slot 24, generation 24.
  public var rawValue: UInt64 { id.rawValue }

  /// Accepts any 64 bits. With bits that identify no mailbox, sends return `closed`.
  @inlinable
  public init(rawValue: UInt64) { id = MailboxID(rawValue: rawValue) }

  /// Whether it accepts messages at this moment. For a mailbox of another node that is whether
  /// the link to that node does.
  public var isOpen: Bool { MailboxAdmission.isReachable(id) }

  /// Sends a message. One that isn't accepted is released. A mailbox of another node answers
  /// `closed` to a message of more than 64 MiB.
  @discardableResult
  @inline(__always)
  public func send(
    _ message: consuming Message, priority: MessagePriority = .normal
  ) -> SendResult {
    MessageRouter.send(message, to: id, priority: priority.rawValue)
  }

  /// Sends a message and sets the variable to nil. A message that isn't accepted stays there.
  @discardableResult
  public func send(
    offering message: inout Message?, priority: MessagePriority = .normal
  ) -> SendResult {
    guard let block = message.take()?.take() else { return .accepted }
    let result = MessageRouter.send(block, to: id, priority: priority.rawValue)
    if result != .accepted { message = Message(adopting: block) }
    return result
  }

  /// Sends a copy of `bytes`.
  @discardableResult
  @inlinable @inline(__always)
  public func send(_ bytes: RawSpan, priority: MessagePriority = .normal) -> SendResult {
    unsafe bytes.withUnsafeBytes { unsafe id.send(copying: $0, priority: priority.rawValue) }
  }

  /// Sends an array of bytes: `send([1, 2])` sends two bytes.
  @discardableResult
  public func send(_ bytes: [UInt8], priority: MessagePriority = .normal) -> SendResult {
    send(unsafe bytes.span.bytes, priority: priority)
  }

  /// Sends a text, as UTF-8.
  @discardableResult
  public func send(_ text: String, priority: MessagePriority = .normal) -> SendResult {
    send(unsafe text.utf8.span.bytes, priority: priority)
  }

  /// Calls `body` once when a send that returned `full` is worth another try: on the
  /// calling event loop, or otherwise on the mailbox's. May be called on any thread; never blocks.
  ///
  /// - Parameter body: called with `accepted` when there is room, which another sender may take
  ///   first; with `full` when there was none within `limit`; with `closed` when the mailbox has
  ///   ended. A mailbox without a capacity is waited for while its backlog is above 64 MiB, and
  ///   has room after `limit` anyway.
  public func whenRoom(
    within limit: Duration = .seconds(30), _ body: @escaping @Sendable (SendResult) -> Void
  ) {
    WaitingSenders.awaitCapacity(
      in: id, withinMilliseconds: UInt64(max(0, limit.milliseconds))
    ) { outcome in
      switch outcome {
      case .accepted: body(.accepted)
      case .timedOut: body(.full)
      case .closed, .tooLarge: body(.closed)
      }
    }
  }

  /// Sends as soon as there is room; waiting senders are served in order. Suspends, never blocks.
  /// Messages that the caller sends meanwhile are refused, or arrive later.
  ///
  /// A mailbox without a capacity takes every message. While its backlog is above 64 MiB, this call
  /// first waits, for `limit` at most, and then sends. The task that takes the mailbox's messages
  /// doesn't wait, but its child tasks do.
  ///
  /// - Throws: `timedOut` when there was no room within `limit`, `closed` when the mailbox has
  ///   ended, `messageTooLarge` for more than another node takes. Cancelling the task doesn't end
  ///   the wait, which takes `limit` at most.
  @inlinable @inline(__always)
  public nonisolated(nonsending) func send(
    _ message: consuming Message, priority: MessagePriority = .normal, within limit: Duration
  ) async throws(AloftError) {
    let block: MessageBlock = message.take()
    // An actor is left in any case, so that one which sends in a loop lets its other calls in.
    let actor: (any Actor)? = #isolation
    guard actor == nil, let mustPass: Bool = sendIfRoom(block, priority) else {
      return try await sendWaiting(block, priority, within: limit)
    }
    if mustPass { await EventLoop.current?.pass() }
  }

  /// Returns nil if the send has to wait, and otherwise whether the task should pass.
  @usableFromInline
  func sendIfRoom(_ block: MessageBlock, _ priority: MessagePriority) -> Bool? {
    MessageRouter.sendFromTask(block, to: id, priority: priority.rawValue)
  }

  /// The time limit doesn't depend on the mailbox's loop, which may be blocked.
  private func waitForBacklog(within limit: Duration) async {
    var timeLimit: TimeLimit?
    await Promise.value(ended: ()) { over in
      timeLimit = TimeLimit(after: limit) { over.complete(()) }
      BacklogLimit.wait(for: id, withinMilliseconds: limit.waitMilliseconds) { over.complete(()) }
    }
    timeLimit?.cancel()
  }

  @usableFromInline
  func sendWaiting(
    _ block: MessageBlock, _ priority: MessagePriority, within limit: Duration
  ) async throws(AloftError) {
    let count = unsafe Int(block.header.pointee.count)
    let wait = UInt64(max(0, limit.milliseconds))
    if BacklogLimit.mustWait(toSend: block, to: id), wait > 0 {
      await waitForBacklog(within: limit)
    }
    let outcome = await Promise.value(ended: .closed) { outcome in
      WaitingSenders.send(
        Message(adopting: block), to: id, priority: priority.rawValue, withinMilliseconds: wait
      ) { outcome.complete($0) }
    }
    switch outcome {
    case .accepted: await EventLoop.passIfDue()
    case .timedOut:
      throw AloftError(.timedOut, "the mailbox was full for \(limit)")
    case .closed: throw AloftError(.closed, "the mailbox has ended")
    case .tooLarge: throw RemoteGateways.tooLarge(count, for: id)
    }
  }

  /// Ends the mailbox: from here on, sends return `closed`. The messages that were accepted are
  /// handled first, so flush a `MailboxSender` before. Idempotent. Takes effect at once on the
  /// mailbox's own loop; when called elsewhere, as soon as that loop processes it.
  /// - Parameter drain: if false, the accepted messages are dropped instead, without a report.
  public func close(drain: Bool = true) {
    let id = id
    AloftEngine.EventLoop.withMailboxLoop(id) { loop in
      if drain { loop.mailboxes.close(id, drain: true) } else { loop.mailboxes.discard(id) }
    }
  }

  /// Its counters, or nil when it has ended. Suspends.
  public func statistics() async -> MailboxStatistics? {
    let id = id
    return await Promise.value(ended: nil) { answer in
      AloftEngine.EventLoop.withMailboxLoop(id) { answer.complete($0.mailboxes.statistics(id)) }
    }
  }

  /// The word given when it was opened. 0 on other threads than its loop's, and once it has ended.
  public var context: UInt64 {
    guard let loop = unsafe AloftEngine.EventLoop.unretainedOwner(of: id) else {
      if isOpen { LoopCheck.warn("Mailbox.context", result: "is 0") }
      return 0
    }
    return unsafe loop._withUnsafeGuaranteedRef { $0.mailboxes.context(id) }
  }

  /// Pauses the connection's reads while the mailbox is above its high-water mark. A mailbox may
  /// have many connections, and a connection several mailboxes: it is read while none of them is
  /// above its mark.
  public func attach(_ connection: Connection) {
    let id = id
    AloftEngine.EventLoop.withMailboxLoop(id) { $0.feeders.attach(connection.id, to: id) }
  }

  /// Ends the effect of `attach`. Reads resume if no other mailbox pauses them.
  public func detach(_ connection: Connection) {
    let id = id
    AloftEngine.EventLoop.withMailboxLoop(id) { $0.feeders.detach(connection.id, from: id) }
  }
}

extension EventLoop {
  /// Opens a mailbox on this loop. Must be called on its thread; O(1), some 100 bytes. The handler
  /// is kept until its `closed` has been called.
  /// - Parameter context: a word of the application's, available as `Mailbox.context` and in
  ///   batches.
  /// - Throws: `invalidOption`, `mailboxLimit` when 16,777,216 are open, `closed`.
  public func openMailbox(
    _ options: MailboxOptions = .init(), context: UInt64 = 0, handler: some MailboxHandler
  ) throws(AloftError) -> Mailbox {
    if core.hasEnded { throw .runtimeClosed }
    if !isCurrent { LoopCheck.trap("EventLoop.openMailbox") }
    let key = ObjectIdentifier(handler)
    // One handler serves many mailboxes: what stands between it and the engine is made once.
    let made = core.mailboxes.adapter(for: key) ?? MailboxAdapter(handler)
    let mailbox = try openMailbox(options.validated(), made, context: context)
    core.mailboxes.saveAdapter(made, for: key)
    return mailbox
  }

  /// Opens a mailbox for each of `contexts`, with the same options and handler. They share as much
  /// memory as possible.
  public func openMailboxes(
    _ options: MailboxOptions = .init(), contexts: Range<UInt64>, handler: some MailboxHandler
  ) throws(AloftError) -> [Mailbox] {
    let options = try options.validated()
    let adapter = MailboxAdapter(handler)
    if core.hasEnded, !contexts.isEmpty { throw .runtimeClosed }
    if !isCurrent, !contexts.isEmpty { LoopCheck.trap("EventLoop.openMailboxes") }
    var mailboxes: [Mailbox] = []
    mailboxes.reserveCapacity(contexts.count)
    for context in contexts {
      mailboxes.append(try openMailbox(options, adapter, context: context))
    }
    return mailboxes
  }

  @inline(__always)
  func openMailbox(
    _ limits: MailboxLimits, _ handler: AloftEngine.MailboxHandler, context: UInt64
  ) throws(AloftError) -> Mailbox {
    Mailbox(try core.mailboxes.open(limits, handler: handler, context: context))
  }
}

extension Runtime {
  /// Opens a mailbox on `loop`, or, without one, on the runtime's loops in turn. See
  /// `EventLoop.openMailbox`.
  public func mailbox(
    _ options: MailboxOptions = .init(), on loop: EventLoop? = nil, context: UInt64 = 0,
    handler: some MailboxHandler
  ) async throws -> Mailbox {
    let loop = loop ?? nextEventLoop()
    let options = try options.validated()
    let adapter = MailboxAdapter(handler)
    return try await loop.run { try loop.openMailbox(options, adapter, context: context) }
  }
}

/// The order in which the waiting messages of a mailbox are handled: more urgent ones first.
///
/// After 31 messages in a row that overtook less urgent ones, the message that has waited longest
/// is next, whatever its priority, so that none waits for ever.
public enum MessagePriority: UInt8, Sendable, Hashable, CaseIterable {
  /// Handled before all others.
  case urgent = 0
  /// The default.
  case normal = 1
  /// Handled after `normal` ones.
  case low = 2
  /// Handled when nothing else waits.
  case lowest = 3
}
