/// Values as people write them in options: what can be meant in one way only is taken so, and the
/// rest is nil, for who reads it to refuse by its name.
package enum Written {
  /// `yes`, `true`, `on`, `1` and their opposites, in any case.
  package static func flag(_ text: some StringProtocol) -> Bool? {
    switch PlainText.Line.trimmed(text).lowercased() {
    case "yes", "true", "on", "1", "y", "t": true
    case "no", "false", "off", "0", "n", "f": false
    default: nil
    }
  }

  /// A number of things: `100`, `100k`, `2M`, `64Ki`. A point or comma in it may stand for two
  /// things, so neither is taken.
  package static func whole(_ text: some StringProtocol) -> Int? {
    guard let (number, unit) = parts(text), let factor = factors[unit.lowercased()] else {
      return nil
    }
    let (value, isTooLarge) = number.multipliedReportingOverflow(by: factor)
    return isTooLarge ? nil : value
  }

  /// A number of bytes: the same, and `10MB`, `64KiB`.
  package static func bytes(_ text: some StringProtocol) -> Int? {
    let text = PlainText.Line.trimmed(text)
    return whole(text.last == "B" || text.last == "b" ? text.dropLast() : text)
  }

  /// A time: `5s`, `500 ms`, `2m`; without a unit it is of the one given.
  package static func duration(_ text: some StringProtocol, unit given: Duration) -> Duration? {
    guard let (number, unit) = parts(text), number >= 0 else { return nil }
    // Beyond that nobody waits, and the product has room.
    guard number <= 1 << 40 else { return nil }
    switch unit.lowercased() {
    case "": return given * number
    case "us", "µs", "μs": return .microseconds(number)
    case "ms": return .milliseconds(number)
    case "s", "sec", "second", "seconds": return .seconds(number)
    case "m", "min", "minute", "minutes": return .seconds(60 * number)
    case "h", "hour", "hours": return .seconds(3_600 * number)
    case "d", "day", "days": return .seconds(86_400 * number)
    default: return nil
    }
  }

  /// The items of a list: with commas, semicolons or spaces between them, and in quotation marks or
  /// not.
  package static func list(_ text: some StringProtocol) -> [String] {
    text.split { $0 == "," || $0 == ";" || $0.isWhitespace }
      .map { bare($0) }
      .filter { !$0.isEmpty }
  }

  /// Without any quotation mark and the spaces around it, for a value that can't contain one.
  package static func bare(_ text: some StringProtocol) -> String {
    PlainText.Line.trimmed(text).filter { !isQuotationMark($0) }
  }

  /// Any of Unicode's.
  package static func isQuotationMark(_ letter: Character) -> Bool {
    letter.unicodeScalars.allSatisfy(\.properties.isQuotationMark)
  }

  /// One of the two that can stand around a value.
  package static func isQuote(_ letter: Character) -> Bool { letter == "\"" || letter == "'" }

  /// Whether a value begins with another quotation mark. A word processor may have made it of a
  /// quote, or it may be a part of the value, so it is refused with ``typographicAdvice``.
  package static func isTypographic(_ text: some StringProtocol) -> Bool {
    PlainText.Line.trimmed(text).first.map { isQuotationMark($0) && !isQuote($0) } ?? false
  }

  package static let typographicAdvice: String =
    "begins with a typographic quotation mark: replace such marks with straight quotes (\"), or "
    + "put straight ones around them if they belong to the value"

  /// Without the quotes around it; nil for a text without.
  package static func unquoted(_ text: some StringProtocol) -> String? {
    let text = PlainText.Line.trimmed(text)
    guard text.count >= 2, let first = text.first, isQuote(first), text.last == first else {
      return nil
    }
    return String(text.dropFirst().dropLast())
  }

  private static let factors = [
    "": 1, "k": 1_000, "m": 1_000_000, "g": 1_000_000_000, "ki": 1 << 10, "mi": 1 << 20,
    "gi": 1 << 30,
  ]

  private static func parts(_ text: some StringProtocol) -> (Int, Substring)? {
    let text = PlainText.Line.trimmed(text)
    let digits = text.prefix { $0 == "-" || $0 == "+" || $0 == "_" || $0.isASCII && $0.isNumber }
    guard let number = Int(digits.filter { $0 != "_" }) else { return nil }
    return (number, PlainText.Line.trimmed(text.dropFirst(digits.count)))
  }
}
