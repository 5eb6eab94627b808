import AloftAtomics
import AloftQueue

/// A small message in the ring that all threads share: this word, and its bytes in the cell that
/// belongs to the word's place. One cache line crosses to the loop, and no block has to come back.
///
///     63                  16 15    8 7  6 5        4 3    0
///     [ slot, generation   ] [count] [ 0] [priority] [mark]
struct InlineMessage {
  /// A cell is a cache line.
  static var bytesMax: Int { 64 }
  /// Blocks are aligned to 64 bytes, so the word of no other message has bit 3.
  private static var mark: UInt { ItemTag.message | 8 }

  let word: UInt

  @inline(__always)
  init(to id: MailboxID, count: Int, priority: UInt8) {
    assert(id.node == 0 && count <= Self.bytesMax, "a small message for this node")
    let head: UInt = UInt(truncatingIfNeeded: count) &<< 8 | UInt(priority & 3) &<< 4
    word = UInt(id.rawValue) &<< 16 | head | Self.mark
  }

  /// Nil for a word of another kind.
  @inline(__always)
  init?(word: UInt) {
    guard word & 15 == Self.mark else { return nil }
    self.word = word
  }

  /// For a word that is known to be one.
  @inline(__always)
  init(unchecked word: UInt) { self.word = word }

  var count: Int { Int(word &>> 8 & 0xFF) }
  var priority: UInt8 { UInt8(word &>> 4 & 3) }

  @inline(__always)
  func target(onLoop number: Int) -> MailboxID {
    MailboxID(rawValue: UInt64(truncatingIfNeeded: number) &<< 48 | UInt64(word &>> 16))
  }
}

/// The bytes of a loop's inline messages. Their pages take no memory until they are used.
@safe
struct InlineCells {
  /// 512 KiB. Where more words wait in a larger ring, messages travel in blocks.
  private static var countMax: Int { 8_192 }

  /// A power of two.
  let count: Int
  private let start: UnsafeMutableRawPointer

  init(ringCapacity: Int) {
    count = min(ringCapacity, Self.countMax)
    unsafe start = .allocate(
      byteCount: count * InlineMessage.bytesMax, alignment: InlineMessage.bytesMax)
  }

  func deallocate() { unsafe start.deallocate() }

  /// The cell for an index of the ring.
  @inline(__always)
  subscript(index: UInt) -> UnsafeMutableRawPointer {
    unsafe start + (Int(bitPattern: index) & (count &- 1)) &* InlineMessage.bytesMax
  }
}
