internal import AloftSystem

/// A JSON value as it was sent. Its parts are read when they are asked for.
public struct JSONText: Sendable {
  /// The kinds of JSON values.
  public enum Kind: String, Sendable {
    /// Members with names.
    case object
    /// A list.
    case array
    /// A text.
    case string
    /// A number, whole or not.
    case number
    /// `true` or `false`.
    case boolean
    /// `null`.
    case null
  }

  let bytes: [UInt8]
  let range: Range<Int>

  static let emptyObject = JSONText(bytes: Array("{}".utf8), range: 0..<2)

  /// What the value is.
  @inline(__always)
  public var kind: Kind {
    switch bytes[range.lowerBound] {
    case UInt8(ascii: "{"): .object
    case UInt8(ascii: "["): .array
    case UInt8(ascii: "\""): .string
    case UInt8(ascii: "t"), UInt8(ascii: "f"): .boolean
    case UInt8(ascii: "n"): .null
    default: .number
    }
  }

  /// The same without the text around it, for one that is kept for long.
  var detached: JSONText {
    if range.count == 2, kind == .object { return .emptyObject }
    return JSONText(bytes: Array(bytes[range]), range: 0..<range.count)
  }

  /// The value as JSON.
  public var text: String { String(decoding: bytes[range], as: UTF8.self) }

  /// The value of a string.
  public var string: String? {
    guard kind == .string else { return nil }
    return unescape((range.lowerBound + 1)..<(range.upperBound - 1))
  }

  /// The value of `true` and `false`.
  public var boolean: Bool? {
    kind == .boolean ? bytes[range.lowerBound] == UInt8(ascii: "t") : nil
  }

  /// The value of a number that is whole, also when it is written as `2.0` or `2e3`.
  public var integer: Int? {
    guard kind == .number else { return nil }
    if let value = unsafe bytes.span.bytes.shortInteger(range) ?? Int(text) { return value }
    guard let value = number, value.magnitude < 9_007_199_254_740_992 else { return nil }
    return Int(exactly: value)
  }

  /// The value of a number.
  public var number: Double? {
    guard kind == .number, let value = Double(text), value.isFinite else { return nil }
    return value
  }

  /// The members of an object, in their order.
  public var members: [(name: String, value: JSONText)] {
    var found: [(name: String, value: JSONText)] = []
    visitMembers { name, value in
      if found.isEmpty { found.reserveCapacity(8) }
      found.append((unescape(name), JSONText(bytes: bytes, range: value)))
      return true
    }
    return found
  }

  /// The elements of an array.
  public var elements: [JSONText] {
    var found: [JSONText] = []
    var place: Int = 0
    while let element = element(after: &place) { found.append(element) }
    return found
  }

  /// An array's next element.
  /// - Parameter place: 0 for the first one; it is moved behind the element.
  @usableFromInline
  func element(after place: inout Int) -> JSONText? {
    guard kind == .array else { return nil }
    let last = range.upperBound - 1
    let text = unsafe bytes.span.bytes
    let start: Int = text.nextPart(
      from: max(place, range.lowerBound + 1), before: last, behind: UInt8(ascii: ","))
    guard start < last else { return nil }
    place = text.endOfValue(from: start, before: last)
    return JSONText(bytes: bytes, range: start..<place)
  }

  /// An object's first member of a name.
  public subscript(_ name: String) -> JSONText? {
    var found: JSONText?
    visitMembers { range, value in
      guard isName(range, name) else { return true }
      found = JSONText(bytes: bytes, range: value)
      return false
    }
    return found
  }

  /// Walks over an object's members, until `member` returns false.
  func visitMembers(_ member: (_ name: Range<Int>, _ value: Range<Int>) -> Bool) {
    guard kind == .object else { return }
    let last = range.upperBound - 1
    let text = unsafe bytes.span.bytes
    var at = text.nextPart(from: range.lowerBound + 1, before: last, behind: UInt8(ascii: ","))
    while at < last {
      let nameEnd = text.endOfString(from: at &+ 1, before: last)
      let value = text.nextPart(from: nameEnd &+ 1, before: last, behind: UInt8(ascii: ":"))
      let end = text.endOfValue(from: value, before: last)
      guard member(at &+ 1..<nameEnd, value..<end) else { return }
      at = text.nextPart(from: end, before: last, behind: UInt8(ascii: ","))
    }
  }

  /// Which of these names a member has, whose own stands at `range`.
  /// - Parameter names: as ``JSON/spelling(of:)`` makes them.
  @inline(never)
  func index(of range: Range<Int>, in names: [[UInt8]]) -> Int? {
    let text = unsafe bytes.span.bytes
    for place in names.indices where text.isEqual(range, names[place]) { return place }
    return names.firstIndex(of: JSON.spelling(of: unescape(range)))
  }

  private func isName(_ range: Range<Int>, _ name: String) -> Bool {
    guard unsafe bytes.span.bytes.isPlain(range) else { return unescape(range) == name }
    return range.count == name.utf8.count && bytes[range].elementsEqual(name.utf8)
  }

  /// The text of a string, without its quotes.
  func unescape(_ range: Range<Int>) -> String {
    let plain: String? = unsafe bytes.withUnsafeBufferPointer { all in
      let text = unsafe UnsafeBufferPointer(rebasing: all[range])
      guard let start = text.baseAddress else { return "" }
      return unsafe memchr(start, 0x5C, text.count) == nil
        ? String(decoding: text, as: UTF8.self) : nil
    }
    return plain ?? String(unescaping: bytes[range])
  }
}
