internal import AloftJSON
internal import AloftJSONCodec
public import AloftNode

/// States and events as JSON, for a node's own sessions and those of clients.
extension ClusterSession {
  /// Replaces the state by `value` as JSON, if the session still has the version `expected`, when
  /// that is given. Returns the new version.
  /// - Throws: `EncodingError`; otherwise as `put(_:expected:)` does.
  @discardableResult
  public func put(json value: some Encodable, expected: UInt64? = nil) async throws -> UInt64 {
    try await put(JSONCoding.storedBytes(value), expected: expected)
  }

  /// Changes the value that the state contains as JSON, as `update(_:)` changes bytes.
  ///
  /// ```swift
  /// try await session.update(else: Cart()) { cart in cart.items["tea", default: 0] += 2 }
  /// ```
  /// Members of the state that the type doesn't know are kept.
  /// - Parameter initial: the value for an empty state.
  /// - Throws: `DecodingError` for a state that is something else; `EncodingError` if the new value
  ///   couldn't be read again, or leaves an unknown member no certain place; otherwise as
  ///   `update(_:)` does.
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
    try await publish(JSONCoding.storedBytes(value))
  }

  /// Publishes `value` as JSON once for this key, as `publish(_:key:)` does.
  @discardableResult
  public func publish(json value: some Encodable, key: String) async throws -> UInt64 {
    let json: [UInt8] = try JSONCoding.storedBytes(value)
    do {
      return try await publish(json, key: key)
    } catch let failure as SessionFailure {
      throw failure.explained(by: json, of: type(of: value))
    }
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
  var (value, unknown) =
    state.isEmpty ? (initial, nil) : try JSONTree(state, allowsNaN: true).valueAndRest(Value.self)
  let result = try body(&value)
  do {
    state = try unknown?.saving(value).bytes ?? JSONCoding.storedBytes(value)
  } catch let member as MisplacedMember {
    throw member.refusal(of: value, "add it to the type's CodingKeys, which drops it")
  }
  return result
}

extension SessionContents {
  /// Decodes the JSON of the state.
  /// - Throws: `DecodingError`.
  public func decoded<Value: Decodable>(as type: Value.Type = Value.self) throws -> Value {
    try JSONCoding.storedValue(type, state)
  }
}

extension SessionEvent {
  /// Decodes the JSON of the event.
  /// - Throws: `DecodingError`.
  public func decoded<Value: Decodable>(as type: Value.Type = Value.self) throws -> Value {
    try JSONCoding.storedValue(type, bytes)
  }
}
