internal import AloftMCPCore
internal import FoundationEssentials

/// Foundation's types in the forms that JSON Schema has for them.
extension ValueCoding {
  static let date: ValueCoding = ValueCoding(
    ["type": "string", "format": "date-time"], sample: Date(timeIntervalSince1970: 0),
    expected: "a date and time with its zone, such as \"2027-01-15T08:00:00Z\"",
    read: { $0.string.flatMap(parseDate) }, write: formatDate)

  /// Digit for digit, never through a `Double`.
  static let decimal: ValueCoding = ValueCoding(
    ["type": "number"], sample: Decimal(1), expected: "a number with an exponent up to 127",
    read: { $0.kind == .number ? Decimal(string: $0.text) : nil },
    write: { (try? JSONText(parsing: $0.description)).map(JSON.text) ?? .null })

  static let uuid: ValueCoding = ValueCoding(
    ["type": "string", "format": "uuid"], sample: UUID(),
    expected: "a UUID, such as \"123e4567-e89b-12d3-a456-426614174000\"",
    read: { $0.string.flatMap(UUID.init(uuidString:)) }, write: { .string($0.uuidString) })

  static let url: ValueCoding = ValueCoding(
    ["type": "string", "format": "uri"], sample: URL(filePath: "/"),
    expected: "an absolute URL, such as \"https://example.com/a\"",
    read: { (text: JSONText) -> URL? in
      let url: URL? = text.string.flatMap { URL(string: $0) }
      return url?.scheme == nil ? nil : url
    }, write: { .string($0.absoluteString) })

  static let data: ValueCoding = ValueCoding(
    ["type": "string", "contentEncoding": "base64"], sample: Data(), expected: "a base64 string",
    read: { $0.string.flatMap { Data(base64Encoded: $0) } },
    write: { .string($0.base64EncodedString()) })
}

/// In UTC, with milliseconds if it has any. Foundation's style would turn .123 into .122.
private func formatDate(_ date: Date) -> JSON {
  guard let total = Int(exactly: (date.timeIntervalSince1970 * 1_000).rounded()) else {
    return .null
  }
  let milliseconds: Int = (total % 1_000 + 1_000) % 1_000
  let whole: Date = Date(timeIntervalSince1970: (Double(total) / 1_000).rounded(.down))
  let text: String = Date.ISO8601FormatStyle().format(whole)
  if milliseconds == 0 { return .string(text) }
  return .string("\(text.dropLast()).\(String(1_000 + milliseconds).dropFirst())Z")
}

/// RFC 3339, or a day alone, which begins at midnight in UTC.
private func parseDate(_ given: String) -> Date? {
  guard given.utf8.count <= 64 else { return nil }
  let text: String = given.utf8.count == 10 ? given + "T00:00:00Z" : given.uppercased()
  let style: Date.ISO8601FormatStyle = Date.ISO8601FormatStyle()
  let clock: String = text.prefix(19) + "Z"
  // Foundation reads February 30 as a day in March.
  guard let whole = try? style.parse(clock), style.format(whole) == clock else { return nil }
  let fraction: Substring = text.dropFirst(19).prefix { $0 == "." || $0.isNumber }
  guard fraction.isEmpty || fraction.first == ".", let seconds = Double("0" + fraction) else {
    return nil
  }
  let zone: Substring = text[fraction.endIndex...]
  if zone == "Z" { return whole + seconds }
  guard zone.first == "+" || zone.first == "-",
    zone.count == 5 || zone.count == 6 && zone.dropFirst(3).first == ":",
    let hours = UInt(zone.dropFirst().prefix(2)), hours < 24,
    let minutes = UInt(zone.suffix(2)), minutes < 60
  else { return nil }
  let offset: Double = Double(hours * 3_600 + minutes * 60)
  return whole.addingTimeInterval(zone.first == "+" ? seconds - offset : seconds + offset)
}
