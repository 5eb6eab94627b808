import AloftAtomics
import AloftPool
import AloftSystem

/// The leases of a loop's pools that are lent or asked for at one moment. Later ones aren't waited
/// for, because a program may go on asking until the pool is closed.
final class LeaseBacklog: AnsweringWork {
  /// A program may keep a lease for all its life. So a pool isn't waited for once it has lent
  /// nothing for this time, and got nothing back.
  static let stallMsMax: UInt64 = 10_000

  private final class Mark {
    let pool: PoolCoordinator
    /// How many leases the pool will have lent in its life when those who wait have got theirs.
    let leases: UInt64
    /// The leases that are out at that time.
    var lent: [LeaseHandle]?
    /// Those that aren't waited for.
    let exempt: Set<LeaseHandle>
    /// How much is still awaited, and since when.
    var progress: (awaited: UInt64, sinceMs: UInt64)?

    init(_ pool: PoolCoordinator, exempt: [LeaseHandle] = []) {
      self.pool = pool
      self.exempt = Set(exempt)
      let statistics: PoolStatistics = pool.statistics()
      leases = statistics.leases + UInt64(statistics.waiting)
    }

    func isOver(nowMs: UInt64) -> Bool {
      let awaited: UInt64 = countAwaited()
      guard let progress, progress.awaited == awaited else {
        progress = (awaited, nowMs)
        return awaited == 0
      }
      return nowMs >= progress.sinceMs + LeaseBacklog.stallMsMax
    }

    func countAwaited() -> UInt64 {
      if lent == nil {
        let statistics: PoolStatistics = pool.statistics()
        if statistics.waiting > 0, statistics.leases < leases {
          return leases - statistics.leases + UInt64(pool.slots)
        }
        lent = pool.unboundLeases.filter { !exempt.contains($0) }
      }
      lent?.removeAll { !pool.isLent($0) }
      return UInt64(lent?.count ?? 0)
    }
  }

  private unowned let loop: EventLoop
  private let marks: [Mark]
  private lazy var awaited: [Mark] = marks

  init(of pools: [PoolCoordinator], on loop: EventLoop) {
    self.loop = loop
    marks = pools.map { Mark($0) }
  }

  /// The requests that wait in a loop's pools, while clients are open. A lease that is out already
  /// may end only with its client.
  init(ofWaitersOn loop: EventLoop) {
    self.loop = loop
    marks = loop.homePools.filter { $0.statistics().waiting > 0 }.map {
      Mark($0, exempt: $0.lendsPerRequest ? [] : $0.unboundLeases)
    }
  }

  func countOwedAnswers() -> UInt64 { marks.reduce(0) { $0 + $1.countAwaited() } }

  func isAwaited() -> Bool {
    let nowMs: UInt64 = loop.nowMs
    awaited.removeAll { $0.isOver(nowMs: nowMs) }
    return !awaited.isEmpty
  }

  func countUnfinished() -> Int {
    loop.homePools.reduce(0) { $0 + $1.unboundLeases.count + $1.statistics().waiting }
  }
}

extension EventLoop {
  /// The pools whose home this loop is.
  var homePools: [PoolCoordinator] { unsafe hot.pointee.pools.compactMap(\.home) }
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
