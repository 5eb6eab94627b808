extension UnsafeRawBufferPointer {
  /// Whether the bytes are equal. It doesn't stop at a difference, so the compiler can compare many
  /// words at a time: entries and states have thousands, and are often equal.
  package func isSame(as other: UnsafeRawBufferPointer) -> Bool {
    guard count == other.count else { return false }
    var difference: UInt64 = 0
    for word in 0..<count / 8 {
      difference |=
        unsafe loadUnaligned(fromByteOffset: word &* 8, as: UInt64.self)
        ^ other.loadUnaligned(fromByteOffset: word &* 8, as: UInt64.self)
    }
    for at in (count & ~7)..<count where unsafe self[at] != other[at] { return false }
    return difference == 0
  }

  /// The same for an array.
  package func isSame(as other: [UInt8]) -> Bool {
    unsafe other.withUnsafeBytes { unsafe isSame(as: $0) }
  }
}

extension [UInt8] {
  /// The same as `==`, which takes one byte at a time.
  package func isSame(as other: [UInt8]?) -> Bool {
    guard let other, count == other.count else { return false }
    return unsafe withUnsafeBytes { own in
      unsafe other.withUnsafeBytes {
        unsafe own.baseAddress == $0.baseAddress || own.isSame(as: $0)
      }
    }
  }
}
