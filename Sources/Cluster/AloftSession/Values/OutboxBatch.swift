/// What one look at an outbox has found.
package struct OutboxBatch: Equatable {
  /// The size of a batch. It has at least one event if there is any, and ends with the one that
  /// reaches the limit.
  package struct Limit: Sendable {
    /// What goes into one message to a node or a client.
    package static let oneMessage: Limit = .init(events: 1_024, bytes: 64 << 10)

    /// The number of events.
    package let events: Int
    /// Their bytes.
    package let bytes: Int

    /// The limit with these parts.
    package init(events: Int, bytes: Int) { (self.events, self.bytes) = (events, bytes) }
  }

  /// Consecutive events; there may be none.
  package let events: SessionEvents
  /// The session at that moment.
  package let session: SessionSummary

  /// The batch with these parts.
  package init(_ events: SessionEvents, of session: SessionSummary) {
    self.events = events
    self.session = session
  }

  /// The number behind its last event.
  package var end: UInt64 { events.first + UInt64(events.events.count) }
  /// Whether the outbox has further events.
  package var hasMore: Bool { end < session.nextEvent }
}

/// The next events for a reader, or why there are none.
package enum OutboxReading: Equatable {
  case found(OutboxBatch)
  case refused(SessionOutcome)
}
