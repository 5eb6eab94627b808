/// The kind of a connection's last writes, with the messages that were read after them.
struct Exchange: Hashable {
  /// A Bloom filter of the writes' first words.
  var words: UInt64 = 0
  var reads: Int = 0
  /// The words of earlier writes, if there were fewer reads than those.
  var earlierWords: UInt64 = 0

  private static let wordBytesMax: Int = 12

  /// A first word is a write's first byte and the letters behind it: a command, or an opcode.
  mutating func add(_ bytes: [UInt8]) {
    var hash: UInt64 = UInt64(bytes.first ?? 0)
    for byte in bytes.prefix(Self.wordBytesMax).dropFirst() {
      guard (byte | 0x20) &- UInt8(ascii: "a") < 26 else { break }
      hash = hash &* 257 &+ UInt64(byte)
    }
    hash = (hash &+ 1) &* 0x9E37_79B9_7F4A_7C15
    words |= 1 &<< (hash &>> 58) | 1 &<< (hash &>> 52) | 1 &<< (hash &>> 46)
  }
}
