// Looking through received bytes. Every access checks its bounds: a stranger chose the bytes.

extension RawSpan {
  @inline(__always)
  func byte(_ at: Int) -> UInt8 { unsafe unsafeLoad(fromByteOffset: at, as: UInt8.self) }

  @inline(__always)
  private func word(_ at: Int) -> UInt64 {
    unsafe UInt64(littleEndian: unsafeLoadUnaligned(fromByteOffset: at, as: UInt64.self))
  }

  /// The first place from `start` on whose byte is no part of a token; the end if there is none.
  func endOfToken(from start: Int) -> Int {
    var at = start
    while at < byteCount {
      let byte: UInt8 = byte(at)
      // Most are letters.
      guard (byte | 0x20) &- 0x61 < 26 || byte.isToken else { break }
      at += 1
    }
    return at
  }

  /// The first place from `start` on whose byte is a control character other than a tab.
  func endOfText(from start: Int) -> Int {
    var at = start
    while true {
      // Eight bytes at a time: a high bit in `found` for each that is below 0x20, or 0x7F. Only the
      // lowest one counts, for a subtraction may borrow from the bytes above it.
      while byteCount - at >= 8 {
        let word = word(at)
        let deletes = word ^ 0x7F7F_7F7F_7F7F_7F7F
        let low = (word &- 0x2020_2020_2020_2020) & ~word
        let found = (low | (deletes &- 0x0101_0101_0101_0101) & ~deletes) & 0x8080_8080_8080_8080
        if found != 0 {
          at += found.trailingZeroBitCount / 8
          break
        }
        at += 8
      }
      while at < byteCount, byte(at).isText { at += 1 }
      guard at < byteCount, byte(at) == .tab else { return at }
      at += 1
    }
  }

  /// The place of the next line feed from `start` on.
  func lineFeed(from start: Int) -> Int? { first(.lineFeed, from: start) }

  /// The place of the next such byte from `start` on.
  @inline(__always)
  func first(_ wanted: UInt8, from start: Int) -> Int? {
    var at = start
    while byteCount - at >= 8 {
      let others = word(at) ^ (0x0101_0101_0101_0101 &* UInt64(wanted))
      let found = (others &- 0x0101_0101_0101_0101) & ~others & 0x8080_8080_8080_8080
      if found != 0 { return at + found.trailingZeroBitCount / 8 }
      at += 8
    }
    while at < byteCount {
      if byte(at) == wanted { return at }
      at += 1
    }
    return nil
  }

  /// Whether the bytes of a range are those of `text`, which is in lower case, in any case.
  @inline(__always)
  func holds(_ text: StaticString, at range: Range<Int>) -> Bool {
    guard range.count == text.utf8CodeUnitCount else { return false }
    for index in 0..<range.count {
      let wanted = unsafe text.utf8Start[index]
      if byte(range.lowerBound + index).lowercased != wanted { return false }
    }
    return true
  }

  /// The range without blanks at either end.
  func trimmed(_ range: Range<Int>) -> Range<Int> {
    var (start, end) = (range.lowerBound, range.upperBound)
    while start < end, byte(start).isBlank { start += 1 }
    while end > start, byte(end - 1).isBlank { end -= 1 }
    return start..<end
  }

  /// Calls `body` with each element of a list that commas separate; empty ones don't count (RFC
  /// 9110, 5.6.1). For lists without quoted texts.
  func forEachElement<Failure: Error>(
    of range: Range<Int>, _ body: (Range<Int>) throws(Failure) -> Void
  ) throws(Failure) {
    var start = range.lowerBound
    while start <= range.upperBound {
      var end = start
      while end < range.upperBound, byte(end) != UInt8(ascii: ",") { end += 1 }
      let element = trimmed(start..<end)
      if !element.isEmpty { try body(element) }
      start = end + 1
    }
  }
}

extension UInt8 {
  static let tab: UInt8 = 0x09
  static let lineFeed: UInt8 = 0x0A
  static let carriageReturn: UInt8 = 0x0D
  static let space: UInt8 = 0x20

  var isBlank: Bool { self == .space || self == .tab }
  var isDigit: Bool { self &- 0x30 < 10 }
  /// Neither a control character nor a delete.
  var isText: Bool { self >= 0x20 && self != 0x7F }

  /// What names of fields and methods are made of (RFC 9110, 5.6.2), as a bit for each byte.
  @inline(__always)
  var isToken: Bool {
    let bits: UInt64 = self < 64 ? 0x03FF_6CFA_0000_0000 : 0x57FF_FFFF_C7FF_FFFE
    return self < 128 && bits >> UInt64(self & 63) & 1 == 1
  }

  /// What the name of a host and its port are made of (RFC 3986, 3.2.2 and 3.2.3).
  var isHost: Bool {
    let bits: UInt64 = self < 64 ? 0x2FFF_7FF2_0000_0000 : 0x47FF_FFFE_AFFF_FFFE
    return self < 128 && bits >> UInt64(self & 63) & 1 == 1
  }

  @inline(__always)
  var lowercased: UInt8 { self &- 0x41 < 26 ? self | 0x20 : self }

  var hexValue: Int? {
    if isDigit { return Int(self - 0x30) }
    let letter = self | 0x20
    return 0x61...0x66 ~= letter ? Int(letter - 0x57) : nil
  }
}
