import AloftHTTPCodec

/// The decoded names and values of a path, a query, a form or cookies, in their order.
///
/// ```swift
/// let id = try request.parameters.require("id", as: Int.self)
/// let page = try request.queryParameters.get("page", as: Int.self) ?? 1
/// ```
/// The values are a client's text, and can contain any character. Names are compared byte by byte.
public struct HTTPParameters: Sendable, Sequence {
  /// What errors call one of these values, such as "query parameter".
  let kind: String
  let pairs: [(name: String, value: String)]

  /// The first value with this name, or nil if there is none.
  public subscript(name: String) -> String? {
    pairs.first { $0.name.utf8.elementsEqual(name.utf8) }?.value
  }

  /// Returns all values with this name.
  public func values(of name: String) -> [String] {
    pairs.filter { $0.name.utf8.elementsEqual(name.utf8) }.map(\.value)
  }

  /// Converts the first value with this name, or returns nil if there is none.
  /// - Throws: An `HTTPError` with status 400 and the name, if the value isn't one of the type.
  ///   Infinity and NaN aren't accepted as a `Double` or a `Float`.
  public func get<Value: LosslessStringConvertible>(
    _ name: String, as type: Value.Type
  ) throws -> Value? {
    guard let text: String = self[name] else { return nil }
    guard let value = Value(text), (value as? any FloatingPoint)?.isFinite != false else {
      throw HTTPError(.badRequest, "the \(kind) '\(name)' must be \(Self.describe(type))")
    }
    return value
  }

  /// Converts the first value with this name.
  /// - Throws: An `HTTPError` with status 400 and the name, if the value is missing or isn't one of
  ///   the type.
  public func require<Value: LosslessStringConvertible>(
    _ name: String, as type: Value.Type
  ) throws -> Value {
    guard let value: Value = try get(name, as: type) else { throw missing(name) }
    return value
  }

  /// Returns the first value with this name.
  /// - Throws: An `HTTPError` with status 400 and the name, if the value is missing.
  public func require(_ name: String) throws -> String {
    guard let value: String = self[name] else { throw missing(name) }
    return value
  }

  /// Iterates over the names and values in their order.
  public func makeIterator() -> IndexingIterator<[(name: String, value: String)]> {
    pairs.makeIterator()
  }

  private func missing(_ name: String) -> HTTPError {
    HTTPError(.badRequest, "the \(kind) '\(name)' is missing")
  }

  private static func describe(_ type: Any.Type) -> String {
    func range<Integer: FixedWidthInteger>(_: Integer.Type) -> String {
      "a whole number from \(Integer.min) to \(Integer.max)"
    }
    if let integer = type as? any FixedWidthInteger.Type { return range(integer) }
    if type is any FloatingPoint.Type { return "a finite number" }
    return type == Bool.self ? "true or false" : "a valid \(type)"
  }
}
