import AloftEngine
import AloftQueue
public import CAloft

// `aloft/mailbox.h` is the manual of all of these.

/// What an `aloft_sender` points to.
private final class SenderBox: OpaqueObject, @unchecked Sendable {
  // @unchecked: one thread at a time, which is the application's to see to.
  static var parameter: StaticString { "sender" }
  let sender: ForeignSender
  init(_ loops: [EventLoop]) { sender = ForeignSender(loops) }

  func send(_ block: MessageBlock, to mailbox: aloft_mailbox, _ priority: UInt8) -> Int {
    sender.send(block, to: MailboxID(rawValue: mailbox.id), priority: priority).code
  }
}

@c @implementation
public func aloft_sender_create(
  _ runtime: OpaquePointer!, _ sender: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  unsafe RuntimeHandle.with(runtime) { runtime in
    guard let sender = unsafe sender else { throw AloftError.null("sender") }
    unsafe sender.pointee = SenderBox(runtime.loops).handOut()
  }
}

@c @implementation
public func aloft_sender_destroy(_ sender: OpaquePointer!) -> Int32 {
  unsafe SenderBox.destroy(sender)
}

@c @implementation
public func aloft_sender_send(
  _ sender: OpaquePointer!, _ mailbox: aloft_mailbox, _ message: OpaquePointer!, _ priority: UInt32
) -> Int32 {
  returning {
    let box = unsafe try SenderBox.unretained(sender)
    let (block, rank) = (unsafe try MessageBlock.of(message), try readPriority(priority))
    return unsafe box._withUnsafeGuaranteedRef { $0.send(block, to: mailbox, rank) }
  }
}

@c @implementation
public func aloft_sender_send_bytes(
  _ sender: OpaquePointer!, _ mailbox: aloft_mailbox, _ data: UnsafeRawPointer!, _ length: Int,
  _ priority: UInt32
) -> Int32 {
  returning {
    let box = unsafe try SenderBox.unretained(sender)
    let (bytes, rank) = (unsafe try readBytes(data, length), try readPriority(priority))
    return unsafe box._withUnsafeGuaranteedRef {
      unsafe $0.sender.send(copying: bytes, to: MailboxID(rawValue: mailbox.id), priority: rank)
        .code(of: length, to: MailboxID(rawValue: mailbox.id))
    }
  }
}

@c @implementation
public func aloft_sender_flush(_ sender: OpaquePointer!) -> Int32 {
  unsafe SenderBox.with(sender) { $0.sender.flush() }
}

@c @implementation
public func aloft_sender_send_within(
  _ sender: OpaquePointer!, _ mailbox: aloft_mailbox, _ message: OpaquePointer!,
  _ priority: UInt32, _ timeout_ms: UInt32
) -> Int32 {
  unsafe SenderBox.ask(sender) { box in
    let (block, rank) = (unsafe try MessageBlock.of(message), try readPriority(priority))
    try RuntimeHandle.checkProcess()
    try EventLoop.checkMayBlock(": use aloft_mailbox_send_within")
    let id = MailboxID(rawValue: mailbox.id)
    let outcome: WaitOutcome = box.sender.send(
      block, to: id, priority: rank, withinMilliseconds: timeout_ms)
    return outcome == .closed ? SendResult.closed.code(of: block.byteCount, to: id) : outcome.code
  }
}

@c @implementation
public func aloft_sender_flush_within(_ sender: OpaquePointer!, _ timeout_ms: UInt32) -> Int32 {
  unsafe SenderBox.ask(sender) { box in
    try RuntimeHandle.checkProcess()
    try EventLoop.checkMayBlock(": use aloft_loop_when_room")
    return box.sender.flush(withinMilliseconds: timeout_ms) ? ALOFT_OK : ALOFT_ETIMEDOUT
  }
}
