extension String {
  /// The text between the quotes of a JSON string that has been checked.
  @inline(never)
  package init(unescaping raw: ArraySlice<UInt8>) {
    var text: [UInt8] = []
    text.reserveCapacity(raw.count)
    var rest = raw
    while let slash = rest.firstIndex(of: UInt8(ascii: "\\")) {
      text += rest[..<slash]
      rest = rest[(slash + 1)...]
      UTF8.encode(Self.escaped(&rest)) { text.append($0) }
    }
    text += rest
    self.init(decoding: text, as: UTF8.self)
  }

  /// The character of an escape that has been checked.
  private static func escaped(_ rest: inout ArraySlice<UInt8>) -> Unicode.Scalar {
    let kind = rest.removeFirst()
    switch kind {
    case UInt8(ascii: "b"): return "\u{8}"
    case UInt8(ascii: "f"): return "\u{C}"
    case UInt8(ascii: "n"): return "\n"
    case UInt8(ascii: "r"): return "\r"
    case UInt8(ascii: "t"): return "\t"
    case UInt8(ascii: "u"): break
    default: return Unicode.Scalar(kind)
    }
    var unit = hexUnit(&rest)
    if 0xD800...0xDBFF ~= unit {
      rest.removeFirst(2)
      unit = 0x1_0000 + (unit - 0xD800) << 10 + (hexUnit(&rest) - 0xDC00)
    }
    return Unicode.Scalar(unit) ?? "\u{FFFD}"
  }

  private static func hexUnit(_ rest: inout ArraySlice<UInt8>) -> UInt32 {
    defer { rest.removeFirst(4) }
    return rest.prefix(4).reduce(0) { $0 << 4 | UInt32(hexDigit($1) ?? 0) }
  }
}
