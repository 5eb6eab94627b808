// Appending to bytes that are to be sent or kept.

extension [UInt8] {
  /// A copy of `bytes`.
  package init(copying bytes: RawSpan) {
    self = unsafe bytes.withUnsafeBytes { unsafe [UInt8]($0) }
  }

  /// Appends a part of `bytes`.
  @inlinable
  package mutating func append(_ bytes: RawSpan, _ range: Range<Int>) {
    unsafe bytes.withUnsafeBytes { buffer in
      unsafe append(contentsOf: UnsafeRawBufferPointer(rebasing: buffer[range]))
    }
  }

  /// Prepares for `arrived` more bytes, which are the first of `announced` ones. A peer may
  /// announce what it never sends, so the capacity is at most 16 times what it has sent.
  @inline(__always)
  package mutating func reserve(_ arrived: Int, ofAnnounced announced: Int) {
    guard announced > arrived, count + arrived > capacity else { return }
    reserveCapacity(count + Swift.min(announced, 15 * count + 16 * arrived))
  }

  package mutating func append(_ text: StaticString) {
    unsafe append(
      contentsOf: UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
  }

  mutating func append(decimal value: Int) {
    if value >= 10 { append(decimal: value / 10) }
    append(UInt8(ascii: "0") + UInt8(value % 10))
  }
}
