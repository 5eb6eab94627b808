/// Little-endian numbers, as in files and messages.
extension [UInt8] {
  mutating func put<Number: FixedWidthInteger>(_ number: Number) {
    unsafe Swift.withUnsafeBytes(of: number.littleEndian) { unsafe append(contentsOf: $0) }
  }

  mutating func put<Number: FixedWidthInteger>(_ number: Number, at place: Int) {
    for byte in 0..<Number.bitWidth / 8 {
      self[place + byte] = UInt8(truncatingIfNeeded: number >> (8 * byte))
    }
  }

  /// Nil when there aren't enough bytes.
  func number<Number: FixedWidthInteger>(_ type: Number.Type, at place: Int) -> Number? {
    guard place >= 0, place <= count - Number.bitWidth / 8 else { return nil }
    return unsafe withUnsafeBytes {
      Number(littleEndian: unsafe $0.loadUnaligned(fromByteOffset: place, as: Number.self))
    }
  }
}
