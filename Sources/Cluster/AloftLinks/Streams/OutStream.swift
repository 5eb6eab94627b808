import AloftQueue

/// The sending side of a stream, with its waiting messages. A cache line.
///
/// Messages that can't be sent at once are blocks, linked through their headers; a block's `tag`
/// has the number, type and kind (``Waiting``). On an acknowledged stream, messages that were sent
/// stay at the front until the peer has them.
@safe
package struct OutStream {
  /// The number of the next message.
  var sequence: UInt64 = 1
  /// Bytes that may still be sent; and bytes that were sent since the link was established, for
  /// checking the peer's reports.
  var credit = 0
  package var sent: UInt64 = 0
  var first: UInt = 0
  var last: UInt = 0
  /// The first block that has not been sent completely; 0 when all have.
  var next: UInt = 0
  /// The costs of all blocks.
  var queuedBytes: UInt32 = 0
  /// Bytes of `next` that have been sent, when it is sent in fragments.
  var offset: UInt32 = 0
  /// Fragment bytes that the peer has not consumed.
  var fragmentBytes: UInt32 = 0
  /// It is in the ring of streams that have something to send.
  var isActive = false
  /// A send returned `wouldBlock`.
  var isAwaited = false
  /// The peer's room for reassembly was charged for `next`.
  var isCharged = false

  /// Whether a message may be sent at once.
  @inline(__always)
  var isClear: Bool { first == 0 }

  /// The number of a waiting message: the last one below `sequence` with these low bits.
  @inline(__always)
  func number(of waiting: Waiting) -> UInt64 {
    sequence &- ((sequence &- waiting.sequenceLow) & Waiting.sequenceMask)
  }
}

/// A block that waits on a stream.
struct Waiting {
  let block: MessageBlock

  init(_ block: MessageBlock) { self.block = block }

  init?(address: UInt) {
    guard let header = unsafe UnsafeMutablePointer<MessageBlock.Header>(bitPattern: address) else {
      return nil
    }
    unsafe block = MessageBlock(header)
  }

  var address: UInt { unsafe UInt(bitPattern: block.header) }
  /// Bytes before the block's own, if those are stored elsewhere: the extension of a post.
  var leadBytes: Int { unsafe block.header.pointee.region == 0 ? 0 : 16 }
  var lead: UnsafeMutableRawPointer { unsafe block.address + MessageBlock.headerBytes }
  /// All bytes on the wire behind the header.
  var count: Int { unsafe leadBytes + Int(block.header.pointee.count) }
  /// Its share of the stream's limit. A message costs at least a header, so that empty ones fill a
  /// stream, too.
  var cost: UInt32 { UInt32(type == .message ? max(count, RecordHeader.bytes) : count) }
  /// The owner of the block's bytes.
  var holder: MessageBlock {
    unsafe block.header.pointee.region == 0
      ? block : MessageBlock(address: block.header.pointee.region)
  }

  var next: UInt {
    get { unsafe block.header.pointee.link }
    nonmutating set { unsafe block.header.pointee.link = newValue }
  }

  /// The low 48 bits of its number; there is no room for more (`OutStream.number`).
  var sequenceLow: UInt64 { unsafe block.header.pointee.tag >> 16 }
  static let sequenceMask: UInt64 = 0xFFFF_FFFF_FFFF
  var type: RecordType {
    unsafe RecordType(rawValue: UInt8(truncatingIfNeeded: block.header.pointee.tag >> 8))
      ?? .message
  }
  var kind: UInt8 { unsafe UInt8(truncatingIfNeeded: block.header.pointee.tag) }

  /// The number of messages: for a block of posts, how often it has grown.
  var messages: Int { type == .posts ? unsafe Int(block.header.pointee.arrived) : 1 }

  /// A block of posts has one more message.
  func grow(by bytes: Int) {
    unsafe block.header.pointee.count &+= UInt32(truncatingIfNeeded: bytes)
    unsafe block.header.pointee.arrived &+= 1
  }

  func name(_ type: RecordType, kind: UInt8, sequence: UInt64) {
    unsafe block.header.pointee.tag = sequence << 16 | UInt64(type.rawValue) << 8 | UInt64(kind)
    unsafe block.header.pointee.link = 0
  }
}

extension OutStream {
  /// Adds a block at the end.
  mutating func append(_ waiting: Waiting) {
    if let end = Waiting(address: last) {
      end.next = waiting.address
    } else {
      first = waiting.address
    }
    last = waiting.address
    if next == 0 { next = waiting.address }
    queuedBytes += waiting.cost
  }

  /// Removes the first block.
  mutating func removeFirst() -> Waiting? {
    guard let waiting = Waiting(address: first) else { return nil }
    first = waiting.next
    if first == 0 { last = 0 }
    if next == waiting.address { next = first }
    queuedBytes -= waiting.cost
    return waiting
  }

  /// Releases all blocks, and returns the number of their messages.
  mutating func removeAll() -> Int {
    var messages: Int = 0
    while let waiting: Waiting = removeFirst() {
      messages += waiting.messages
      MessageBlock.release(waiting.block)
    }
    return messages
  }

  /// A new link was established: bytes that were sent on the old one don't count any more.
  mutating func begin(credit: Int) {
    self.credit = credit
    sent = 0
    offset = 0
    fragmentBytes = 0
    isActive = false
    isCharged = false
    isAwaited = false
    next = first
  }
}
