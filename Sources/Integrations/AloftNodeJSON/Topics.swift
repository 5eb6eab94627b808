internal import AloftJSON
public import AloftNode

/// A topic's events and its state as JSON.
extension Topic {
  /// Publishes `value` as JSON, and returns the cursor behind it.
  /// - Throws: `EncodingError`; otherwise as `publish(_:key:)` does.
  @discardableResult
  public func publish(json value: some Encodable, key: String? = nil) async throws -> Cursor {
    let json: [UInt8] = try JSONCoding.storedBytes(value)
    do {
      return try await publish(json, key: key)
    } catch let failure as SessionFailure {
      throw failure.explained(by: json, of: type(of: value))
    }
  }

  /// Changes the value that the state contains as JSON, and publishes what the closure returns as
  /// JSON in the same write, as `update(key:_:)` does with bytes.
  /// - Throws: `DecodingError` for a state that is something else; otherwise as that does.
  @discardableResult
  public nonisolated(nonsending) func update<Value: Codable>(
    key: String? = nil, else initial: Value, _ body: (inout Value) throws -> some Encodable
  ) async throws -> Cursor {
    try await update(key: key) { try JSONCoding.storedBytes(change(&$0, else: initial, body)) }
  }
}

extension Topic.Contents {
  /// Decodes the JSON of the state.
  /// - Throws: `DecodingError`, also while the state is empty.
  public func decoded<Value: Decodable>(as type: Value.Type = Value.self) throws -> Value {
    try JSONCoding.storedValue(type, state)
  }
}
