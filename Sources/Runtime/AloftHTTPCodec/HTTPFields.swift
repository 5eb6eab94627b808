/// Header fields, or trailers: names and values in the order in which they came or were added.
///
/// ```swift
/// var fields: HTTPFields = ["content-type": "text/plain"]
/// fields.add("set-cookie", "a=1")
/// fields["Content-Type"]   // "text/plain": names match in any case
/// ```
/// They are kept as one block of text, as it is sent: to copy or send them costs no allocation a
/// field.
public struct HTTPFields: Sendable {
  /// Where a field lies in `bytes`.
  struct Mark: Sendable {
    var name: Range<UInt32>
    var value: Range<UInt32>
  }

  /// Lines as they are sent, behind `start`; what is before it belongs to a request.
  var bytes: [UInt8] = []
  var start = 0
  var marks: [Mark] = []

  /// No fields.
  public init() {}

  /// How many fields there are.
  public var count: Int { marks.count }

  /// Whether there are none.
  public var isEmpty: Bool { marks.isEmpty }

  /// The bytes that they have allocated.
  package var allocatedBytes: Int { bytes.capacity + marks.capacity * MemoryLayout<Mark>.stride }

  /// The value of a field, as text; several of one name are joined by commas, which means the same
  /// (RFC 9110, 5.2). Setting it replaces all of that name; nil removes them.
  public subscript(name: String) -> String? {
    get {
      var joined: String?
      let length = UInt32(truncatingIfNeeded: name.utf8.count)
      for mark in marks
      where mark.name.upperBound &- mark.name.lowerBound == length && has(mark, name) {
        if joined == nil { joined = text(mark.value) } else { joined? += ", " + text(mark.value) }
      }
      return joined
    }
    set {
      remove(name)
      if let newValue { add(name, newValue) }
    }
  }

  /// The values of all fields of a name: for `cookie` and `set-cookie`, whose values have commas of
  /// their own.
  public func values(of name: String) -> [String] {
    marks.filter { has($0, name) }.map { text($0.value) }
  }

  /// Whether a field is there, and has `token` in its list, in any case: `close` in `connection`.
  public func contains(_ name: String, token: String) -> Bool {
    let bytes = unsafe bytes.span.bytes
    for mark in marks where has(mark, name) {
      var isThere = false
      bytes.forEachElement(of: Range(mark.value)) { element in
        if equal(element, token) { isThere = true }
      }
      if isThere { return true }
    }
    return false
  }

  /// Adds a field behind the others.
  ///
  /// A control character in the value becomes a space, so that a value from outside can't begin a
  /// field, or an answer, of its own.
  /// - Parameter name: letters, digits and ``!#$%&'*+-.^_`|~``; anything else traps. `isName` tells
  ///   for a name from outside.
  public mutating func add(_ name: String, _ value: String) {
    // Most answers have no more than this, and so one allocation.
    if bytes.isEmpty { bytes.reserveCapacity(Self.usualBytes) }
    let at = bytes.count
    bytes.append(contentsOf: name.utf8)
    let nameEnd = bytes.count
    guard nameEnd > at, unsafe bytes.span.bytes.endOfToken(from: at) == nameEnd else {
      fatalError("\"\(name)\" is no name of a field: letters, digits and !#$%&'*+-.^_`|~ are")
    }
    bytes.append(": ")
    let valueAt = bytes.count
    bytes.append(contentsOf: value.utf8)
    let valueEnd = bytes.count
    var next = unsafe bytes.span.bytes.endOfText(from: valueAt)
    while next < valueEnd {
      bytes[next] = .space
      next = unsafe bytes.span.bytes.endOfText(from: next)
    }
    note(at..<nameEnd, valueAt..<valueEnd, base: 0)
    bytes.append("\r\n")
  }

  private static let usualBytes = 128

  /// Whether `add` takes `name`.
  public static func isName(_ name: String) -> Bool {
    !name.isEmpty && name.utf8.allSatisfy(\.isToken)
  }

  /// Removes all fields of a name.
  public mutating func remove(_ name: String) {
    guard marks.contains(where: { has($0, name) }) else { return }
    var kept = HTTPFields()
    for mark in marks where !has(mark, name) { kept.add(text(mark.name), text(mark.value)) }
    self = kept
  }

  // MARK: Within the codec

  private func has(_ mark: Mark, _ name: String) -> Bool { equal(Range(mark.name), name) }

  @inline(__always)
  private func equal(_ range: Range<Int>, _ text: String) -> Bool {
    guard range.count == text.utf8.count else { return false }
    return isEqualIgnoringCase(range, text)
  }

  private func isEqualIgnoringCase(_ range: Range<Int>, _ text: String) -> Bool {
    var text: String = text
    return text.withUTF8 { text in
      let (own, other) = unsafe (bytes.span.extracting(range), text.span)
      for index in own.indices where own[index] != other[index] {
        if own[index].lowercased != other[index].lowercased { return false }
      }
      return true
    }
  }

  func text(_ range: Range<UInt32>) -> String { text(Range(range)) }

  func text(_ range: Range<Int>) -> String { String(decoding: bytes[range], as: UTF8.self) }

  /// Reads the line that begins at `start`, and notes it relative to `base`.
  /// - Returns: the field, and where the next line begins; nil while the line has no end.
  @inline(__always)
  static func readLine(
    _ bytes: RawSpan, at start: Int
  ) throws(HTTPError) -> (name: Range<Int>, value: Range<Int>, next: Int)? {
    let nameEnd = bytes.endOfToken(from: start)
    guard nameEnd < bytes.byteCount else { return nil }
    guard nameEnd > start, bytes.byte(nameEnd) == UInt8(ascii: ":") else {
      if bytes.byte(start).isBlank {
        throw HTTPError(.badRequest, "a header line begins with a blank: folded lines aren't taken")
      }
      throw HTTPError(.badRequest, "a header line is not NAME: VALUE")
    }
    let end = bytes.endOfText(from: nameEnd + 1)
    guard end + 1 < bytes.byteCount else { return nil }
    guard bytes.byte(end) == .carriageReturn, bytes.byte(end + 1) == .lineFeed else {
      throw HTTPError(.badRequest, "a control character in a header; lines end with CR LF")
    }
    return (start..<nameEnd, bytes.trimmed(nameEnd + 1..<end), end + 2)
  }

  @inline(__always)
  mutating func note(_ name: Range<Int>, _ value: Range<Int>, base: Int) {
    assert(base <= name.lowerBound && name.upperBound <= value.lowerBound)
    precondition(value.upperBound &- base <= UInt32.max, "fields of more than 4 GiB")
    func relative(_ range: Range<Int>) -> Range<UInt32> {
      let start = UInt32(truncatingIfNeeded: range.lowerBound &- base)
      let end = UInt32(truncatingIfNeeded: range.upperBound &- base)
      return unsafe Range(uncheckedBounds: (start, end))
    }
    marks.append(Mark(name: relative(name), value: relative(value)))
  }

  /// Trailers: lines up to an empty one, all of them there.
  init(trailers bytes: RawSpan, max: Int) throws(HTTPError) {
    var at = 0
    while at < bytes.byteCount - 2, let line = try Self.readLine(bytes, at: at) {
      guard count < max else { throw HTTPError.tooManyFields(max) }
      // RFC 9110, 6.5.1. Some proxies would add them to the header.
      guard !bytes.holds("content-length", at: line.name),
        !bytes.holds("transfer-encoding", at: line.name)
      else { throw HTTPError(.badRequest, "a trailer can't say how long the body is") }
      note(line.name, line.value, base: 0)
      at = line.next
    }
    self.bytes.append(bytes, 0..<at)
  }
}

extension HTTPFields: ExpressibleByDictionaryLiteral {
  /// Fields in the order of the literal.
  public init(dictionaryLiteral elements: (String, String)...) {
    for (name, value) in elements { add(name, value) }
  }
}

extension HTTPFields: Sequence {
  /// Goes through the fields in their order.
  public func makeIterator() -> AnyIterator<(name: String, value: String)> {
    var rest = marks[...]
    return AnyIterator { rest.popFirst().map { (text($0.name), text($0.value)) } }
  }
}

extension Range<Int> {
  init(_ range: Range<UInt32>) { self = Int(range.lowerBound)..<Int(range.upperBound) }
}
