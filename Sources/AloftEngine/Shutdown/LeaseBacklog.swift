import AloftAtomics
import AloftPool
import AloftSystem

/// The leases of a loop's pools that are lent or asked for at one moment. Later ones aren't waited
/// for, because a program may go on asking until the pool is closed.
final class LeaseBacklog {
  private final class Mark {
    let pool: PoolCoordinator
    /// How many leases the pool will have lent in its life when those who wait have got theirs.
    let leases: UInt64
    /// The leases that are out at that time.
    var lent: [LeaseHandle]?

    init(_ pool: PoolCoordinator) {
      self.pool = pool
      let statistics: PoolStatistics = pool.statistics()
      leases = statistics.leases + UInt64(statistics.waiting)
    }

    func isReached() -> Bool {
      if lent == nil {
        let statistics: PoolStatistics = pool.statistics()
        guard statistics.waiting == 0 || statistics.leases >= leases else { return false }
        lent = pool.unboundLeases
      }
      lent?.removeAll { !pool.isLent($0) }
      return lent?.isEmpty == true
    }
  }

  private var marks: [Mark]

  init(_ loop: EventLoop) { marks = loop.homePools.map(Mark.init) }

  func isOver() -> Bool {
    marks.removeAll { $0.isReached() }
    return marks.isEmpty
  }
}

extension EventLoop {
  /// The pools whose home this loop is.
  var homePools: [PoolCoordinator] { unsafe hot.pointee.pools.compactMap(\.home) }
}

/// What a shutdown asks of a pool, on its home's thread.
extension PoolCoordinator {
  /// A lease that is bound to a borrower lasts as long as that does, and is no work under way.
  fileprivate var unboundLeases: [LeaseHandle] {
    (0..<slots).compactMap { slot in
      let seen = table.core.observe(slot)
      let lease = LeaseHandle(pool: number, slot: slot, generation: seen.generation)
      return seen.isLent && !boundLeases.contains(lease) ? lease : nil
    }
  }

  var unfinishedLeases: Int { unboundLeases.count + statistics().waiting }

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
