internal import AloftJSON
public import AloftNode
public import AloftSessionClient

/// States and events as JSON, for a node's own sessions and those of clients.
extension ClusterSession {
  /// Replaces the state by `value` as JSON, if the session still has the version `expected`, when
  /// that is given. Returns the new version.
  /// - Throws: `EncodingError`; otherwise as `put(_:expected:)` does.
  @discardableResult
  public func put(json value: some Encodable, expected: UInt64? = nil) async throws -> UInt64 {
    try await put(JSONCoding.bytes(value), expected: expected)
  }

  /// Changes the value that the state contains as JSON, as `update(_:)` changes bytes.
  ///
  /// ```swift
  /// try await session.update(else: Cart()) { cart in cart.items["tea", default: 0] += 2 }
  /// ```
  /// - Parameter initial: the value for an empty state.
  /// - Throws: `DecodingError` for a state that is something else; otherwise as `update(_:)` does.
  @discardableResult
  public nonisolated(nonsending) func update<Value: Codable, Result>(
    else initial: Value, _ body: (inout Value) throws -> Result
  ) async throws -> (result: Result, version: UInt64) {
    try await update { try change(&$0, else: initial, body) }
  }

  /// Publishes `value` as JSON. Returns the event's number.
  /// - Throws: `EncodingError`; otherwise as `publish(_:)` does.
  @discardableResult
  public func publish(json value: some Encodable) async throws -> UInt64 {
    try await publish(JSONCoding.bytes(value))
  }

  /// Publishes `value` as JSON once for this key, as `publish(_:key:)` does.
  @discardableResult
  public func publish(json value: some Encodable, key: String) async throws -> UInt64 {
    try await publish(JSONCoding.sortedBytes(value), key: key)
  }

  /// Changes the value that the state contains as JSON once for this key, as `update(key:_:)` does.
  @discardableResult
  public nonisolated(nonsending) func update<Value: Codable, Result>(
    key: String, else initial: Value, _ body: (inout Value) throws -> Result
  ) async throws -> (result: Result?, version: UInt64) {
    try await update(key: key) { try change(&$0, else: initial, body) }
  }
}

func change<Value: Codable, Result>(
  _ state: inout [UInt8], else initial: Value, _ body: (inout Value) throws -> Result
) throws -> Result {
  var value = state.isEmpty ? initial : try JSONCoding.value(Value.self, state)
  let result = try body(&value)
  state = try JSONCoding.bytes(value)
  return result
}

extension Session.Contents {
  /// Decodes the JSON of the state.
  /// - Throws: `DecodingError`.
  public func decoded<Value: Decodable>(as type: Value.Type = Value.self) throws -> Value {
    try JSONCoding.value(type, state)
  }
}

extension ClientSession.Contents {
  /// Decodes the JSON of the state.
  /// - Throws: `DecodingError`.
  public func decoded<Value: Decodable>(as type: Value.Type = Value.self) throws -> Value {
    try JSONCoding.value(type, state)
  }
}

extension Session.Event {
  /// Decodes the JSON of the event.
  /// - Throws: `DecodingError`.
  public func decoded<Value: Decodable>(as type: Value.Type = Value.self) throws -> Value {
    try JSONCoding.value(type, bytes)
  }
}

extension ClientSession.Event {
  /// Decodes the JSON of the event.
  /// - Throws: `DecodingError`.
  public func decoded<Value: Decodable>(as type: Value.Type = Value.self) throws -> Value {
    try JSONCoding.value(type, bytes)
  }
}
