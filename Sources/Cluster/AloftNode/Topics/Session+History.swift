internal import AloftClientCore
internal import AloftSession

/// Any session's outbox can be a history like a topic's.
extension Session {
  /// Publishes events in a row, for which the oldest ones are dropped. Repeating it with the same
  /// key stores nothing.
  /// - Throws: ``SessionFailure``, with `conflict` if the session's version isn't `expected`.
  package func publishToHistory(_ events: [[UInt8]], key: UInt64, expected: UInt64?) async throws {
    let operation: SessionOperation = .publishAll(
      EventPublication.body([EventPublication(key: key, events: events)]))
    do {
      try await caller.write(operation, expected: expected)
    } catch let failure as SessionFailure where failure.code == .limit {
      // A history makes room within its own limits, but not within its principal's.
      let now: Contents = try await read()
      guard now.nextEvent > now.firstEvent else { throw failure }
      try await acknowledge(through: (now.firstEvent + now.nextEvent) / 2)
      try await caller.write(operation, expected: expected)
    }
  }
}
