/// Some of a pool's slots, a bit each: of 4,096 the first is found in 64 steps at most, whichever
/// were taken out before.
package struct SlotSet {
  private var words: [UInt64]

  /// With all slots below `count` in it.
  package init(all count: Int) {
    words = Array(repeating: .max, count: (count + 63) / 64)
    if count % 64 > 0 { words[words.count - 1] = 1 << UInt64(count % 64) - 1 }
  }

  package var first: Int? {
    words.firstIndex { $0 != 0 }.map { 64 * $0 + words[$0].trailingZeroBitCount }
  }

  package mutating func insert(_ slot: Int) { words[slot / 64] |= 1 << UInt64(slot % 64) }
  package mutating func remove(_ slot: Int) { words[slot / 64] &= ~(1 << UInt64(slot % 64)) }
}
