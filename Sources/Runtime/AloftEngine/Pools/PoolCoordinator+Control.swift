import AloftAtomics
package import AloftPool
import AloftSystem
import Synchronization

/// Statistics, and changes of a pool in use. Any thread.
extension PoolCoordinator {
  /// On the home's thread.
  package func statistics() -> PoolStatistics {
    access.lock.lock()
    defer { access.lock.unlock() }
    var statistics = core.statistics
    statistics.waiting = core.waitingCount
    statistics.opening = core.openingCount
    statistics.upstreamsDown = core.breakers.count { $0.reopensAt != nil }
    countLeases(into: &statistics)
    return statistics
  }

  /// Sets the figures that the slots' words have.
  func countLeases(into statistics: inout PoolStatistics) {
    statistics.leases = 0
    statistics.inUse = 0
    statistics.idle = 0
    for slot in 0..<slots {
      let seen = table.core.observe(slot)
      statistics.leases += table.core.leases(of: slot)
      if seen.isLent { statistics.inUse += 1 }
      if seen.isIdle { statistics.idle += 1 }
    }
  }

  /// Calls `body` at home with the pool's statistics; not at all when the home has ended.
  package func statistics(_ body: @escaping @Sendable (PoolStatistics) -> Void) {
    onHome { home, _ in body(home.statistics()) }
  }

  /// - Throws: `invalidOption`.
  package func resize(size: Int, sizeMin: Int, overflow: Int) throws(PoolError) {
    try PoolOptions.checkSizes(size: size, sizeMin: sizeMin, overflow: overflow, limit: slots)
    onHome { home, now in
      home.core.resize(
        sizeMin: sizeMin, sizeMax: size, overflowMax: overflow, now: now,
        into: &home.state.actions)
    }
  }

  /// Has resources closed as soon as they aren't lent. `choose` returns their slots, at home. The
  /// gate is shut until then, so that none of them is lent meanwhile.
  func evict(_ choose: @escaping @Sendable (PoolCoordinator) -> [Int]) {
    table.core.beginWaiting()
    post(
      PoolErrand { home, now in
        home.state.heldBack += 1
        home.state.evictionsServed += 1
        for slot in choose(home) {
          let generation: UInt64 = home.table.core.observe(slot).generation
          let wasLent: Bool = generation != home.state.generationsAtOpening[slot]
          home.core.evict(slot, wasLent: wasLent, now: now, into: &home.state.actions)
        }
      })
    // Afterwards, so that the home never waits for one that isn't there yet.
    evictionsPosted.add(1, ordering: .releasing)
  }

  /// Refuses the waiters, closes resources that are idle or come back, and calls `then`, at home,
  /// when nothing is open. After `limit` nanoseconds, unless that is 0, lent resources are taken
  /// back. With `endsWithLoop`, `then` is released without a call if the loop ends first.
  package func drain(
    limit: UInt64, endsWithLoop: Bool = false, then: @escaping @Sendable () -> Void
  ) {
    onHome { home, now in
      if endsWithLoop, home.state.hasEnded { return }
      home.whenDrained.append((endsWithLoop, then))
      home.core.drain(
        deadline: limit == 0 ? 0 : now &+ limit, now: now, into: &home.state.actions)
    }
  }
}
