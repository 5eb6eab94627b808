extension JSONScanner {
  /// JavaScript cuts texts between the halves of a surrogate pair, and then writes half of it. This
  /// has the replacement character in place of each half.
  /// - Returns: nil if there is none.
  static func replacingHalfPairs(in bytes: [UInt8]) -> [UInt8]? {
    var mended = bytes
    var isChanged = false
    var at = 0
    while let backslash = bytes[at...].firstIndex(of: UInt8(ascii: "\\")) {
      at = backslash + 2
      guard let unit = escapedUnit(bytes, backslash) else {
        guard at < bytes.count else { break }
        continue
      }
      at = backslash + 6
      guard 0xD800...0xDFFF ~= unit else { continue }
      if unit < 0xDC00, let second = escapedUnit(bytes, at), 0xDC00...0xDFFF ~= second {
        at += 6
        continue
      }
      mended.replaceSubrange((backslash + 2)..<at, with: "fffd".utf8)
      isChanged = true
    }
    return isChanged ? mended : nil
  }

  /// The code unit of an escape such as `\u00e9`.
  private static func escapedUnit(_ bytes: [UInt8], _ start: Int) -> UInt32? {
    guard start + 6 <= bytes.count, bytes[start] == UInt8(ascii: "\\"),
      bytes[start + 1] == UInt8(ascii: "u")
    else { return nil }
    var unit: UInt32 = 0
    for byte in bytes[(start + 2)..<(start + 6)] {
      guard let digit = hexDigit(byte) else { return nil }
      unit = unit << 4 | UInt32(digit)
    }
    return unit
  }
}
