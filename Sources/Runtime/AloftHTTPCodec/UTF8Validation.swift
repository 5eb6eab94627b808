internal import CAloftSystem

// Validation of UTF-8 (RFC 3629). The standard library examines text beyond ASCII one byte at a
// time, so it gets only what the vector instructions of `utf8.c` leave.

extension Span<UInt8> {
  /// The number of bytes that are whole, valid characters, and whether the remaining bytes can be
  /// the beginning of a character.
  package var validUTF8Prefix: (count: Int, isTruncated: Bool) {
    let start: Int = unsafe withUnsafeBytes { unsafe aloft__utf8_prefix($0.baseAddress, $0.count) }
    do throws(UTF8.ValidationError) {
      _ = try UTF8Span(validating: extracting(start...))
      return (count, false)
    } catch {
      let isAtEnd: Bool = start + error.byteOffsets.upperBound == count
      return (start + error.byteOffsets.lowerBound, isAtEnd && error.kind == .truncatedScalar)
    }
  }
}

extension String {
  /// A copy of bytes that are known to be valid UTF-8.
  @unsafe
  package init(validUTF8 bytes: UnsafeBufferPointer<UInt8>) {
    var text = unsafe UTF8Span(unchecked: bytes.span)
    // Comparing and hashing are faster for a string that is marked as ASCII.
    _ = text.checkForASCII()
    self.init(copying: text)
  }
}
