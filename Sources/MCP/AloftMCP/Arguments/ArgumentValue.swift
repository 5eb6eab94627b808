/// What an argument of a tool can be: texts, numbers, truth values, lists, dictionaries, optional
/// values, enumerations with text as raw value, and types made of arguments themselves.
public protocol ArgumentValue: Sendable {
  /// What a caller has to send, as JSON Schema (2020-12).
  static var schema: JSON { get }

  /// Reads a value. The error's sentence says what is expected, for a model to act on.
  init(argument: JSONText) throws(ArgumentError)
}

/// Why an argument was refused.
public struct ArgumentError: Error, Sendable, CustomStringConvertible {
  /// A sentence's end that follows the argument's name: "must be a whole number, not "ten"".
  public let description: String

  /// An error with that sentence's end.
  public init(_ description: String) { self.description = description }

  @usableFromInline
  init(expected: String, got value: JSONText) {
    let text = value.text
    let shown = text.count > 60 ? "\(text.prefix(60))..." : text
    self.init("must be \(expected), not \(shown)")
  }
}

extension ArgumentError: ClientFacingError {}

extension JSONText {
  /// What was read from this argument, or the error that says what it should have been.
  fileprivate func expecting<Value>(_ what: String, _ read: Value?) throws(ArgumentError) -> Value {
    guard let read else { throw ArgumentError(expected: what, got: self) }
    return read
  }
}

extension String: ArgumentValue {
  public static var schema: JSON { ["type": "string"] }

  public init(argument: JSONText) throws(ArgumentError) {
    self = try argument.expecting("a string", argument.string)
  }
}

extension Bool: ArgumentValue {
  public static var schema: JSON { ["type": "boolean"] }

  public init(argument: JSONText) throws(ArgumentError) {
    self = try argument.expecting("true or false", argument.boolean)
  }
}

extension Int: ArgumentValue {
  public static var schema: JSON { ["type": "integer"] }

  public init(argument: JSONText) throws(ArgumentError) {
    self = try argument.expecting("a whole number", argument.integer)
  }
}

extension Double: ArgumentValue {
  public static var schema: JSON { ["type": "number"] }

  public init(argument: JSONText) throws(ArgumentError) {
    self = try argument.expecting("a number", argument.number)
  }
}

/// Any JSON value, for a tool that reads it by itself.
extension JSONText: ArgumentValue {
  public static var schema: JSON { [:] }

  public init(argument: JSONText) throws(ArgumentError) { self = argument }
}

extension Optional: ArgumentValue where Wrapped: ArgumentValue {
  public static var schema: JSON { Wrapped.schema }

  @inlinable
  public init(argument: JSONText) throws(ArgumentError) {
    self = argument.kind == .null ? nil : try Wrapped(argument: argument)
  }
}

extension Array: ArgumentValue where Element: ArgumentValue {
  public static var schema: JSON { ["type": "array", "items": Element.schema] }

  @inlinable
  public init(argument: JSONText) throws(ArgumentError) {
    guard argument.kind == .array else { throw ArgumentError(expected: "a list", got: argument) }
    self = []
    var place: Int = 0
    while let element = argument.element(after: &place) {
      // Most lists are short, and would grow three times.
      if isEmpty { reserveCapacity(4) }
      do { append(try Element(argument: element)) } catch {
        throw ArgumentError("has an element, number \(count + 1), that \(error)")
      }
    }
  }
}

extension Dictionary: ArgumentValue where Key == String, Value: ArgumentValue {
  public static var schema: JSON { ["type": "object", "additionalProperties": Value.schema] }

  public init(argument: JSONText) throws(ArgumentError) {
    guard argument.kind == .object else {
      throw ArgumentError(expected: "an object", got: argument)
    }
    self = [:]
    for (name, value) in argument.members {
      do { self[name] = try Value(argument: value) } catch {
        throw ArgumentError("has a member, \(name), that \(error)")
      }
    }
  }
}

extension ArgumentValue where Self: RawRepresentable & CaseIterable, RawValue == String {
  public static var schema: JSON {
    ["type": "string", "enum": .array(allCases.map { .string($0.rawValue) })]
  }

  public init(argument: JSONText) throws(ArgumentError) {
    guard let value = argument.string.flatMap(Self.init(rawValue:)) else {
      let all = Self.allCases.map(\.rawValue).joined(separator: ", ")
      throw ArgumentError(expected: "one of \(all)", got: argument)
    }
    self = value
  }
}
