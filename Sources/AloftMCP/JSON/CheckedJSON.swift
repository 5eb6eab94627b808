/// Steps over JSON that has been checked, without reading what is in it.
extension RawSpan {
  func byte(_ index: Int) -> UInt8 { unsafe unsafeLoad(fromByteOffset: index, as: UInt8.self) }

  func isEqual(_ range: Range<Int>, _ name: [UInt8]) -> Bool {
    guard range.count == name.count else { return false }
    for index in name.indices where byte(range.lowerBound + index) != name[index] { return false }
    return true
  }

  /// A whole number of up to 18 digits; nil for all others.
  func shortInteger(_ range: Range<Int>) -> Int? {
    let isNegative = byte(range.lowerBound) == UInt8(ascii: "-")
    let digits = (range.lowerBound + (isNegative ? 1 : 0))..<range.upperBound
    guard 1...18 ~= digits.count else { return nil }
    var value = 0
    for at in digits {
      let digit = byte(at) &- UInt8(ascii: "0")
      guard digit < 10 else { return nil }
      value = value * 10 + Int(digit)
    }
    return isNegative ? -value : value
  }

  /// Where a string's text first needs a look, from `start` on: at a quote, a backslash, a control
  /// character or a byte beyond ASCII. Looks at eight bytes at a time, also behind `end`. Swift's
  /// SIMD types are many times slower here.
  @inline(__always)
  func endOfPlainText(from start: Int, before end: Int) -> Int {
    precondition(start >= 0 && end <= byteCount)
    return unsafe withUnsafeBytes { unsafe Self.endOfPlainText($0, from: start, before: end) }
  }

  @inline(__always)
  private static func endOfPlainText(
    _ text: UnsafeRawBufferPointer, from start: Int, before end: Int
  ) -> Int {
    let lastWord = Swift.min(end &- 1, text.count &- 8)
    guard let text = text.baseAddress else { return start }
    let ones: UInt64 = 0x0101_0101_0101_0101
    var at = start
    while at <= lastWord {
      let word = unsafe UInt64(
        littleEndian: text.loadUnaligned(fromByteOffset: at, as: UInt64.self))
      // Each term sets the top bit of the first byte that it looks for, and maybe of later ones.
      // Without its second bit a quote is a space, next to the control characters.
      let found = ((word ^ ones &* 0x02) &- ones &* 0x21) | ((word ^ ones &* 0x5C) &- ones) | word
      let tops = found & (ones &* 0x80)
      if tops != 0 { return Swift.min(at &+ tops.trailingZeroBitCount / 8, end) }
      at &+= 8
    }
    while at < end {
      let byte = unsafe text.load(fromByteOffset: at, as: UInt8.self)
      guard 0x20..<0x80 ~= byte, byte != 0x22, byte != 0x5C else { break }
      at &+= 1
    }
    return Swift.min(at, end)
  }

  /// Where the next line end is, from `start` on.
  func endOfLine(from start: Int, before end: Int) -> Int {
    let ones: UInt64 = 0x0101_0101_0101_0101
    var at = start
    while end - at >= 8 {
      let word = unsafe UInt64(
        littleEndian: unsafeLoadUnaligned(fromByteOffset: at, as: UInt64.self))
      // Line ends are below a space, as little else is.
      if (word &- ones &* 0x20) & ~word & (ones &* 0x80) != 0 { break }
      at += 8
    }
    while at < end, byte(at) != 0x0A, byte(at) != 0x0D { at += 1 }
    return at
  }

  /// Where ASCII goes on, from `start` on.
  func endOfMultibyteText(from start: Int, before end: Int) -> Int {
    var at = start
    while at < end, byte(at) >= 0x80 { at += 1 }
    return at
  }

  /// Where the string ends whose text begins at `start`: at its last quote.
  @inline(__always)
  func endOfString(from start: Int, before end: Int) -> Int {
    var at = endOfPlainText(from: start, before: end)
    while at < end, byte(at) != 0x22 {
      at = byte(at) == 0x5C ? at + 2 : endOfMultibyteText(from: at, before: end)
      at = endOfPlainText(from: at, before: end)
    }
    return Swift.min(at, end)
  }

  /// Where the value ends that begins at `start`.
  func endOfValue(from start: Int, before end: Int) -> Int {
    var at = start
    var depth = 0
    while at < end {
      switch byte(at) {
      case UInt8(ascii: "\""):
        at = endOfString(from: at + 1, before: end)
        if depth == 0 { return Swift.min(at + 1, end) }
      case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
      case UInt8(ascii: "}"), UInt8(ascii: "]"):
        // Behind a number, the end of what it is in.
        if depth == 0 { return at }
        depth -= 1
        if depth == 0 { return at + 1 }
      case UInt8(ascii: ","), 0x20, 0x0A, 0x0D, 0x09:
        if depth == 0 { return at }
      default: break
      }
      at += 1
    }
    return end
  }

  /// The next byte from `start` on that is neither space nor `separator`.
  func nextPart(from start: Int, before end: Int, behind separator: UInt8) -> Int {
    var at = start
    while at < end, byte(at) <= 0x20 || byte(at) == separator { at += 1 }
    return at
  }
}
