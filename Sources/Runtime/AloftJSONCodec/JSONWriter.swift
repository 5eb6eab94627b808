internal import AloftHTTPCodec

/// Appends JSON to bytes: the one place that knows its escapes, numbers and separators.
@usableFromInline
package enum JSONWriter {
  /// Escapes what JSON requires, and no more.
  case compact
  /// Also escapes all that could move a terminal's cursor or change the direction of the text.
  case forTerminals

  /// JSON has no word for the infinite, nor for what is no number.
  package func write(_ value: Double, to out: inout [UInt8]) {
    out += (value.isFinite ? "\(value)" : "null").utf8
  }

  @inlinable @inline(__always)
  package func write<Value>(
    array: [Value], within brackets: (Unicode.Scalar, Unicode.Scalar) = ("[", "]"),
    to out: inout [UInt8], each: (Value, inout [UInt8]) -> Void
  ) {
    out.append(UInt8(ascii: brackets.0))
    for (index, element) in array.enumerated() {
      if index > 0 { out.append(UInt8(ascii: ",")) }
      each(element, &out)
    }
    out.append(UInt8(ascii: brackets.1))
  }

  @inlinable @inline(__always)
  package func write<Value>(
    object: [(name: String, value: Value)], to out: inout [UInt8],
    each: (Value, inout [UInt8]) -> Void
  ) {
    write(array: object, within: ("{", "}"), to: &out) { member, out in
      write(member.name, to: &out)
      out.append(UInt8(ascii: ":"))
      each(member.value, &out)
    }
  }

  @usableFromInline
  package func write(_ text: String, to out: inout [UInt8]) {
    out.append(UInt8(ascii: "\""))
    var text: String = text
    switch self {
    case .compact: text.withUTF8 { unsafe Self.write($0.span.bytes, to: &out) }
    case .forTerminals: for scalar in text.unicodeScalars { Self.write(scalar, to: &out) }
    }
    out.append(UInt8(ascii: "\""))
  }

  private static func write(_ text: RawSpan, to out: inout [UInt8]) {
    func byte(_ at: Int) -> UInt8 { unsafe text.unsafeLoad(fromByteOffset: at, as: UInt8.self) }
    var at: Int = 0
    while true {
      let end: Int = text.endOfPlainText(from: at, before: text.byteCount)
      out.append(text, at..<end)
      guard end < text.byteCount else { return }
      at = end + 1
      switch byte(end) {
      case 0x0D: out.append("\\r")
      case 0x09: out.append("\\t")
      case let ascii where ascii < 0x80: write(Unicode.Scalar(ascii), to: &out)
      default:
        while at < text.byteCount, byte(at) >= 0x80 { at += 1 }
        out.append(text, end..<at)
      }
    }
  }

  private static func write(_ scalar: Unicode.Scalar, to out: inout [UInt8]) {
    switch scalar.value {
    case 0x0A: out.append("\\n")
    case 0x22: out.append("\\\"")
    case 0x5C: out.append("\\\\")
    case 0..<0x20, 0x7F...0x9F, 0x200E...0x200F, 0x2028...0x202E, 0x2066...0x2069:
      out.append("\\u")
      out += String(0x1_0000 + scalar.value, radix: 16).utf8.dropFirst()
    default: out += scalar.utf8
    }
  }
}

extension RawSpan {
  /// Where a string's text first needs a look, from `start` on: at a quote, a backslash, a control
  /// character or a byte beyond ASCII. Looks at eight bytes at a time, also behind `end`. Swift's
  /// SIMD types are many times slower here.
  @inlinable @inline(__always)
  package func endOfPlainText(from start: Int, before end: Int) -> Int {
    precondition(start >= 0 && end <= byteCount)
    return unsafe withUnsafeBytes { (text: UnsafeRawBufferPointer) -> Int in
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
  }
}
