internal import AloftHTTPCodec

/// A JSON value, to be sent: structured results are made of these, by literals or from any
/// `Encodable` value.
///
/// ```swift
/// let weather: JSON = ["city": "Oslo", "celsius": 3.5, "warnings": []]
/// ```
public enum JSON: Sendable {
  /// `null`.
  case null
  /// `true` or `false`.
  case boolean(Bool)
  /// A whole number.
  case integer(Int)
  /// Any number. One that is infinite or none is sent as `null`.
  case number(Double)
  /// A text.
  case string(String)
  /// A list.
  case array([JSON])
  /// Members in the order in which they are sent.
  case object([(name: String, value: JSON)])
  /// A value that arrived as JSON and is sent on as it is.
  case text(JSONText)

  /// The value as JSON, on one line.
  public var text: String { String(decoding: bytes, as: UTF8.self) }

  package var bytes: [UInt8] {
    var out: [UInt8] = []
    write(to: &out)
    return out
  }

  /// The same value, written already, for one that is sent often.
  var written: JSON {
    let bytes = bytes
    return .text(JSONText(bytes: bytes, range: 0..<bytes.count))
  }

  /// Appends the value's JSON.
  package func write(to out: inout [UInt8]) {
    let writer: JSONWriter = .compact
    switch self {
    case .null: out += "null".utf8
    case .boolean(let value): out += (value ? "true" : "false").utf8
    case .integer(let value): out += String(value).utf8
    case .number(let value): writer.write(value, to: &out)
    case .string(let value): writer.write(value, to: &out)
    case .array(let elements): writer.write(array: elements, to: &out) { $0.write(to: &$1) }
    case .object(let members): writer.write(object: members, to: &out) { $0.write(to: &$1) }
    case .text(let value): unsafe Self.write(value.range, of: value.bytes.span.bytes, to: &out)
    }
  }

  /// Line ends between values are space, and would end the message on a stream of lines.
  private static func write(_ range: Range<Int>, of text: RawSpan, to out: inout [UInt8]) {
    var start = range.lowerBound
    while start < range.upperBound {
      let end = text.endOfLine(from: start, before: range.upperBound)
      out.append(text, start..<end)
      start = end + 1
    }
  }

  /// What this module writes between the quotes of a string.
  static func spelling(of text: String) -> [UInt8] {
    var out: [UInt8] = []
    JSONWriter.compact.write(text, to: &out)
    return Array(out.dropFirst().dropLast())
  }
}

extension JSON: ExpressibleByNilLiteral, ExpressibleByBooleanLiteral, ExpressibleByIntegerLiteral,
  ExpressibleByFloatLiteral, ExpressibleByStringInterpolation, ExpressibleByArrayLiteral,
  ExpressibleByDictionaryLiteral
{
  public init(nilLiteral: ()) { self = .null }
  public init(booleanLiteral value: Bool) { self = .boolean(value) }
  public init(integerLiteral value: Int) { self = .integer(value) }
  public init(floatLiteral value: Double) { self = .number(value) }
  public init(stringLiteral value: String) { self = .string(value) }
  public init(arrayLiteral elements: JSON...) { self = .array(elements) }
  public init(dictionaryLiteral elements: (String, JSON)...) {
    self = .object(elements.map { (name: $0.0, value: $0.1) })
  }
}

extension JSON {
  /// An object of the members that have a value.
  package static func members(_ all: (String, JSON?)...) -> JSON {
    .object(all.compactMap { name, value in value.map { (name: name, value: $0) } })
  }

  /// An object's first member of a name.
  package subscript(_ name: String) -> JSON? {
    switch self {
    case .object(let members): members.first { $0.name == name }?.value
    case .text(let text): text[name].map(JSON.text)
    default: nil
    }
  }

  /// Adds members to an object.
  package func adding(_ more: [(name: String, value: JSON)]) -> JSON {
    switch self {
    case .object(let members): return .object(members + more)
    case .text(let text) where text.kind == .object:
      return .object(text.members.map { (name: $0.name, value: .text($0.value)) } + more)
    default: return self
    }
  }
}

extension String {
  package var json: JSON { .string(self) }
}
