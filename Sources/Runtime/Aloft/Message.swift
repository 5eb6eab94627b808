public import AloftEngine
public import AloftQueue

extension Message {
  /// A message with a copy of `bytes`. Any thread; O(n), some nanoseconds for few bytes.
  public init(copying bytes: RawSpan) {
    self.init(
      adopting: unsafe bytes.withUnsafeBytes {
        unsafe MessageMemory.newMessage(copying: $0)
      })
  }

  /// A message with a copy of an array's bytes.
  public init(copying bytes: [UInt8]) { self.init(copying: unsafe bytes.span.bytes) }

  /// A message with a text, as UTF-8.
  public init(copying text: String) { self.init(copying: unsafe text.utf8.span.bytes) }

  /// The bytes as a text. Whatever isn't valid UTF-8 is replaced by U+FFFD. O(n).
  public var text: String { unsafe withUnsafeBytes { unsafe String(decoding: $0, as: UTF8.self) } }

  /// The bytes as a text; nil unless they are valid UTF-8. O(n).
  public var validatedText: String? {
    unsafe withUnsafeBytes { unsafe String(validating: $0, as: UTF8.self) }
  }

  /// A copy of the bytes. O(n).
  public var byteArray: [UInt8] { unsafe withUnsafeBytes { unsafe Array($0) } }

  /// A message of up to `capacity` bytes, which `body` writes; its length is the number of bytes
  /// written. Any thread. Errors of `body` are rethrown.
  public init<Failure: Error>(
    capacity: Int, initializingWith body: (inout OutputRawSpan) throws(Failure) -> Void
  ) throws(Failure) {
    try self.init(filling: MessageMemory.newMessage(count: capacity), by: body)
  }

  /// Takes over a new block, whose count is its capacity.
  init<Failure: Error>(
    filling block: MessageBlock, by body: (inout OutputRawSpan) throws(Failure) -> Void
  ) throws(Failure) {
    let message = Message(adopting: block)
    let buffer = unsafe UnsafeMutableRawBufferPointer(
      start: message.block.header.pointee.bytes, count: message.count)
    var output = unsafe OutputRawSpan(buffer: buffer, initializedCount: 0)
    try body(&output)
    unsafe message.block.header.pointee.count = UInt32(output.finalize(for: buffer))
    self.init(adopting: message.take())
  }
}

extension Connection {
  /// Makes a message of `bytes`: all or a part of those that `received` was called with, during
  /// that call. Must be called on the connection's loop.
  ///
  /// From 1,024 bytes on they aren't copied: the message refers to the memory into which they were
  /// received, and the loop continues with other memory. That memory comes in pieces of 256 KiB, of
  /// which messages may hold 64 for each loop; beyond that, and below 1,024 bytes, the bytes are
  /// copied. `Statistics` counts each kind. O(1), or O(n) for a copy.
  public func takeReceived(_ bytes: RawSpan) -> Message {
    unsafe bytes.withUnsafeBytes { buffer in
      guard let loop = unsafe AloftEngine.EventLoop.unretainedOwner(of: id) else {
        return Message(adopting: unsafe MessageMemory.newMessage(copying: buffer))
      }
      return Message(
        adopting: unsafe loop._withUnsafeGuaranteedRef { unsafe $0.arena.take(buffer) })
    }
  }

  /// Writes all of the message or nothing, and releases it in either case; `write(offering:)` keeps
  /// a message that isn't accepted. The bytes are sent without a copy. Those that the socket
  /// doesn't take are copied to the connection's queue, as with any write, so a slow peer holds no
  /// message. Messages of up to 1,024 bytes that follow others in the same turn are merged with
  /// them.
  @discardableResult
  public func write(_ message: consuming Message) -> WriteResult {
    let block = message.take()
    let result = ConnectionWriter.write(id, adopting: block)
    if result != .accepted { MessageBlock.release(block) }
    return result
  }

  /// Writes the message and sets the variable to nil. A message that isn't accepted stays there.
  @discardableResult
  public func write(offering message: inout Message?) -> WriteResult {
    offer(&message) { ConnectionWriter.write(id, adopting: $0) }
  }

  /// Writes a frame: four bytes of length, big-endian, and the message; all or nothing. The message
  /// is released in either case.
  @discardableResult
  public func writeFrame(_ message: consuming Message) -> WriteResult {
    var message: Message? = message
    return writeFrame(offering: &message)
  }

  /// Writes a frame and sets the variable to nil. A message that isn't accepted stays there.
  @discardableResult
  public func writeFrame(offering message: inout Message?) -> WriteResult {
    offer(&message) { ConnectionWriter.writeFrame(id, adopting: $0) }
  }

  @inline(__always)
  private func offer(_ message: inout Message?, to write: (MessageBlock) -> WriteResult)
    -> WriteResult
  {
    guard let block = message.take()?.take() else { return .accepted }
    let result = write(block)
    if result != .accepted { message = Message(adopting: block) }
    return result
  }
}
