import AloftSession

/// Writes with the caller's own idempotency key.
extension ClusterSession {
  /// Replaces the state, unless a `put` with this key has succeeded before, at any node. Returns
  /// the version of the write that took effect.
  ///
  /// Each kind of write has keys of its own, and a session keeps them for at least two minutes.
  /// - Throws: ``SessionFailure``; `invalid` unless the key has 1 to 255 bytes; `exists` if the
  ///   earlier write, which is stored, had other bytes; `uncertain` if thousands of later writes
  ///   have displaced the earlier one's result.
  @discardableResult
  public func put(_ state: [UInt8], expected: UInt64? = nil, key: String) async throws -> UInt64 {
    try await write(.put(state), expected: expected, key: key).version
  }

  /// Appends to the state once for this key, as `put(_:expected:key:)` describes.
  @discardableResult
  public func append(_ bytes: [UInt8], key: String) async throws -> UInt64 {
    try await write(.append(bytes), key: key).version
  }

  /// Sets fields once for this key, as `put(_:expected:key:)` describes.
  @discardableResult
  public func patch(_ fields: [String: [UInt8]?], key: String) async throws -> UInt64 {
    try await write(.patch(fields), key: key).version
  }

  /// Publishes once for this key, as `put(_:expected:key:)` describes. Returns the event's number.
  @discardableResult
  public func publish(_ event: [UInt8], key: String) async throws -> UInt64 {
    try await write(.publish(event), key: key).result.event
  }

  /// Changes the state by a closure as `update(_:)` does, unless an update with this key has
  /// succeeded before. Then the result is nil, and the version is that update's. The closure may be
  /// called all the same, but neither its change nor its error counts. Calls that run at the same
  /// time, and compute the same state from the same version, may each return their result.
  @discardableResult
  public nonisolated(nonsending) func update<Result>(
    key: String, _ body: (inout [UInt8]) throws -> Result
  ) async throws -> (result: Result?, version: UInt64) {
    let hash: UInt64 = try IdempotencyKey.hash(ofUpdate: key)
    var result: Result?
    let (version, isRepetition) = try await calls.caller.change(key: hash) {
      result = try body(&$0)
    }
    return (isRepetition ? nil : result, version)
  }

  private func write(
    _ operation: SessionOperation, expected: UInt64? = nil, key: String
  ) async throws -> SessionOutcome {
    try await calls.caller.write(operation, expected: expected, key: IdempotencyKey.hash(key))
  }
}

/// A caller's own key for a write.
package enum IdempotencyKey {
  /// The form in which sessions store it, so it must never change. Never 0.
  package static func hash(_ key: String) throws(SessionFailure) -> UInt64 {
    guard (1...255).contains(key.utf8.count) else {
      throw SessionFailure(.invalid, "a key must have 1 to 255 bytes, not \(key.utf8.count)")
    }
    return max(1, SipHash(key: (0, 0)).short(Array(key.utf8)))
  }

  /// The same for an update, which is stored as a `put` and must not share its keys.
  package static func hash(ofUpdate key: String) throws(SessionFailure) -> UInt64 {
    max(1, try hash(key) ^ 0x7570_6461_7465_0000)
  }
}
