/// Tells the writes to a session apart that have the same key: 31 bits of a hash of the body. It is
/// stored, so it must never change.
///
/// From format version 8 on it is even, and always refuses other contents. Earlier ones are odd,
/// and refuse them only in a session that was created with strict keys.
enum WriteFingerprint {
  static func exact(_ body: UnsafeRawBufferPointer) -> UInt32 { max(unsafe hash(body) & ~1, 2) }

  static func former(_ body: UnsafeRawBufferPointer) -> UInt32 { unsafe hash(body) | 1 }

  static func isFormer(_ fingerprint: UInt32) -> Bool { fingerprint & 1 != 0 }

  /// Whether an equal value may have had other bytes below format version 8, where JSON could have
  /// the elements of a set in any order. That is possible only for JSON with an array.
  static func mayHaveHadOtherOrder(_ bytes: [UInt8]) -> Bool {
    let (array, object): (UInt8, UInt8) = (UInt8(ascii: "["), UInt8(ascii: "{"))
    return bytes.first == array || bytes.first == object && bytes.contains(array)
  }

  private static func hash(_ body: UnsafeRawBufferPointer) -> UInt32 {
    UInt32(truncatingIfNeeded: SipHash(key: (0, 0)).short(unsafe Array(body)))
  }
}
