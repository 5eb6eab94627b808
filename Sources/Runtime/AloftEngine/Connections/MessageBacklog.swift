import AloftQueue

/// Messages that wait for their reader, as frames: four bytes of length, big-endian, then the
/// message. They lie one behind the other in pieces of the loop's own message memory. So a small
/// one costs no allocation before it is asked for, and a connection without any holds no memory.
@safe
package struct MessageBacklog: ~Copyable {
  /// The oldest piece, which is read, and the newest, which has room left.
  private var oldest: MessageBlock?
  private var newest: MessageBlock?
  private var readAt: UnsafeMutableRawPointer?
  private var writeAt: UnsafeMutableRawPointer?
  private var room = 0
  /// All that waits, with its lengths.
  package private(set) var byteCount = 0

  private static let head = 4

  package init() {}

  deinit {
    var next = oldest
    while let piece = next {
      next = Self.next(piece)
      MessageBlock.release(piece)
    }
  }

  package mutating func append(_ message: UnsafeRawBufferPointer) {
    let at = unsafe makeRoom(Self.head + message.count)
    unsafe at.storeBytes(of: UInt32(message.count).bigEndian, as: UInt32.self)
    if let bytes = message.baseAddress {
      unsafe (at + Self.head).copyMemory(from: bytes, byteCount: message.count)
    }
  }

  package mutating func append(frames: UnsafeRawBufferPointer) {
    guard let bytes = frames.baseAddress else { return }
    unsafe makeRoom(frames.count).copyMemory(from: bytes, byteCount: frames.count)
  }

  /// The oldest message, until it is removed.
  package var first: UnsafeRawBufferPointer? {
    guard let at = unsafe readAt else { return nil }
    let count = unsafe Int(at.loadUnaligned(as: UInt32.self).bigEndian)
    return unsafe UnsafeRawBufferPointer(start: at + Self.head, count: count)
  }

  package mutating func removeFirst() {
    guard let message = unsafe first, let at = unsafe readAt else { return }
    let next = unsafe at + Self.head + message.count
    unsafe readAt = next
    byteCount -= Self.head + message.count
    if unsafe next == writeAt || next == end { dropPiece() }
  }

  /// Removes the beginning of the oldest message, or all of it.
  package mutating func removeFirst(bytes count: Int) {
    guard let message = unsafe first, let at = unsafe readAt, count < message.count else {
      return removeFirst()
    }
    let rest: UInt32 = UInt32(message.count - count)
    unsafe (at + count).storeBytes(of: rest.bigEndian, as: UInt32.self)
    unsafe readAt = at + count
    byteCount -= count
  }

  package mutating func popFirst() -> [UInt8]? {
    guard let message = unsafe first.map({ unsafe Array($0) }) else { return nil }
    removeFirst()
    return message
  }

  /// Of the oldest piece, once there is a newer one.
  private var end: UnsafeMutableRawPointer? {
    guard let header = unsafe oldest?.header, unsafe header.pointee.link != 0 else { return nil }
    return unsafe header.pointee.bytes + Int(header.pointee.count)
  }

  private static func next(_ piece: MessageBlock) -> MessageBlock? {
    unsafe UnsafeMutablePointer(bitPattern: piece.header.pointee.link).map { unsafe .init($0) }
  }

  /// Returns memory for this number of bytes.
  private mutating func makeRoom(_ count: Int) -> UnsafeMutableRawPointer {
    if room < count || newest == nil { addPiece(count) }
    let at = unsafe writeAt!
    unsafe writeAt = at + count
    room -= count
    byteCount += count
    return unsafe at
  }

  private mutating func addPiece(_ count: Int) {
    room = max(count, oldest == nil ? 960 : FrameDecoder.batchBytesMax)
    let piece = MessageMemory.newMessage(count: room)
    unsafe piece.header.pointee.link = 0
    if let newest {
      unsafe newest.header.pointee.count = UInt32(writeAt! - newest.header.pointee.bytes)
      unsafe newest.header.pointee.link = UInt(bitPattern: piece.header)
    } else {
      oldest = piece
      unsafe readAt = piece.header.pointee.bytes
    }
    newest = piece
    unsafe writeAt = piece.header.pointee.bytes
  }

  private mutating func dropPiece() {
    guard let piece = oldest else { return }
    oldest = Self.next(piece)
    unsafe readAt = oldest?.header.pointee.bytes
    if oldest == nil {
      (newest, room) = (nil, 0)
      unsafe writeAt = nil
    }
    MessageBlock.release(piece)
  }
}
