package import AloftEngine
import AloftQueue
public import CAloft

// `aloft/message.h` is the manual of all of these. An `aloft_message *` is a block's address.

extension MessageBlock {
  /// The block behind a pointer of the application's.
  @inline(__always)
  init?(_ pointer: OpaquePointer?) {
    guard let pointer = unsafe pointer else { return nil }
    self.init(address: UInt(bitPattern: pointer))
  }

  /// The same for a parameter that must not be NULL.
  @inline(__always)
  static func of(_ message: OpaquePointer?) throws(AloftError) -> MessageBlock {
    guard let block = unsafe MessageBlock(message) else { throw .null("message") }
    return block
  }

  @inline(__always)
  var pointer: OpaquePointer { unsafe OpaquePointer(header) }

  /// A block with one reference and a copy of a caller's bytes; without any, not initialised.
  @inline(__always)
  static func made(_ data: UnsafeRawPointer?, _ length: Int) throws(AloftError) -> MessageBlock {
    guard unsafe data != nil else {
      try checkLength(length, bytesMax)
      return MessageMemory.newMessage(count: length)
    }
    return unsafe MessageMemory.newMessage(copying: try readBytes(data, length))
  }
}

/// The longest message; longer ones are programming errors rather than messages.
private let bytesMax = 1 << 30

/// Bytes of a caller's.
@inline(__always)
package func readBytes(
  _ data: UnsafeRawPointer?, _ length: Int, max: Int = bytesMax
) throws(AloftError) -> UnsafeRawBufferPointer {
  try checkLength(length, max)
  guard unsafe data != nil || length == 0 else { throw .null("data") }
  return unsafe UnsafeRawBufferPointer(start: data, count: length)
}

@inline(__always)
private func checkLength(_ length: Int, _ max: Int) throws(AloftError) {
  if UInt(bitPattern: length) > UInt(min(max, uncheckedBytesMax)) { try checkLarge(length, max) }
}

/// For more than this the system is asked whether it has the memory for a copy.
private let uncheckedBytesMax = 16 << 20

@inline(never)
private func checkLarge(_ length: Int, _ max: Int) throws(AloftError) {
  guard UInt(bitPattern: length) <= UInt(max) else { throw tooLong(length, max) }
  try SystemMemory.check(bytes: length, for: "a message of \(length) bytes")
}

@inline(never)
private func tooLong(_ length: Int, _ max: Int) -> AloftError {
  AloftError(
    ALOFT_EMSGSIZE,
    "a message must have at most \(max) bytes, not \(UInt(bitPattern: length))")
}

/// A message's priority, checked.
@inline(__always)
func readPriority(_ given: UInt32) throws(AloftError) -> UInt8 {
  let lowest = UInt32(ALOFT_PRIORITY_LOWEST)
  if given > lowest { try AloftError.check(given, 0...lowest, "priority") }
  return UInt8(truncatingIfNeeded: given)
}

@c @implementation
public func aloft_message_create(
  _ data: UnsafeRawPointer!, _ length: Int, _ message: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  completing {
    guard let message = unsafe message else { throw AloftError.null("message") }
    unsafe message.pointee = unsafe try MessageBlock.made(data, length).pointer
  }
}

@c @implementation
public func aloft_message_take(
  _ data: UnsafeRawPointer!, _ length: Int, _ message: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  completing {
    guard let message = unsafe message else { throw AloftError.null("message") }
    guard let loop = EventLoop.current else {
      throw AloftError(ALOFT_EWRONGTHREAD, "the calling thread is no event loop")
    }
    unsafe message.pointee = unsafe loop.arena.take(try readBytes(data, length)).pointer
  }
}

@c @implementation
public func aloft_write_message(
  _ connection: aloft_connection, _ message: OpaquePointer!
) -> Int32 {
  returning {
    let block = unsafe try MessageBlock.of(message)
    return ConnectionWriter.write(ConnectionID(rawValue: connection.id), adopting: block).code
  }
}

@c @implementation
public func aloft_write_message_frame(
  _ connection: aloft_connection, _ message: OpaquePointer!
) -> Int32 {
  returning {
    let block = unsafe try MessageBlock.of(message)
    return ConnectionWriter.writeFrame(ConnectionID(rawValue: connection.id), adopting: block).code
  }
}

@c @implementation
public func aloft_message_retain(_ message: OpaquePointer!) -> OpaquePointer! {
  if let block = unsafe MessageBlock(message) { MessageBlock.retain(block) }
  return unsafe message
}

@c @implementation
public func aloft_message_release(_ message: OpaquePointer!) {
  if let block = unsafe MessageBlock(message) { MessageBlock.release(block) }
}

@c @implementation
public func aloft_message_data(_ message: OpaquePointer!) -> UnsafeMutableRawPointer! {
  unsafe MessageBlock(message)?.header.pointee.bytes
}

@c @implementation
public func aloft_message_length(_ message: OpaquePointer!) -> Int {
  unsafe Int(MessageBlock(message)?.header.pointee.count ?? 0)
}

@c @implementation
public func aloft_message_set_tag(_ message: OpaquePointer!, _ tag: UInt64) -> Int32 {
  completing { unsafe try MessageBlock.of(message).header.pointee.tag = tag }
}

@c @implementation
public func aloft_message_tag(_ message: OpaquePointer!) -> UInt64 {
  unsafe MessageBlock(message)?.header.pointee.tag ?? 0
}
