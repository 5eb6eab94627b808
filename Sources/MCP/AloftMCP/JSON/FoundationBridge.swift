/// What only a module that imports Foundation knows. The C libraries link this module without it.
package protocol FoundationSupport: SendableMetatype {
  /// Nil unless the type is one of Foundation's with a JSON form of its own.
  static func coding(of type: Any.Type) -> ValueCoding?
  /// The message of an error that has a localized one.
  static func message(of error: any Error) -> String?
}

/// Conforms to ``FoundationSupport`` in programs that link the module AloftMCP.
package enum FoundationBridge {
  static let support: (any FoundationSupport.Type)? =
    (FoundationBridge.self as Any.Type) as? any FoundationSupport.Type

  /// Set for what a call saves. That keeps the forms of the types' own conformances, which lose no
  /// precision, and which stored tasks have.
  static let isSaving: TaskLocal<Bool> = TaskLocal(wrappedValue: false)

  static func coding(of type: Any.Type) -> ValueCoding? {
    support?.coding(of: type).flatMap { isSaving.get() ? nil : $0 }
  }
}

/// The JSON form of a type whose `Codable` conformance has another one.
package struct ValueCoding: Sendable {
  let schema: JSON
  /// Any value of the type.
  let sample: any Sendable
  /// Follows "must be" in an error.
  let expected: String
  let read: @Sendable (JSONText) -> Any?
  let write: @Sendable (Any) -> JSON?

  package init<Value: Sendable>(
    _ schema: JSON, sample: Value, expected: String,
    read: @escaping @Sendable (JSONText) -> Value?, write: @escaping @Sendable (Value) -> JSON
  ) {
    self.schema = schema
    self.sample = sample
    self.expected = expected
    self.read = { read($0) }
    self.write = { ($0 as? Value).map(write) }
  }
}
