internal import AloftHTTPCodec

/// A template of addresses (RFC 6570), read backwards: from an address to its variables' values.
package struct URITemplate: Sendable {
  private struct Variable: Sendable {
    let name: String
    /// `{/path*}` takes all segments that are left.
    let isExploded: Bool
  }

  private enum Part: Sendable {
    case text([UInt8])
    /// With its operator, or a space for none.
    case expression(Unicode.Scalar, [Variable])
  }

  let text: String
  private var parts: [Part] = []
  /// Whether all braces enclose expressions of the RFC.
  package private(set) var isValid: Bool = true

  package init(_ text: String) {
    self.text = text
    var rest: Substring = text[...]
    while let open = rest.firstIndex(of: "{"), let close = rest[open...].firstIndex(of: "}") {
      addText(rest[..<open])
      addExpression(rest[open..<close].dropFirst())
      rest = rest[close...].dropFirst()
    }
    addText(rest)
  }

  /// The bytes outside of its expressions: the more, the more specific it is.
  var literalCount: Int {
    parts.reduce(0) { count, part in
      if case .text(let text) = part { count + text.count } else { count }
    }
  }

  private mutating func addText(_ text: Substring) {
    if text.contains("{") || text.contains("}") { isValid = false }
    if !text.isEmpty { parts.append(.text(Array(text.utf8))) }
  }

  private mutating func addExpression(_ text: Substring) {
    let sign: Unicode.Scalar =
      "+#./;?&".unicodeScalars.first { $0 == text.unicodeScalars.first } ?? " "
    var variables: [Variable] = []
    let list: Substring = text.dropFirst(sign == " " ? 0 : 1)
    for one in list.split(separator: ",", omittingEmptySubsequences: false) {
      let name: Substring = one.prefix { $0 != "*" && $0 != ":" }
      if name.isEmpty || !name.allSatisfy({ $0.isLetter || $0.isNumber || "_.".contains($0) }) {
        isValid = false
      }
      variables.append(Variable(name: String(name), isExploded: one.last == "*"))
    }
    // `{?a}{&b}` is one query, whose parameters may come in any order.
    if sign == "&", case .expression(let first, let before)? = parts.last,
      first == "?" || first == "&"
    {
      parts[parts.count - 1] = .expression(first, before + variables)
    } else {
      parts.append(.expression(sign, variables))
    }
  }

  /// The variables' values in an address that fits. There is no backtracking: a value ends where
  /// the template's next part can begin.
  package func match(_ uri: String) -> [String: String]? {
    var values: [String: String] = [:]
    var rest: ArraySlice<UInt8> = ArraySlice(uri.utf8)
    for (index, part) in parts.enumerated() {
      switch part {
      case .text(let text):
        guard rest.starts(with: text) else { return nil }
        rest = rest.dropFirst(text.count)
      case .expression(let sign, let variables):
        if sign != " ", sign != "+" {
          // Undefined variables expand to nothing.
          guard rest.first == UInt8(ascii: sign) else { continue }
          rest = rest.dropFirst()
        }
        let end: Int = end(of: rest, sign, variables, before: parts[(index + 1)...])
        guard Self.assign(rest[..<end], sign, variables, &values) else { return nil }
        rest = rest[end...]
      }
    }
    return rest.isEmpty ? values : nil
  }

  private func end(
    of rest: ArraySlice<UInt8>, _ sign: Unicode.Scalar, _ variables: [Variable],
    before later: ArraySlice<Part>
  ) -> Int {
    let hasSlashes: Bool =
      "+#?&".unicodeScalars.contains(sign) || variables.contains(where: \.isExploded)
    var slashes: Int = hasSlashes ? .max : sign == "/" ? variables.count - 1 : 0
    var stops: [[UInt8]] = []
    var last: Int = rest.endIndex
    for part in later {
      if case .text(let text) = part {
        // The template's last text is the end of the address, and may be in the value, too.
        if later.count == 1 {
          last = max(rest.startIndex, last - text.count)
        } else {
          stops += [text]
        }
        break
      }
      if case .expression(let next, _) = part, next != " ", next != "+" {
        stops.append([UInt8(ascii: next)])
      }
    }
    for at in rest.startIndex..<last {
      if rest[at] == UInt8(ascii: "/") { slashes -= 1 }
      if slashes < 0 || stops.contains(where: { rest[at...].starts(with: $0) }) { return at }
    }
    return last
  }

  private static func assign(
    _ bytes: ArraySlice<UInt8>, _ sign: Unicode.Scalar, _ variables: [Variable],
    _ values: inout [String: String]
  ) -> Bool {
    let text: String = String(decoding: bytes, as: UTF8.self)
    if sign == "?" || sign == "&" || sign == ";" {
      for pair in text.split(separator: sign == ";" ? ";" : "&") {
        let name: Substring = pair.prefix { $0 != "=" }
        guard let known = variables.first(where: { $0.name == name }) else { continue }
        guard let value = decode(pair[name.endIndex...].dropFirst()) else { return false }
        let separator: String = values[known.name] == nil ? "" : ","
        values[known.name, default: ""] += separator + value
      }
      return true
    }
    let pieces: [Substring] = text.split(
      separator: sign == "/" || sign == "." ? Character(sign) : ",",
      maxSplits: variables.count - 1, omittingEmptySubsequences: false)
    for (variable, piece) in zip(variables, pieces) {
      guard !piece.isEmpty, let value = decode(piece) else { return false }
      values[variable.name] = value
    }
    return true
  }

  /// Without percent encoding; nil if that is broken.
  static func decode(_ text: Substring) -> String? {
    let bytes: [UInt8] = URLEncoding.decode(ArraySlice(text.utf8))
    // Each valid escape becomes two bytes shorter, and a broken one stays as it is.
    let escapes: Int = text.utf8.count { $0 == UInt8(ascii: "%") }
    guard bytes.count == text.utf8.count - 2 * escapes else { return nil }
    return String(validating: bytes, as: UTF8.self)
  }
}
