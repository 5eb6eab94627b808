extension HTTPRequestHead {
  /// The value of the first cookie with this name, as it was sent; nil if there is none.
  ///
  /// The case of the name matters. Quotation marks and what is escaped by `%` stay in the value.
  /// All `cookie` fields are searched, because a proxy of HTTP/2 may send one for each cookie.
  public func cookie(named name: String) -> String? {
    let bytes: RawSpan = unsafe fields.bytes.span.bytes
    for mark in fields.marks where bytes.holds("cookie", at: Range(mark.name)) {
      if let value: Range<Int> = bytes.cookie(named: name, in: Range(mark.value)) {
        return fields.text(value)
      }
    }
    return nil
  }
}

extension RawSpan {
  /// Only a semicolon ends a cookie (RFC 6265, 4.2.1), so that a value with a space or a comma
  /// can't pass for another cookie.
  fileprivate func cookie(named name: String, in field: Range<Int>) -> Range<Int>? {
    let line: RawSpan = extracting(first: field.upperBound)
    var start: Int = field.lowerBound
    while start < line.byteCount {
      let end: Int = line.first(UInt8(ascii: ";"), from: start) ?? line.byteCount
      if let sign: Int = extracting(first: end).first(UInt8(ascii: "="), from: start) {
        let found: Range<Int> = trimmed(start..<sign)
        if found.count == name.utf8.count, zip(found, name.utf8).allSatisfy({ byte($0) == $1 }) {
          return trimmed(sign + 1..<end)
        }
      }
      start = end + 1
    }
    return nil
  }
}
