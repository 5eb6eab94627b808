import AloftAtomics
import AloftPool
import AloftSystem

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
