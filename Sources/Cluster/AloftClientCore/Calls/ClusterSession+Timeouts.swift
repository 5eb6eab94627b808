import AloftEngine
import AloftSession

extension ClusterSession {
  /// What is left of its lifetime, at least a millisecond; nil if it has none. This doesn't count
  /// as use.
  public func remainingLifetime() async throws -> Duration? {
    let milliseconds: UInt64 = try await calls.caller.remainingLifetimeMs()
    return milliseconds == 0 ? nil : .milliseconds(milliseconds)
  }

  /// Sets the idle time-out, up to 49 days; nil for none. This is a write: the version changes, and
  /// the idle time begins again.
  /// - Throws: ``SessionFailure``; `invalid` for a longer time.
  public func setIdleTimeout(_ timeout: Duration?) async throws {
    var options = SessionOptions()
    try options.setIdleTimeout(timeout)
    try await calls.caller.write(
      .setIdleTimeout(milliseconds: options.idleTimeoutMs), expected: nil)
  }

  /// Makes the session end after this time from now; nil removes its lifetime. This is a write.
  ///
  /// The session ends even while clients are attached.
  /// - Returns: the new version.
  /// - Throws: ``SessionFailure``; `conflict` if the session has another version than `expected`.
  @discardableResult
  public func setLifetime(_ lifetime: Duration?, expected: UInt64? = nil) async throws -> UInt64 {
    let operation = SessionOperation.setLifetime(
      milliseconds: lifetime?.limitMilliseconds ?? 0, isFirm: true)
    return try await calls.caller.write(operation, expected: expected).version
  }
}
