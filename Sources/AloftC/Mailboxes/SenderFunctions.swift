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
  unsafe SenderBox.ask(sender) { $0.sender.flush() ? ALOFT_OK : ALOFT_EAGAIN }
}
