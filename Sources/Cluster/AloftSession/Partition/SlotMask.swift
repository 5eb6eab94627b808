package import AloftMembership

/// A set of slots, one bit each.
package struct SlotMask: Hashable, Sendable {
  /// The lowest slot of a word is its highest bit, as in SQL's bit strings.
  private var words: [UInt64] = Array(repeating: 0, count: Slot.count / 64)
  package private(set) var count: Int = 0

  package init() {}

  package init(_ slots: some Sequence<Slot>) { for slot in slots { insert(slot) } }

  package var isEmpty: Bool { count == 0 }

  @inline(__always)
  private static func bit(_ slot: Slot) -> UInt64 { (1 << 63) &>> UInt64(slot.rawValue & 63) }

  @inline(__always)
  package func contains(_ slot: Slot) -> Bool {
    words[Int(slot.rawValue >> 6)] & Self.bit(slot) != 0
  }

  @inline(__always)
  package mutating func insert(_ slot: Slot) {
    if contains(slot) { return }
    words[Int(slot.rawValue >> 6)] |= Self.bit(slot)
    count += 1
  }

  /// Returns whether it was there.
  @discardableResult
  package mutating func remove(_ slot: Slot) -> Bool {
    guard contains(slot) else { return false }
    words[Int(slot.rawValue >> 6)] &= ~Self.bit(slot)
    count -= 1
    return true
  }

  package func intersection(_ other: SlotMask) -> SlotMask { combined(other) { $0 & $1 } }

  package func subtracting(_ other: SlotMask) -> SlotMask { combined(other) { $0 & ~$1 } }

  private func combined(_ other: SlotMask, _ combine: (UInt64, UInt64) -> UInt64) -> SlotMask {
    var result: SlotMask = SlotMask()
    for place in words.indices {
      result.words[place] = combine(words[place], other.words[place])
      result.count += result.words[place].nonzeroBitCount
    }
    return result
  }

  /// In ascending order.
  package var slots: [Slot] {
    var all: [Slot] = []
    for place in words.indices {
      var word: UInt64 = words[place]
      while word != 0 {
        let slot: Slot = Slot(rawValue: UInt16(64 * place + word.leadingZeroBitCount))
        all.append(slot)
        word &= ~Self.bit(slot)
      }
    }
    return all
  }

  /// Slot 0 is the highest bit of the first byte.
  package var bytes: [UInt8] {
    ByteWriter.array(capacity: Slot.count / 8) { writer in
      for word in words { writer.put(word.byteSwapped) }
    }
  }
}
