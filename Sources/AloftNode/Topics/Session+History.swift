internal import AloftClientCore
internal import AloftCluster
internal import AloftSession

/// Any session's outbox can be a history like a topic's.
extension Session {
  /// Publishes events in a row, for which the oldest ones are dropped. Repeating it with the same
  /// key stores nothing.
  ///
  /// While the cluster has members without topics, `packed` is published in their place. That has
  /// no key, so pass `isDoubtful` after an attempt that was `uncertain`.
  /// - Throws: ``SessionFailure``, with `conflict` if the session's version isn't `expected`.
  package func publishToHistory(
    _ events: [[UInt8]], packed: () -> [UInt8], key: UInt64, expected: UInt64?, isDoubtful: Bool
  ) async throws {
    if isDoubtful {
      let last: UInt64 = try await read().nextEvent - 1
      if try await self.events(from: last, max: 1).events == [packed()] { return }
    }
    let operation: SessionOperation =
      await sessions.here(\.topics.areAvailable) == true
      ? .publishAll(EventPublication.body([EventPublication(key: key, events: events)]))
      : .publish(packed())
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
