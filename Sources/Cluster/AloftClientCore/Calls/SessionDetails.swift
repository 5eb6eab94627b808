import AloftEngine
public import AloftSession

/// A session with its times, as a list of a user's logins shows it. The times are those of the
/// cluster's clock, since the beginning of 1970 in UTC.
public struct SessionDetails: Hashable, Sendable {
  /// The state, as last written.
  public let state: [UInt8]
  /// Changes with each write.
  public let version: UInt64
  /// When it was created; nil if that was before its cluster wrote format version 5.
  public let createdAt: Duration?
  /// When it was last read, written, touched or attached. After a change of its owner, this is the
  /// last use that was stored, which for a principal's session is at most 16 minutes earlier.
  /// A session counts as used while it is lent to a node that reads it, up to a minute longer.
  public let lastUsedAt: Duration
  /// It ends when it hasn't been used for this long; nil for never.
  public let idleTimeout: Duration?
  /// What is left of its lifetime; nil if it has none.
  public let remainingLifetime: Duration?

  fileprivate init(_ found: SessionDescription) {
    func duration(_ milliseconds: UInt64) -> Duration? {
      milliseconds == 0 ? nil : .milliseconds(milliseconds)
    }
    (state, version) = (found.state, found.version)
    createdAt = duration(found.createdAtMs)
    lastUsedAt = .milliseconds(found.usedAtMs)
    idleTimeout = duration(UInt64(found.options.idleTimeoutMs))
    remainingLifetime = duration(found.options.lifetimeMs)
  }

  /// The fields that `patch` has written, by name.
  /// - Throws: ``SessionFailure`` with `invalid` if the state is something else.
  public func fields() throws -> [String: [UInt8]] { try SessionField.decode(state) }
}

extension ClusterSession {
  /// Its state and its times, by one linearizable read that doesn't count as use.
  public func details() async throws -> SessionDetails {
    SessionDetails(try await calls.caller.describe())
  }
}

extension SessionOptions {
  /// The options of a session that ends this long after its creation, even while clients are
  /// attached.
  public init(lifetime: Duration, durability: SessionDurability = .replicated) {
    self.init(durability: durability, lifetimeMs: lifetime.limitMilliseconds)
  }
}
