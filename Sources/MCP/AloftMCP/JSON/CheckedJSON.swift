internal import AloftSystem

/// Steps over JSON that has been checked, without reading what is in it.
extension RawSpan {
  @inline(__always)
  func byte(_ index: Int) -> UInt8 { unsafe unsafeLoad(fromByteOffset: index, as: UInt8.self) }

  @inline(__always)
  func isEqual(_ range: Range<Int>, _ name: [UInt8]) -> Bool {
    unsafe name.withUnsafeBytes { unsafe isEqual(range, to: $0) }
  }

  @inline(__always)
  func isEqual(_ range: Range<Int>, _ word: StaticString) -> Bool {
    unsafe isEqual(range, to: .init(start: word.utf8Start, count: word.utf8CodeUnitCount))
  }

  @inline(__always)
  private func isEqual(_ range: Range<Int>, to other: UnsafeRawBufferPointer) -> Bool {
    guard range.upperBound &- range.lowerBound == other.count else { return false }
    precondition(range.lowerBound >= 0 && range.upperBound <= byteCount)
    return unsafe withUnsafeBytes { text in
      guard let text = text.baseAddress, let bytes = other.baseAddress else { return true }
      return unsafe memcmp(text + range.lowerBound, bytes, other.count) == 0
    }
  }

  /// The caller has checked the bounds.
  @inline(__always)
  @unsafe private func uncheckedByte(_ index: Int) -> UInt8 {
    unsafe unsafeLoad(fromUncheckedByteOffset: index, as: UInt8.self)
  }

  /// Whether a string's text is ASCII without escapes.
  func isPlain(_ range: Range<Int>) -> Bool {
    endOfPlainText(from: range.lowerBound, before: range.upperBound) == range.upperBound
  }

  /// A whole number of up to 18 digits; nil for all others.
  @inline(__always)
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

  /// Where the string ends whose text begins at `start`: at its last quote.
  @inline(__always)
  func endOfString(from start: Int, before end: Int) -> Int {
    precondition(start >= 0 && end <= byteCount)
    return unsafe withUnsafeBytes { text in
      guard let base = text.baseAddress else { return end }
      var from: Int = start
      while from < end, let found = unsafe memchr(base + from, 0x22, end &- from) {
        let quote: Int = unsafe base.distance(to: UnsafeRawPointer(found))
        if unsafe quote == from || text[quote &- 1] != 0x5C { return quote }
        // It is escaped if an odd number of backslashes stands before it.
        var first: Int = quote
        while first > from, unsafe text[first &- 1] == 0x5C { first &-= 1 }
        if (quote &- first) & 1 == 0 { return quote }
        from = quote &+ 1
      }
      return end
    }
  }

  /// Where the value ends that begins at `start`.
  @inline(__always)
  func endOfValue(from start: Int, before end: Int) -> Int {
    guard start < end, byte(start) == UInt8(ascii: "\"") else {
      return endOfOtherValue(from: start, before: end)
    }
    return Swift.min(endOfString(from: start &+ 1, before: end) &+ 1, end)
  }

  @inline(never)
  private func endOfOtherValue(from start: Int, before end: Int) -> Int {
    precondition(start >= 0 && end <= byteCount)
    var at = start
    var depth = 0
    while at < end {
      switch unsafe uncheckedByte(at) {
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
  @inline(__always)
  func nextPart(from start: Int, before end: Int, behind separator: UInt8) -> Int {
    precondition(start >= 0 && end <= byteCount)
    var at = start
    while at < end, unsafe uncheckedByte(at) <= 0x20 || uncheckedByte(at) == separator { at &+= 1 }
    return at
  }
}
