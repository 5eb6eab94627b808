/// Evaluates the preconditions and ranges of a request for a file (RFC 9110, 13.2.2 and 14).
package struct FileConditions: Sendable {
  package enum Outcome: Hashable, Sendable {
    /// Status 200.
    case whole
    /// Status 206, with a range that isn't empty and lies within the file.
    case part(Range<Int>)
    /// Status 304.
    case notModified
    /// Status 412.
    case preconditionFailed
    /// Status 416.
    case rangeNotSatisfiable
  }

  private let size: Int
  /// A strong entity tag, with its quotation marks.
  private let tag: String
  /// The file's `last-modified` and the present time, in seconds since 1970.
  private let modified: Int
  private let now: Int

  package init(size: Int, tag: String, modified: Int, now: Int) {
    self.size = size
    self.tag = tag
    self.modified = modified
    self.now = now
  }

  /// Returns the outcome for a GET or a HEAD request. Only GET has ranges.
  package func outcome(for fields: HTTPFields, isGet: Bool) -> Outcome {
    if let list: String = fields["if-match"] {
      guard hasTag(list, acceptsWeak: false) else { return .preconditionFailed }
    } else if let date: Int = date(fields["if-unmodified-since"]), modified > date {
      return .preconditionFailed
    }
    if let list: String = fields["if-none-match"] {
      if hasTag(list, acceptsWeak: true) { return .notModified }
    } else if let date: Int = date(fields["if-modified-since"]), modified <= date {
      return .notModified
    }
    guard isGet, size > 0, let ranges: String = fields["range"] else { return .whole }
    if let validator: String = fields["if-range"], validator != tag {
      // A date isn't a strong validator while the file can still change within that second.
      guard date(validator) == modified, modified < now else { return .whole }
    }
    return outcome(forRanges: ranges)
  }

  private func date(_ text: String?) -> Int? { text.flatMap { HTTPDate.seconds($0, now: now) } }

  /// A tag may contain commas. Its parts can't be taken for `tag`, which has both quotation marks.
  private func hasTag(_ list: String, acceptsWeak: Bool) -> Bool {
    list == "*"
      || Self.elements(of: list[...]).contains { $0 == tag || acceptsWeak && $0 == "W/" + tag }
  }

  private func outcome(forRanges text: String) -> Outcome {
    guard text.prefix(6).lowercased() == "bytes=" else { return .whole }
    var parts: [Range<Int>] = []
    for element in Self.elements(of: text.dropFirst(6)) {
      guard let part: Range<Int> = range(element) else { return .rangeNotSatisfiable }
      if !part.isEmpty { parts.append(part) }
    }
    // A server may ignore a range header. Several ranges would let a client multiply a file's cost.
    guard parts.count <= 1 else { return .whole }
    return parts.first.map(Outcome.part) ?? .rangeNotSatisfiable
  }

  /// Returns nil for an invalid range, and an empty range for one that can't be satisfied.
  private func range(_ text: Substring) -> Range<Int>? {
    let bounds: [Substring] = text.split(separator: "-", omittingEmptySubsequences: false)
    guard bounds.count == 2, bounds.allSatisfy({ $0.utf8.allSatisfy(\.isDigit) }) else {
      return nil
    }
    // A number that overflows lies beyond every file.
    let numbers: [Int?] = bounds.map { $0.isEmpty ? nil : Int($0) ?? .max }
    guard let first: Int = numbers[0] else { return numbers[1].map { max(0, size - $0)..<size } }
    let last: Int = numbers[1] ?? .max
    return first <= last ? min(first, size)..<min(last, size - 1) + 1 : nil
  }

  /// Returns the elements of a list, without blanks around them and without empty ones.
  private static func elements(of list: Substring) -> [Substring] {
    list.utf8.split(separator: UInt8(ascii: ",")).compactMap { element in
      let rest: Substring.UTF8View = element.drop(while: \.isBlank)
      return rest.lastIndex { !$0.isBlank }.map { Substring(rest[...$0]) }
    }
  }
}
