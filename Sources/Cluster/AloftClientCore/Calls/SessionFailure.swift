internal import AloftEngine
public import AloftSession

/// Why a request to a session failed.
public struct SessionFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// The kind of a failure. Later versions may add some.
  public enum Code: Hashable, Sendable {
    /// A session with that name exists already, or a write with that key and other contents is
    /// stored.
    case exists
    /// There is no such session.
    case unknown
    /// The session is closed, or has expired.
    case closed
    /// Another write came first.
    case conflict
    /// It belongs to another principal.
    case forbidden
    /// A limit of the session's, the principal's or the cluster's is reached: `number`.
    case limit
    /// The request isn't possible in the session's present state.
    case invalid
    /// Only `number` nodes vote, too few for the requested durability.
    case weaker
    /// Too many writes are waiting: `number` operations. Certainly not done; try again later.
    case busy
    /// No node could answer in time. Certainly not done.
    case notAccepting
    /// No node answered in time. It may be done now or later.
    case uncertain
    /// The cluster refuses the caller, for instance because of an invalid client token.
    case denied
    /// This node's copy is older than the requested version.
    case behind
  }

  /// The kind of the failure, to switch over.
  public let code: Code
  /// A limit or a count, depending on the code.
  public let number: UInt64
  /// The session's version, if it is known.
  public let version: UInt64
  public let description: String

  @usableFromInline
  package init?(_ outcome: SessionOutcome) {
    guard let sentence = outcome.sentence(durable: "`durable`"), let code = Code(outcome.code)
    else { return nil }
    self.code = outcome.reason == .notCovered ? .denied : code
    number = outcome.rawNumber
    version = outcome.version
    description = sentence
  }

  @usableFromInline
  package init(_ code: Code, _ description: String) {
    self.code = code
    self.description = description
    number = 0
    version = 0
  }
}

extension SessionFailure: RetryableError {
  package var isRetryable: Bool { [.busy, .notAccepting, .uncertain, .weaker].contains(code) }
}

extension SessionFailure.Code {
  /// Nil if it was done.
  fileprivate init?(_ code: SessionCode) {
    switch code {
    case .done, .repeated: return nil
    case .exists: self = .exists
    case .unknown: self = .unknown
    case .closed: self = .closed
    case .conflict: self = .conflict
    case .forbidden: self = .forbidden
    case .tooLarge, .outboxFull, .principalFull, .storeFull, .attachmentsFull: self = .limit
    case .notFields, .badTransition, .badNumber, .malformed: self = .invalid
    case .weaker: self = .weaker
    case .busy: self = .busy
    case .moved, .notReady, .notAccepting: self = .notAccepting
    case .uncertain: self = .uncertain
    case .behind: self = .behind
    }
  }
}

extension SessionOptions {
  /// Nil leaves it unchanged.
  /// - Throws: `invalid` for a time that a session can't store.
  package mutating func setIdleTimeout(_ limit: Duration?) throws {
    guard let limit else { return }
    guard let milliseconds = limit.shortLimitMilliseconds else {
      throw SessionFailure(
        .invalid,
        "idleTimeout must be at most 49 days, or nil for never, not \(limit)")
    }
    idleTimeoutMs = milliseconds
  }
}
