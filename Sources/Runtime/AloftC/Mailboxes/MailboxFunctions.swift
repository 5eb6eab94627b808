import AloftAtomics
import AloftEngine
import AloftQueue
public import CAloft

// `aloft/mailbox.h` is the manual of all of these.

@c @implementation
public func aloft_mailbox_open(
  _ runtime: OpaquePointer!, _ loop: UInt32, _ options: UnsafePointer<aloft_mailbox_options>!,
  _ callbacks: UnsafePointer<aloft_mailbox_callbacks>!, _ context: UnsafeMutableRawPointer!,
  _ mailbox: UnsafeMutablePointer<aloft_mailbox>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    let target = try runtime.loop(at: loop)
    let limits = unsafe try readMailboxOptions(options).validated()
    let handler = unsafe try CallbackMailbox(callbacks, context)
    guard let mailbox = unsafe mailbox else { throw AloftError.null("mailbox") }
    let opened = try target.done { try $0.mailboxes.open(limits, handler: handler) }
    unsafe mailbox.pointee = aloft_mailbox(id: opened.rawValue)
  }
}

// MARK: Sending

@c @implementation
public func aloft_mailbox_send(
  _ mailbox: aloft_mailbox, _ message: OpaquePointer!, _ priority: UInt32
) -> Int32 {
  returning {
    let (block, rank) = (unsafe try MessageBlock.of(message), try readPriority(priority))
    let id = MailboxID(rawValue: mailbox.id)
    return MessageRouter.send(block, to: id, priority: rank).code(of: block.byteCount, to: id)
  }
}

@c @implementation
public func aloft_mailbox_send_bytes(
  _ mailbox: aloft_mailbox, _ data: UnsafeRawPointer!, _ length: Int, _ priority: UInt32
) -> Int32 {
  returning {
    let (bytes, rank) = (unsafe try readBytes(data, length), try readPriority(priority))
    let id = MailboxID(rawValue: mailbox.id)
    return unsafe id.send(copying: bytes, priority: rank).code(of: length, to: id)
  }
}

@c @implementation
public func aloft_mailbox_send_within(
  _ mailbox: aloft_mailbox, _ message: OpaquePointer!, _ priority: UInt32, _ timeout_ms: UInt32,
  _ done: aloft_task!, _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    let (block, rank) = (unsafe try MessageBlock.of(message), try readPriority(priority))
    let promise = unsafe StatusPromise(done, context)
    let id = MailboxID(rawValue: mailbox.id)
    let limit: UInt64 = UInt64(timeout_ms)
    // The caller goes on at once, and its next send must not overtake this one. So a congested
    // mailbox gets the message now, and only the callback waits.
    let mustWait: Bool = unsafe done != nil && BacklogLimit.mustWait(toSend: block, to: id)
    WaitingSenders.send(Message(adopting: block), to: id, priority: rank, withinMilliseconds: limit)
    {
      outcome in
      guard mustWait, outcome == .accepted else { return promise.complete(outcome.code) }
      BacklogLimit.wait(for: id, withinMilliseconds: limit) { promise.complete(outcome.code) }
    }
  }
}

@c @implementation
public func aloft_mailbox_when_room(
  _ mailbox: aloft_mailbox, _ timeout_ms: UInt32, _ task: aloft_task!,
  _ context: UnsafeMutableRawPointer!
) -> Int32 {
  completing {
    guard unsafe task != nil else { throw AloftError.null("task") }
    let promise = unsafe StatusPromise(task, context)
    WaitingSenders.awaitCapacity(
      in: MailboxID(rawValue: mailbox.id), withinMilliseconds: UInt64(timeout_ms)
    ) { promise.complete($0.code) }
  }
}

extension WaitOutcome {
  var code: Int {
    switch self {
    case .accepted: ALOFT_OK
    case .timedOut: ALOFT_ETIMEDOUT
    case .closed: ALOFT_ECLOSED
    case .tooLarge: ALOFT_EMSGSIZE
    }
  }
}

extension SendResult {
  @inline(__always)
  var code: Int { RouteResult(self).code }

  /// The same, which tells a message that is too large for another node from a mailbox that has
  /// ended. `count` is asked only of a message that wasn't accepted.
  @inline(__always)
  func code(of count: @autoclosure () -> Int, to id: MailboxID) -> Int {
    self == .closed && id.node != 0 ? Self.refusal(count(), id) : code
  }

  @inline(never)
  private static func refusal(_ count: Int, _ id: MailboxID) -> Int {
    guard RemoteGateways.limit(below: count, for: id) != nil else { return ALOFT_ECLOSED }
    return RemoteGateways.tooLarge(count, for: id).report()
  }
}

// MARK: On a mailbox

@c @implementation
public func aloft_mailbox_close(_ mailbox: aloft_mailbox, _ drain: Int32) -> Int32 {
  let id = MailboxID(rawValue: mailbox.id)
  guard MailboxAdmission.isOpen(id) else { return Int32(ALOFT_ECLOSED) }
  EventLoop.withMailboxLoop(id) { loop in
    guard drain == 0 else { return loop.mailboxes.close(id, drain: true) }
    loop.mailboxes.abandon(id, because: .closed)
  }
  return Int32(ALOFT_OK)
}

@c @implementation
public func aloft_mailbox_is_open(_ mailbox: aloft_mailbox) -> Int32 {
  MailboxAdmission.isReachable(MailboxID(rawValue: mailbox.id)) ? 1 : 0
}

@c @implementation
public func aloft_mailbox_loop(_ runtime: OpaquePointer!, _ mailbox: aloft_mailbox) -> Int32 {
  unsafe RuntimeHandle.ask(runtime) {
    try $0.position(ofLoop: MailboxID(rawValue: mailbox.id).loop, "mailbox")
  }
}

/// Runs `body` with the mailbox's loop, if this is its thread and the mailbox has not ended.
private func onLoop(
  of mailbox: aloft_mailbox, isQuery: Bool = false, in function: StaticString = #function,
  _ body: (EventLoop, MailboxID) throws -> Void
) -> Int32 {
  returning(in: function) {
    let id = MailboxID(rawValue: mailbox.id)
    guard let loop = EventLoop.current, loop.number == id.loop else {
      if MailboxAdmission.isOpen(id) { throw AloftError.otherLoop("mailbox", isLogged: !isQuery) }
      return ALOFT_ECLOSED
    }
    guard loop.mailboxes.statistics(id) != nil else { return ALOFT_ECLOSED }
    try body(loop, id)
    return ALOFT_OK
  }
}

@c @implementation
public func aloft_mailbox_suspend(_ mailbox: aloft_mailbox) -> Int32 {
  onLoop(of: mailbox) { $0.mailboxes.suspend($1) }
}

@c @implementation
public func aloft_mailbox_resume(_ mailbox: aloft_mailbox) -> Int32 {
  onLoop(of: mailbox) { $0.mailboxes.resume($1) }
}

@c @implementation
public func aloft_mailbox_set_user_data(
  _ mailbox: aloft_mailbox, _ user_data: UnsafeMutableRawPointer!
) -> Int32 {
  let word = UInt64(UInt(bitPattern: user_data))
  return onLoop(of: mailbox) { $0.mailboxes.setContext($1, word) }
}

@c @implementation
public func aloft_mailbox_user_data(_ mailbox: aloft_mailbox) -> UnsafeMutableRawPointer! {
  let id = MailboxID(rawValue: mailbox.id)
  let word = unsafe EventLoop.unretainedOwner(of: id)?
    ._withUnsafeGuaranteedRef { $0.mailboxes.context(id) }
  if word == nil, MailboxAdmission.isOpen(id) {
    _ = AloftError.otherLoop("mailbox", isLogged: false).report()
  }
  return unsafe UnsafeMutableRawPointer(bitPattern: UInt(word ?? 0))
}

@c @implementation
public func aloft_mailbox_attach(
  _ mailbox: aloft_mailbox, _ connection: aloft_connection
) -> Int32 {
  onLoop(of: mailbox) { $0.feeders.attach(ConnectionID(rawValue: connection.id), to: $1) }
}

@c @implementation
public func aloft_mailbox_detach(
  _ mailbox: aloft_mailbox, _ connection: aloft_connection
) -> Int32 {
  onLoop(of: mailbox) { $0.feeders.detach(ConnectionID(rawValue: connection.id), from: $1) }
}

@c @implementation
public func aloft_mailbox_statistics_get(
  _ mailbox: aloft_mailbox, _ statistics: UnsafeMutablePointer<aloft_mailbox_statistics>!
) -> Int32 {
  onLoop(of: mailbox, isQuery: true) { loop, id in
    guard let counts = loop.mailboxes.statistics(id) else { return }
    unsafe try write(aloft_mailbox_statistics(counts), to: statistics)
  }
}

extension aloft_mailbox_statistics {
  fileprivate init(_ counts: MailboxStatistics) {
    self.init()
    received = counts.received
    handled = counts.handled
    dropped = counts.dropped
    refused = counts.refused
    depth = UInt64(counts.depth)
    oldest_age_ms = UInt64(counts.oldestAge.milliseconds)
  }
}
