import CAloftSystem

/// CRC-32C (Castagnoli), as in RFC 3720.
package enum Checksum {
  /// Eight tables of 256 entries: the second has the effect of a byte one place further on, and so
  /// on.
  private static let tables: [UInt32] = {
    var tables = [UInt32](repeating: 0, count: 8 * 256)
    for byte in 0..<256 {
      var value = UInt32(byte)
      for _ in 0..<8 { value = value & 1 == 0 ? value >> 1 : value >> 1 ^ 0x82F6_3B78 }
      tables[byte] = value
    }
    for at in 256..<8 * 256 {
      tables[at] = tables[at - 256] >> 8 ^ tables[Int(tables[at - 256] & 0xFF)]
    }
    return tables
  }()

  package static func of(_ bytes: [UInt8], from start: Int = 0, to end: Int? = nil) -> UInt32 {
    unsafe bytes.withUnsafeBytes {
      unsafe of(UnsafeRawBufferPointer(rebasing: $0[start..<(end ?? $0.count)]))
    }
  }

  /// - Parameter sum: the checksum of the preceding bytes.
  package static func of(_ bytes: UnsafeRawBufferPointer, after sum: UInt32 = 0) -> UInt32 {
    var sum: UInt32 = sum
    if unsafe aloft__crc32c(&sum, bytes.baseAddress, bytes.count) { return sum }
    return unsafe byTables(bytes, after: sum)
  }

  /// For processors without the instruction: eight bytes at a time (Kounavis and Berry, 2005).
  package static func byTables(_ bytes: UnsafeRawBufferPointer, after sum: UInt32) -> UInt32 {
    unsafe tables.withUnsafeBufferPointer { tables in
      var value = ~sum
      var at = 0
      func table(_ number: Int, _ word: UInt64, _ shift: UInt64) -> UInt32 {
        unsafe tables[number * 256 + Int(truncatingIfNeeded: word >> shift & 0xFF)]
      }
      while at + 8 <= bytes.count {
        let next = unsafe bytes.loadUnaligned(fromByteOffset: at, as: UInt64.self)
        let word = UInt64(littleEndian: next) ^ UInt64(value)
        value =
          table(7, word, 0) ^ table(6, word, 8) ^ table(5, word, 16) ^ table(4, word, 24)
          ^ table(3, word, 32) ^ table(2, word, 40) ^ table(1, word, 48) ^ table(0, word, 56)
        at += 8
      }
      while at < bytes.count {
        value = unsafe value >> 8 ^ tables[Int(UInt8(truncatingIfNeeded: value) ^ bytes[at])]
        at += 1
      }
      return ~value
    }
  }
}
