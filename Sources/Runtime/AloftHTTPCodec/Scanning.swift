// Looking through received bytes. Every access checks its bounds: a stranger chose the bytes.

extension RawSpan {
  @inline(__always)
  func byte(_ at: Int) -> UInt8 {
    // One comparison, where a checked load has two.
    precondition(UInt(bitPattern: at) < UInt(bitPattern: byteCount), "no such byte")
    return unsafe unsafeLoad(fromUncheckedByteOffset: at, as: UInt8.self)
  }

  private typealias Block = SIMD16<UInt8>

  /// The first place from `start` on whose byte the test marks; `end` if none is before that. It
  /// tests sixteen bytes at a time.
  @inline(__always)
  private func first(
    from start: Int, to end: Int, where test: (Block) -> SIMDMask<Block.MaskStorage>
  ) -> Int {
    precondition(start >= 0 && end <= byteCount, "a search goes beyond its bytes")
    let last: Int = byteCount &- Block.scalarCount
    var at: Int = start
    while at < end {
      let block: Block =
        at <= last
        ? unsafe unsafeLoadUnaligned(fromUncheckedByteOffset: at, as: Block.self) : rest(from: at)
      let marks = UInt128(littleEndian: unsafe unsafeBitCast(test(block), to: UInt128.self))
      if marks != 0 { return min(at &+ marks.trailingZeroBitCount &>> 3, end) }
      at &+= Block.scalarCount
    }
    return end
  }

  /// The last bytes, which are fewer than a block, followed by zeroes.
  @inline(never)
  private func rest(from start: Int) -> Block {
    var bytes: UInt128 = 0
    let last: Int = byteCount - Block.scalarCount
    if last < 0 {
      for at in (start..<byteCount).reversed() { bytes = bytes &<< 8 | UInt128(byte(at)) }
    } else {
      bytes = unsafe unsafeLoadUnaligned(fromByteOffset: last, as: UInt128.self).littleEndian
      bytes &>>= UInt128(truncatingIfNeeded: 8 &* (start &- last))
    }
    return unsafe unsafeBitCast(bytes.littleEndian, to: Block.self)
  }

  /// The first place from `start` on whose byte is no part of a token; the end if there is none.
  @inline(__always)
  package func endOfToken(from start: Int) -> Int {
    var at: Int = start
    while true {
      // Most are letters and hyphens.
      at = first(from: at, to: byteCount) {
        let letter: Block = ($0 | Block(repeating: 0x20)) &- Block(repeating: UInt8(ascii: "a"))
        return letter .>= Block(repeating: 26) .& $0 .!= Block(repeating: UInt8(ascii: "-"))
      }
      guard at < byteCount, byte(at) != UInt8(ascii: ":"), byte(at).isToken else { return at }
      at += 1
    }
  }

  /// The first place from `start` on whose byte is a control character other than a tab.
  @inline(__always)
  package func endOfText(from start: Int) -> Int {
    var at: Int = start
    while true {
      at = first(from: at, to: byteCount) {
        $0 .< Block(repeating: .space) .| $0 .== Block(repeating: 0x7F)
      }
      guard at < byteCount, byte(at) == .tab else { return at }
      at += 1
    }
  }

  /// The first place from `start` on whose byte is no visible character of ASCII.
  package func endOfVisible(from start: Int) -> Int {
    first(from: start, to: byteCount) {
      $0 &- Block(repeating: 0x21) .> Block(repeating: 0x7E - 0x21)
    }
  }

  /// The first place in the range whose byte is no part of a host or its port; the range's end if
  /// there is none.
  package func endOfHost(in range: Range<Int>) -> Int {
    var at: Int = range.lowerBound
    while true {
      // Most are small letters, digits and colons, or hyphens and dots.
      at = first(from: at, to: range.upperBound) {
        let letter: Block = $0 &- Block(repeating: UInt8(ascii: "a"))
        let digit: Block = $0 &- Block(repeating: UInt8(ascii: "0"))
        let sign: Block = $0 &- Block(repeating: UInt8(ascii: "-"))
        let isNeither = letter .>= Block(repeating: 26) .& digit .>= Block(repeating: 11)
        return isNeither .& sign .>= Block(repeating: 2)
      }
      guard at < range.upperBound, byte(at).isHost else { return at }
      at += 1
    }
  }

  /// The place of the next line feed from `start` on.
  func lineFeed(from start: Int) -> Int? {
    let at: Int = first(.lineFeed, from: start, to: byteCount)
    return at < byteCount ? at : nil
  }

  /// The place of the next such byte from `start` on; `end` if none is before that.
  @inline(__always)
  package func first(_ wanted: UInt8, from start: Int, to end: Int) -> Int {
    first(from: start, to: end) { $0 .== Block(repeating: wanted) }
  }

  /// Whether the bytes of a range are those of `text`, in any case. That has at least four bytes:
  /// small letters, and signs that come before the capitals in ASCII.
  @inline(__always)
  package func holds(_ text: StaticString, at range: Range<Int>) -> Bool {
    let count: Int = text.utf8CodeUnitCount
    precondition(count >= 4, "a text is shorter than a word")
    guard range.upperBound &- range.lowerBound == count else { return false }
    let bytes: RawSpan = extracting(range)
    for step in 0..<(count &+ 3) / 4 {
      let at: Int = min(4 &* step, count &- 4)
      let wanted: UInt32 =
        unsafe UnsafeRawPointer(text.utf8Start).loadUnaligned(fromByteOffset: at, as: UInt32.self)
      let found: UInt32 = unsafe bytes.unsafeLoadUnaligned(fromByteOffset: at, as: UInt32.self)
      // Only its letters have the bit 0x40, and only there the bit of the case is ignored.
      if found | (wanted & 0x4040_4040) >> 1 != wanted { return false }
    }
    return true
  }

  /// The range without blanks at either end.
  @inline(__always)
  func trimmed(_ range: Range<Int>) -> Range<Int> {
    var (start, end) = (range.lowerBound, range.upperBound)
    while start < end, byte(start).isBlank { start += 1 }
    while end > start, byte(end - 1).isBlank { end -= 1 }
    return start..<end
  }

  /// Calls `body` with each element of a list that commas separate; empty ones don't count (RFC
  /// 9110, 5.6.1). For lists without quoted texts.
  @inline(__always)
  func forEachElement<Failure: Error>(
    of range: Range<Int>, _ body: (Range<Int>) throws(Failure) -> Void
  ) throws(Failure) {
    var start = range.lowerBound
    while start <= range.upperBound {
      let end: Int = first(UInt8(ascii: ","), from: start, to: range.upperBound)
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
