import AloftAtomics
import AloftQueue

/// Small messages for mailboxes of one loop, by value and in order, in one message block.
///
/// A message in a block of its own takes two cache lines, which cross to the receiving core one
/// after the other, and have to come back. The messages of a packet lie behind each other, so the
/// processor fetches them ahead, and only the packet goes back to its pool.
@safe
struct MessagePacket {
  /// Larger messages travel in blocks of their own.
  static var messageBytesMax: Int { 256 }
  /// With the block's header a power of two, as the pool's blocks are.
  private static var bytesMax: Int { 4_096 - MessageBlock.headerBytes }
  /// Empty ones.
  static var messagesMax: Int { bytesMax / MemoryLayout<Entry>.stride }

  /// What is known of a message; its bytes follow, padded to 8.
  struct Entry {
    var target: MailboxID
    var tag: UInt64
    var count: UInt32
    var priority: UInt8
  }

  /// Its `count` has the bytes in use, its `tag` the number of messages.
  let block: MessageBlock

  init(_ pool: MessagePool) {
    block = pool.allocate(count: Self.bytesMax)
    unsafe block.header.pointee.count = 0
    Prefetch.bytes(Self.aheadBytes, at: start, forWriting: true)
  }

  /// Another core has read these lines last. They are taken back this far ahead of the writes,
  /// which would wait for them one after the other.
  private static var aheadBytes: Int { 1_536 }

  private var start: UInt { block.word &+ UInt(MessageBlock.headerBytes) }

  /// For the receiver, whose `release` writes to the lines.
  func prefetch() {
    unsafe Prefetch.bytes(Int(block.header.pointee.count), at: start, forWriting: true)
  }

  /// For the receiver, when it has copied the messages.
  func release() {
    let header = unsafe block.header
    unsafe Prefetch.evictFromOtherCores(Int(header.pointee.count), at: header.pointee.bytes)
    MessageBlock.release(block)
  }

  init(word: UInt) { block = MessageBlock(address: word & ~ItemTag.mask) }

  var word: UInt { block.word | ItemTag.packet }

  @inline(__always)
  var messageCount: Int { unsafe Int(block.header.pointee.tag) }

  /// False when there is no room.
  @inline(__always)
  func append(_ bytes: UnsafeRawBufferPointer, _ entry: Entry) -> Bool {
    let used = unsafe Int(block.header.pointee.count)
    let end = used &+ Self.stride(bytes.count)
    if end > Self.bytesMax { return false }
    let place = unsafe block.address + (MessageBlock.headerBytes &+ used)
    if used <= Self.bytesMax - Self.aheadBytes - 128 {
      Prefetch.bytes(128, at: UInt(bitPattern: place) &+ UInt(Self.aheadBytes), forWriting: true)
    }
    unsafe place.storeBytes(of: entry, as: Entry.self)
    if let start = bytes.baseAddress {
      unsafe (place + MemoryLayout<Entry>.stride).copyShort(from: start, count: bytes.count)
    }
    unsafe block.header.pointee.count = UInt32(truncatingIfNeeded: end)
    unsafe block.header.pointee.tag &+= 1
    return true
  }

  @inline(__always)
  private static func stride(_ count: Int) -> Int {
    MemoryLayout<Entry>.stride &+ (count &+ 7) & ~7
  }

  @inline(__always)
  func forEachMessage(_ body: (Entry, UnsafeRawPointer) -> Void) {
    var place = unsafe UnsafeRawPointer(block.header.pointee.bytes)
    for _ in 0..<messageCount {
      let entry = unsafe place.load(as: Entry.self)
      unsafe body(entry, place + MemoryLayout<Entry>.stride)
      unsafe place += Self.stride(Int(entry.count))
    }
  }
}
