public import AloftQueue

/// A message for a mailbox of a peer.
@safe
@usableFromInline
package struct Post {
  /// The mailbox's ID on its own node.
  @usableFromInline package var mailbox: UInt64
  @usableFromInline package var tag: UInt64
  /// 0, served first, to 3.
  @usableFromInline package var priority: UInt8
  /// Valid until the call that got them returns.
  @usableFromInline package var bytes: UnsafeRawBufferPointer
  /// The block that contains the bytes, if it may be retained.
  @usableFromInline package var holder: MessageBlock?

  @inlinable
  package init(
    mailbox: UInt64, tag: UInt64, priority: UInt8, _ bytes: UnsafeRawBufferPointer,
    holder: MessageBlock? = nil
  ) {
    self.mailbox = mailbox
    self.tag = tag
    self.priority = priority
    self.holder = holder
    unsafe self.bytes = unsafe bytes
  }
}

/// The header before each message of a `posts` record, little-endian:
///
///     [ length 2 ][ flags 1 ][ 0 ][ mailbox 8, if it is another than before ][ tag 8, if not 0 ]
///
/// The flags have the priority in their lowest two bits.
@usableFromInline
package enum PostHeader {
  @inlinable static var bytes: Int { 4 }
  /// With all optional fields.
  package static let bytesMax = 20
  @inlinable static var hasMailbox: UInt8 { 4 }
  @inlinable static var hasTag: UInt8 { 8 }
  /// Maximum number of bytes of a message, because its length has 16 bits.
  static let messageMax = 0xFFFF

  /// Writes the header of a message; returns the address behind it.
  @inline(__always)
  package static func store(
    _ post: Post, namesMailbox: Bool, to memory: UnsafeMutableRawPointer
  ) -> UnsafeMutableRawPointer {
    var flags = post.priority & 3
    var end = unsafe memory + bytes
    if namesMailbox {
      flags |= hasMailbox
      unsafe end.storeBytes(of: post.mailbox.littleEndian, as: UInt64.self)
      unsafe end += 8
    }
    if post.tag != 0 {
      flags |= hasTag
      unsafe end.storeBytes(of: post.tag.littleEndian, as: UInt64.self)
      unsafe end += 8
    }
    let word = unsafe UInt32(truncatingIfNeeded: post.bytes.count) | UInt32(flags) << 16
    unsafe memory.storeBytes(of: word.littleEndian, as: UInt32.self)
    return unsafe end
  }
}

/// Reads the messages of a `posts` record, one after the other.
@safe
@usableFromInline
package struct PostReader {
  @usableFromInline var at: UnsafeRawPointer?
  @usableFromInline let end: UnsafeRawPointer?
  @usableFromInline var mailbox: UInt64 = 0
  @usableFromInline var hasMailbox = false
  /// A message that arrived in a record of its own.
  private var single: Post?
  /// The number of messages that have been read.
  @usableFromInline package var count = 0
  /// The next bytes are malformed.
  package private(set) var isBroken = false

  package init(_ body: UnsafeRawBufferPointer) {
    unsafe at = body.baseAddress
    unsafe end = body.baseAddress.map { unsafe $0 + body.count }
  }

  package init(_ post: Post) {
    unsafe at = nil
    unsafe end = nil
    single = post
  }

  /// The next message; nil at the end, and where the bytes are malformed.
  @inlinable @inline(__always)
  package mutating func next() -> Post? {
    guard let start = unsafe at, let end = unsafe end, unsafe start < end else {
      return takeSingle()
    }
    guard unsafe end - start >= PostHeader.bytes else { return broken() }
    let word = unsafe UInt32(littleEndian: start.loadUnaligned(as: UInt32.self))
    let flags = UInt8(truncatingIfNeeded: word &>> 16)
    let length = Int(word & 0xFFFF)
    // Bits that no version uses may get a meaning in the next one.
    guard word &>> 20 == 0 else { return broken() }
    var next = unsafe start + PostHeader.bytes
    if flags & PostHeader.hasMailbox != 0 {
      guard unsafe end - next >= 8 else { return broken() }
      mailbox = unsafe UInt64(littleEndian: next.loadUnaligned(as: UInt64.self))
      hasMailbox = true
      unsafe next += 8
    }
    var tag: UInt64 = 0
    if flags & PostHeader.hasTag != 0 {
      guard unsafe end - next >= 8 else { return broken() }
      tag = unsafe UInt64(littleEndian: next.loadUnaligned(as: UInt64.self))
      unsafe next += 8
    }
    guard hasMailbox, unsafe end - next >= length else { return broken() }
    unsafe at = next + length
    count &+= 1
    return unsafe Post(
      mailbox: mailbox, tag: tag, priority: flags & 3,
      UnsafeRawBufferPointer(start: next, count: length))
  }

  @usableFromInline @inline(never)
  mutating func broken() -> Post? {
    isBroken = true
    unsafe at = nil
    return nil
  }

  @usableFromInline
  mutating func takeSingle() -> Post? {
    guard let post = single else { return nil }
    single = nil
    count = 1
    return post
  }
}
