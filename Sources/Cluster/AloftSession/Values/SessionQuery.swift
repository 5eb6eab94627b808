/// Requests to a session's owner that write nothing to the log.
package enum SessionQuery: Hashable, Sendable {
  /// Returns the session.
  case read
  /// The same without counting as use. The result is the remaining lifetime.
  case peek
  /// Marks the session as used.
  case touch
  /// A connection of the requesting node uses the session, or no longer does; with that node's
  /// number for it. `since`: the entry since which the requesting node knows the session's owner.
  /// An owner that hasn't applied that yet would forget the attachment. The result is
  /// ``SessionStore/creation(_:)``.
  case attach(number: UInt64, since: UInt64)
  case detach(number: UInt64)
  /// Events from that number on, up to the limits.
  case events(from: UInt64, countMax: UInt32, bytesMax: UInt32)
  /// The next events for a subscriber, also the last ones of a closed session. `version` is one
  /// that the subscriber's session has had.
  case follow(from: UInt64, version: UInt64)
  /// The bytes are a ``SessionDescription``. This is no use.
  case describe
  /// A topic, which may have the twin of the ID: see ``SessionResult/isAtTwin``.
  /// The result has the proof of the latest cursor, and the part `nothing` has the
  /// selected ones as its bytes.
  case topic(TopicPart, proofs: CursorProofs.Selection)
  /// The result is the ``CursorProof`` of a topic's publication with this key. This is no use.
  case proof(key: UInt64)

  /// What a query of a topic returns as its bytes.
  package enum TopicPart: UInt64, Sendable {
    case nothing, state
    /// A ``TopicDescription``. This is no use.
    case description
  }

  /// Whether the session's idle time begins again.
  package var isUse: Bool {
    switch self {
    case .read, .touch, .events: true
    case .topic(let part, _): part != .description
    case .attach(let number, _): number & SessionConnection.passiveBit == 0
    default: false
    }
  }

  /// Whether its answer has the session's state, which the owner may lend.
  package var mayBringLoan: Bool {
    switch self {
    case .read, .attach: true
    default: false
    }
  }
}

/// A session as its owner describes it: valid until the closure that gets it returns.
@safe
@usableFromInline
package struct SessionView {
  package var phase: SessionPhase
  package var version: UInt64
  /// The first unacknowledged event in the outbox, and the number of the next event.
  package var firstEvent: UInt64
  package var nextEvent: UInt64
  /// The state; for a query of events, the events from `firstEvent` on, each preceded by its length
  /// in four bytes.
  package var bytes: UnsafeRawBufferPointer

  package init(
    phase: SessionPhase, version: UInt64, firstEvent: UInt64, nextEvent: UInt64,
    bytes: UnsafeRawBufferPointer
  ) {
    (self.phase, self.version) = (phase, version)
    (self.firstEvent, self.nextEvent) = (firstEvent, nextEvent)
    unsafe self.bytes = bytes
  }

  package init(_ summary: SessionSummary, _ bytes: UnsafeRawBufferPointer) {
    unsafe self.init(
      phase: summary.phase, version: summary.version, firstEvent: summary.firstEvent,
      nextEvent: summary.nextEvent, bytes: bytes)
  }

  /// All but the bytes.
  package var summary: SessionSummary {
    SessionSummary(phase: phase, version: version, firstEvent: firstEvent, nextEvent: nextEvent)
  }
}
