/// Where the members of a message are, found in the pass that checks its JSON.
struct MessageParts: ~Copyable {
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
  private(set) var argumentMembers = MemberPlaces()
  /// A member that is there twice.
  private(set) var repeated: String?
  private var others: Set<String> = []

  /// It has no parts before ``scan()``.
  @inline(__always)
  init(_ bytes: [UInt8]) { self.bytes = bytes }

  @inline(__always)
  mutating func scan() throws(JSONFault) {
    do { try scanStrictly() } catch {
      // That mends what can be, and says what can't.
      self = MessageParts(try JSONScanner.checkMessage(bytes).detached.bytes)
      try scanStrictly()
    }
  }

  private mutating func scanStrictly() throws(JSONFault) {
    let bytes: [UInt8] = bytes
    try unsafe bytes.withUnsafeBufferPointer { text throws(JSONFault) in
      var scanner = unsafe JSONScanner(text)
      try message(&scanner)
    }
  }

  @inline(__always)
  private mutating func message(_ scanner: inout JSONScanner) throws(JSONFault) {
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

  @inline(__always)
  subscript(_ range: Range<Int>?) -> JSONText? {
    guard let range else { return nil }
    return JSONText(bytes: bytes, range: range)
  }

  /// Whether a value is this string.
  @inline(__always)
  func value(_ range: Range<Int>?, is text: StaticString) -> Bool {
    guard let range, bytes[range.lowerBound] == UInt8(ascii: "\"") else { return false }
    return spells(range.lowerBound + 1..<range.upperBound - 1, text)
  }

  /// Whether a string's text is this ASCII word, maybe with escapes.
  @inline(__always)
  private func spells(_ range: Range<Int>, _ word: StaticString) -> Bool {
    let count: Int = range.upperBound &- range.lowerBound
    if count == word.utf8CodeUnitCount { return unsafe bytes.span.bytes.isEqual(range, word) }
    // An escape of a letter or a digit has five more bytes; one of a slash has one more.
    return count > word.utf8CodeUnitCount && Self.spellsWithEscapes(bytes, range, word)
  }

  @inline(never)
  private static func spellsWithEscapes(
    _ bytes: [UInt8], _ range: Range<Int>, _ word: StaticString
  ) -> Bool {
    guard unsafe !bytes.span.bytes.isPlain(range) else { return false }
    return JSONText(bytes: bytes, range: range).unescape(range) == word.description
  }

  @inline(__always)
  private mutating func member(_ key: Range<Int>, _ scanner: inout JSONScanner) throws(JSONFault) {
    // Longer words come first: a key that is longer than a word is searched for escapes.
    let isVersion: Bool = spells(key, "jsonrpc")
    let isParams: Bool = !isVersion && spells(key, "params")
    let value: Range<Int> =
      try isParams && scanner.next == UInt8(ascii: "{")
      ? parameters(&scanner) : scanner.skipValue(within: 1)
    let isNew: Bool
    if isVersion {
      isNew = Self.keep(value, in: &version)
    } else if isParams {
      isNew = Self.keep(value, in: &params)
    } else if spells(key, "method") {
      isNew = Self.keep(value, in: &method)
    } else if spells(key, "id") {
      isNew = Self.keep(value, in: &id)
    } else {
      isNew = others.insert(JSONText(bytes: bytes, range: key).unescape(key)).inserted
    }
    if !isNew, repeated == nil { repeated = JSONText(bytes: bytes, range: key).unescape(key) }
  }

  @inline(never)
  private mutating func parameters(_ scanner: inout JSONScanner) throws(JSONFault) -> Range<Int> {
    let start: Int = scanner.position
    var next: Range<Int>? = try scanner.firstName()
    while let key = next {
      let isArguments: Bool = spells(key, "arguments")
      let value: Range<Int> =
        try isArguments && arguments == nil && scanner.next == UInt8(ascii: "{")
        ? argumentMembers.scan(&scanner, within: 2) : scanner.skipValue(within: 2)
      if isArguments {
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
