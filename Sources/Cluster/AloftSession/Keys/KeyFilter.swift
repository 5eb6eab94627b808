/// A Bloom filter of keys with all bits of a key in one word.
struct KeyFilter {
  static let bytesPerKey: Int = 2

  private var words: [UInt64]

  /// - Parameter count: the number of keys that will be added; a power of two, at least 4.
  init(count: Int) { words = Array(repeating: 0, count: count * Self.bytesPerKey / 8) }

  mutating func add(_ key: UInt64) {
    let (index, bits): (Int, UInt64) = place(of: key)
    words[index] |= bits
  }

  func mayContain(_ key: UInt64) -> Bool {
    let (index, bits): (Int, UInt64) = place(of: key)
    return words[index] & bits == bits
  }

  /// Keys needn't be random, so they are mixed first.
  private func place(of key: UInt64) -> (index: Int, bits: UInt64) {
    let hash: UInt64 = (key ^ key &>> 32) &* 0x9E37_79B9_7F4A_7C15
    let high: UInt64 = 1 &<< (hash &>> 58) | 1 &<< (hash &>> 52)
    let low: UInt64 = 1 &<< (hash &>> 46) | 1 &<< (hash &>> 40)
    return (Int(truncatingIfNeeded: hash &>> 24) & (words.count - 1), high | low)
  }
}
