/// A checksum of 64 bits, that of backups and of the snapshots in libraft's directories.
/// It detects every change of a single word, and other changes with a probability of 1 - 2^-64.
enum WordSum {
  private static let odd: UInt64 = 0x9e37_79b9_7f4a_7c15

  static func of(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
    var (a, b, c, d) = (UInt64(bytes.count), UInt64(1), UInt64(2), UInt64(3))
    var at = 0
    while at + 32 <= bytes.count {
      unsafe fold(&a, word(bytes, at))
      unsafe fold(&b, word(bytes, at + 8))
      unsafe fold(&c, word(bytes, at + 16))
      unsafe fold(&d, word(bytes, at + 24))
      at += 32
    }
    // The remaining bytes, filled up with zeros.
    var rest: (UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0)
    unsafe withUnsafeMutableBytes(of: &rest) { rest in
      unsafe rest.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes[at...]))
    }
    fold(&a, UInt64(littleEndian: rest.0))
    fold(&b, UInt64(littleEndian: rest.1))
    fold(&c, UInt64(littleEndian: rest.2))
    fold(&d, UInt64(littleEndian: rest.3))
    return [a, b, c, d].reduce(0) { turned(($0 ^ $1) &* odd, 31) }
  }

  static func of(_ bytes: [UInt8]) -> UInt64 { unsafe bytes.withUnsafeBytes { unsafe of($0) } }

  /// The checksum of bytes that follow others with the checksum `sum`.
  static func of(_ bytes: [UInt8], after sum: UInt64) -> UInt64 {
    turned((sum ^ of(bytes)) &* odd, 31)
  }

  @inline(__always)
  private static func word(_ bytes: UnsafeRawBufferPointer, _ at: Int) -> UInt64 {
    unsafe UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: at, as: UInt64.self))
  }

  @inline(__always)
  private static func fold(_ lane: inout UInt64, _ word: UInt64) {
    lane = turned((lane ^ word) &* odd, 29)
  }

  @inline(__always)
  private static func turned(_ value: UInt64, _ bits: UInt64) -> UInt64 {
    value &<< bits | value &>> (64 - bits)
  }
}
