package import AloftSystem

/// A `.env` file, read as python-dotenv reads it. What that skips or leaves empty is an error here,
/// and so are typographic quotes, which it takes for a part of the value.
package struct EnvironmentFile {
  private typealias Scalars = Substring.UnicodeScalarView

  private static let singleQuoteEscapes: [Unicode.Scalar: Unicode.Scalar] = ["\\": "\\", "'": "'"]
  private static let doubleQuoteEscapes: [Unicode.Scalar: Unicode.Scalar] = [
    "\\": "\\", "'": "'", "\"": "\"", "a": "\u{7}", "b": "\u{8}", "f": "\u{C}", "n": "\n",
    "r": "\r", "t": "\t", "v": "\u{B}",
  ]
  /// Linux starts no program with a longer variable.
  private static let valueBytesMax: Int = 128 << 10

  private var lines: ArraySlice<PlainText.Line>
  /// What is left of the current line.
  private var rest = Scalars()

  /// Errors quote no value, because any may be secret.
  /// - Parameter environment: the gateway's. A `${NAME}` may take only its common variables.
  package static func read(
    _ text: PlainText, from path: String, environment: [String: String] = [:]
  ) throws(Complaint) -> [String: String] {
    var all: [String: String] = [:]
    var file = Self(lines: text.lines[...])
    while let line = file.lines.popFirst() {
      if line.isEmpty || line.isComment { continue }
      do throws(Complaint) {
        file.rest = line.written.unicodeScalars
        let name: String = try file.name()
        let value: String = try expanded(file.value()) { (other: String) throws(Complaint) in
          if let earlier = all[other] { return earlier }
          guard environment[other] == nil || InheritedVariables.isCommon(other) else {
            throw Complaint("${\(other)} is a variable of the gateway: pass it in \"env\"")
          }
          return environment[other]
        }
        all[name] = value
      } catch { throw Complaint("\(path), line \(line.number): \(error)") }
    }
    return all
  }

  /// Reads up to the equals sign.
  private mutating func name() throws(Complaint) -> String {
    let head: Scalars = rest.prefix { $0 != "=" }
    var words: [Scalars] = PlainText.Line.trimmed(Substring(head)).unicodeScalars
      .split(whereSeparator: Self.isSpace)
    if words.count == 2, Substring(words[0]) == "export" { words.removeFirst() }
    guard head.endIndex < rest.endIndex, words.count == 1,
      !words[0].contains(where: { $0 == "#" || $0 == "'" })
    else { throw Complaint("NAME=value is expected") }
    rest = rest[head.endIndex...].dropFirst()
    return String(words[0])
  }

  private mutating func value() throws(Complaint) -> String {
    let start: Scalars = rest.drop(while: Self.isSpace)
    guard let quote = start.first, quote == "\"" || quote == "'" else {
      guard !Written.isTypographic(Substring(start)) else {
        throw Complaint("the value \(Written.typographicAdvice)")
      }
      let comment = zip(rest.indices, rest.dropFirst()).first {
        Self.isSpace(rest[$0]) && $1 == "#"
      }
      var plain: Scalars = rest[..<(comment?.0 ?? rest.endIndex)].drop(while: Self.isSpace)
      while plain.last.map(Self.isSpace) == true { plain.removeLast() }
      return String(plain)
    }
    rest = start.dropFirst()
    let inner: String = try quoted(by: quote)
    guard rest.first(where: { !Self.isSpace($0) }) ?? "#" == "#" else {
      throw Complaint("text follows the closing quote: write \\\(quote) for a quote in a value")
    }
    return inner
  }

  /// Reads up to the closing quote, which may be on a later line.
  private mutating func quoted(by quote: Unicode.Scalar) throws(Complaint) -> String {
    let escapes = quote == "'" ? Self.singleQuoteEscapes : Self.doubleQuoteEscapes
    var value = String.UnicodeScalarView()
    while true {
      while let scalar = rest.popFirst() {
        if scalar == quote { return String(value) }
        let escaped: Unicode.Scalar? = scalar == "\\" ? rest.first.flatMap { escapes[$0] } : nil
        if escaped != nil { rest = rest.dropFirst() }
        value.append(escaped ?? scalar)
      }
      guard let next = lines.popFirst() else { throw Complaint("the closing quote is missing") }
      rest = next.written.unicodeScalars
      value.append("\n")
    }
  }

  /// Replaces each `${NAME}` and `${NAME:-DEFAULT}`, within any quotes.
  private static func expanded(_ text: String, _ lookUp: (String) throws(Complaint) -> String?)
    throws(Complaint)
    -> String
  {
    var (result, rest): ([UInt8], ArraySlice<UInt8>) = ([], Array(text.utf8)[...])
    while let open = rest.firstRange(of: "${".utf8),
      let close = rest[open.upperBound...].firstIndex(of: UInt8(ascii: "}"))
    {
      let name: ArraySlice<UInt8> = rest[open.upperBound..<close].prefix { $0 != UInt8(ascii: ":") }
      let tail: ArraySlice<UInt8> = rest[name.endIndex..<close]
      guard tail.isEmpty || tail.starts(with: ":-".utf8) else {
        result += rest[..<name.endIndex]
        rest = rest[name.endIndex...]
        continue
      }
      let found: String? = try lookUp(String(decoding: name, as: UTF8.self))
      guard found != nil || !tail.isEmpty else {
        throw Complaint("a ${...} names no variable: set it, or write ${:-$}{ for a literal ${")
      }
      result += rest[..<open.lowerBound] + (found.map { Array($0.utf8)[...] } ?? tail.dropFirst(2))
      guard result.count <= valueBytesMax else { throw Complaint("its value is above 128 KiB") }
      rest = rest[(close + 1)...]
    }
    return String(decoding: result + rest, as: UTF8.self)
  }

  private static func isSpace(_ scalar: Unicode.Scalar) -> Bool { scalar.properties.isWhitespace }
}
