/// Where the members of a message are, found in the pass that checks its JSON.
struct MessageParts {
  let bytes: [UInt8]
  private(set) var whole: Range<Int> = 0..<0
  private(set) var version: Range<Int>?
  private(set) var id: Range<Int>?
  private(set) var method: Range<Int>?
  private(set) var params: Range<Int>?
  /// Of the parameters.
  private(set) var name: Range<Int>?
  private(set) var arguments: Range<Int>?
  private(set) var meta: Range<Int>?
  /// A member that is there twice.
  private(set) var repeated: String?
  private var others: Set<String> = []

  init(_ bytes: [UInt8]) throws(JSONFault) {
    if let parts = try? MessageParts(scanning: bytes) {
      self = parts
    } else {
      // That mends what can be, and says what can't.
      self = try MessageParts(scanning: JSONScanner.checkMessage(bytes).detached.bytes)
    }
  }

  private init(scanning bytes: [UInt8]) throws(JSONFault) {
    self.bytes = bytes
    var scanner = JSONScanner(bytes)
    scanner.skipSpace()
    let start: Int = scanner.position
    if scanner.next == UInt8(ascii: "{") {
      var key: Range<Int>? = try scanner.firstName()
      while let name = key {
        try member(name, &scanner)
        key = try scanner.nextName()
      }
    } else {
      _ = try scanner.skipValue()
    }
    whole = start..<scanner.position
    try scanner.finish()
  }

  subscript(_ range: Range<Int>?) -> JSONText? { range.map { JSONText(bytes: bytes, range: $0) } }

  /// Whether a value is this string.
  @inline(__always)
  func value(_ range: Range<Int>?, is text: StaticString) -> Bool {
    guard let range, bytes[range.lowerBound] == UInt8(ascii: "\"") else { return false }
    return spells(range.lowerBound + 1..<range.upperBound - 1, text)
  }

  /// Whether a string's text is this ASCII word, maybe with escapes.
  @inline(__always)
  private func spells(_ range: Range<Int>, _ word: StaticString) -> Bool {
    if range.count == word.utf8CodeUnitCount { return unsafe bytes.span.bytes.isEqual(range, word) }
    // An escape of a letter or a digit has five more bytes; one of a slash has one more.
    return range.count > word.utf8CodeUnitCount && spellsWithEscapes(range, word)
  }

  private func spellsWithEscapes(_ range: Range<Int>, _ word: StaticString) -> Bool {
    guard unsafe !bytes.span.bytes.isPlain(range) else { return false }
    return JSONText(bytes: bytes, range: range).unescape(range) == word.description
  }

  private mutating func member(_ key: Range<Int>, _ scanner: inout JSONScanner) throws(JSONFault) {
    let isNew: Bool
    if spells(key, "jsonrpc") {
      isNew = Self.keep(try scanner.skipValue(within: 1), in: &version)
    } else if spells(key, "params") {
      let value: Range<Int> = try parameters(&scanner)
      isNew = Self.keep(value, in: &params)
    } else if spells(key, "method") {
      isNew = Self.keep(try scanner.skipValue(within: 1), in: &method)
    } else if spells(key, "id") {
      isNew = Self.keep(try scanner.skipValue(within: 1), in: &id)
    } else {
      _ = try scanner.skipValue(within: 1)
      isNew = others.insert(JSONText(bytes: bytes, range: key).unescape(key)).inserted
    }
    if !isNew, repeated == nil { repeated = JSONText(bytes: bytes, range: key).unescape(key) }
  }

  private mutating func parameters(_ scanner: inout JSONScanner) throws(JSONFault) -> Range<Int> {
    guard scanner.next == UInt8(ascii: "{") else { return try scanner.skipValue(within: 1) }
    let start: Int = scanner.position
    var next: Range<Int>? = try scanner.firstName()
    while let key = next {
      let value: Range<Int> = try scanner.skipValue(within: 2)
      if spells(key, "arguments") {
        arguments = arguments ?? value
      } else if spells(key, "_meta") {
        meta = meta ?? value
      } else if spells(key, "name") {
        name = name ?? value
      }
      next = try scanner.nextName()
    }
    return start..<scanner.position
  }

  /// False if there is one already, which stays.
  private static func keep(_ value: Range<Int>, in part: inout Range<Int>?) -> Bool {
    guard part == nil else { return false }
    part = value
    return true
  }
}
