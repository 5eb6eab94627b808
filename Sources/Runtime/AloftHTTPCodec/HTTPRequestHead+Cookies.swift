extension HTTPRequestHead {
  /// The value of the first cookie with this name, as it was sent; nil if there is none.
  ///
  /// The case of the name matters. Quotation marks and what is escaped by `%` stay in the value.
  /// All `cookie` fields are searched, because a proxy of HTTP/2 may send one for each cookie.
  public func cookie(named name: String) -> String? {
    var name: String = name
    return name.withUTF8 { name in
      let bytes: RawSpan = unsafe fields.bytes.span.bytes
      for mark in fields.marks where bytes.holds("cookie", at: Range(mark.name)) {
        if let value: Range<Int> = unsafe bytes.cookie(named: name.span, in: Range(mark.value)) {
          return fields.text(value)
        }
      }
      return nil
    }
  }
}

extension RawSpan {
  /// Only a semicolon ends a cookie (RFC 6265, 4.2.1), so that a value with a space or a comma
  /// can't pass for another cookie.
  fileprivate func cookie(named name: Span<UInt8>, in field: Range<Int>) -> Range<Int>? {
    var start: Int = field.lowerBound
    while start < field.upperBound {
      let end: Int = first(UInt8(ascii: ";"), from: start, to: field.upperBound)
      while start < end, byte(start).isBlank { start += 1 }
      if end - start > name.count, name.indices.allSatisfy({ byte(start + $0) == name[$0] }),
        case let sign = first(UInt8(ascii: "="), from: start, to: end), sign < end,
        trimmed(start..<sign).count == name.count
      {
        return trimmed(sign + 1..<end)
      }
      start = end + 1
    }
    return nil
  }
}
