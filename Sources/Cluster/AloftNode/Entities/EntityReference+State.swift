internal import AloftClientCore
internal import AloftCluster

extension EntityReference {
  /// Of one request to the owner, which answers after a few seconds at the latest.
  private static var requestLimitNs: UInt64 { 15_000_000_000 }
  /// For an owner that has no room for another waiter, or that is of an earlier release.
  private static var pollingInterval: Duration { .milliseconds(500) }

  /// Waits until the entity's stored state meets a condition, and returns that state. No handler
  /// runs for this, and the wait continues through a failover.
  ///
  /// The owner reports a change as soon as it is stored. A state that lasts only a moment may be
  /// missed, so wait for one that stays. A step that deletes the entity stores no state.
  /// - Parameters:
  ///   - limit: how long to wait.
  ///   - condition: gets the present state, which is empty if nothing is stored, and later ones.
  /// - Throws: what `condition` throws; `CancellationError`; ``SessionFailure`` with `busy` if the
  ///   time is over, and with `notAccepting` if no node serves the entity.
  @discardableResult
  public func state(
    within limit: Duration = .seconds(10),
    where condition: @escaping @Sendable ([UInt8]) throws -> Bool
  ) async throws -> [UInt8] {
    let name: EntityName = try name.mapError(\.thrown).get()
    return try await withThrowingTaskGroup(of: [UInt8].self) { group in
      group.addTask {
        try await Task.sleep(for: limit)
        throw SessionFailure(.busy, "\(name): its state hasn't met the condition within \(limit)")
      }
      group.addTask {
        var known: [UInt8] = try await describe()?.state ?? []
        while try !condition(known) { known = try await change(of: name, from: known) }
        return known
      }
      defer { group.cancelAll() }
      return try await group.next() ?? []
    }
  }

  /// The stored state, once it differs from `known` or some seconds have passed.
  private func change(of name: EntityName, from known: [UInt8]) async throws -> [UInt8] {
    let deadline: UInt64 = ClusterNode.monotonicNow() + Self.requestLimitNs
    do {
      return try await answer(
        to: EntityCall(awaitingChangeOf: name, from: known, deadline: deadline))
    } catch let failure as SessionFailure
      where [.busy, .invalid, .uncertain].contains(failure.code)
    {
      try await Task.sleep(for: Self.pollingInterval)
      return try await describe()?.state ?? []
    }
  }
}
