import AloftAtomics
import AloftPool
import AloftSystem

extension EventLoop {
  /// The pools whose home this loop is.
  var homePools: [PoolCoordinator] { unsafe hot.pointee.pools.compactMap(\.home) }

  /// Their unbound leases, and the requests that wait for one.
  func countUnfinishedLeases() -> Int {
    homePools.reduce(0) { $0 + $1.unboundLeases.count + $1.statistics().waiting }
  }
}

/// What a shutdown asks of a pool.
extension PoolCoordinator {
  /// Any thread. A lease that is bound to a borrower lasts as long as that does, and is no work
  /// under way.
  var unboundLeases: [LeaseHandle] {
    (0..<slots).compactMap { slot in
      let seen = table.core.observe(slot)
      let lease = LeaseHandle(pool: number, slot: slot, generation: seen.generation)
      return seen.isLent && !boundLeases.contains(lease) ? lease : nil
    }
  }

  /// On the home's thread.
  var hasResourcesToClose: Bool {
    let statistics: PoolStatistics = statistics()
    access.lock.lock()
    defer { access.lock.unlock() }
    return core.openCount + core.closingCount > statistics.inUse
  }
}

/// Which of a pool's leases were bound to a borrower. Any thread.
struct BoundLeases: ~Copyable {
  /// The last one of each slot.
  private let words: WordBlock

  init(slots: Int) { words = WordBlock(words: slots) }

  func insert(_ lease: LeaseHandle) { words.memory.storeRelaxed(lease.slot, UInt(lease.rawValue)) }

  func contains(_ lease: LeaseHandle) -> Bool {
    words.memory.loadRelaxed(lease.slot) == UInt(lease.rawValue)
  }
}
