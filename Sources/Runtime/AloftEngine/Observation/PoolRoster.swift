import AloftAtomics
import AloftPool
import AloftSystem

/// The pools whose home a loop is, with the age of their leases. Any thread.
///
/// A lease reads no clock. Its age counts from the first look that found it: the monitor's, or a
/// snapshot's.
final class PoolRoster: @unchecked Sendable {
  // @unchecked: the entries are accessed under the lock, and of a pool only what is atomic.
  private final class Entry {
    let pool: PoolCoordinator
    /// The pool's place in the order of starts, in which snapshots list it.
    var rank: UInt64 = 0
    /// For each slot, the generation of the lease that was last found there, and since when.
    private var sightings: [(generation: UInt64, sinceNs: UInt64)?]

    init(_ pool: PoolCoordinator) {
      self.pool = pool
      sightings = Array(repeating: nil, count: pool.slots)
    }

    func sample(nowNs: UInt64) {
      var slot: Int = 0
      while slot < pool.slots {
        let seen: LeaseObservation = pool.table.core.observe(slot)
        if !seen.isLent {
          sightings[slot] = nil
        } else if sightings[slot]?.generation != seen.generation {
          sightings[slot] = (seen.generation, nowNs)
        }
        slot += 1
      }
    }

    /// What the home last said; the slots' words have the rest.
    var statistics: PoolStatistics = .init()

    func describe() -> RuntimeSnapshot.Pool {
      let nowNs: UInt64 = pool.loop.driver.now()
      sample(nowNs: nowNs)
      pool.countLeases(into: &statistics)
      let starts: [UInt64] = sightings.compactMap { $0?.sinceNs }.sorted()
      return RuntimeSnapshot.Pool(
        number: pool.number, name: pool.name, loop: pool.loop.position, statistics: statistics,
        leaseAges: starts.map { .nanoseconds(nowNs.saturatingMinus($0)) })
    }
  }

  private let lock: Lock = .init()
  private var list: IdentityList<Entry> = .init()
  private var addedCount: UInt64 = 0

  private var entries: [Entry] { list.elements }

  func add(_ pool: PoolCoordinator) {
    let entry = Entry(pool)
    lock.withLock {
      addedCount += 1
      entry.rank = addedCount
      list.insert(entry, for: pool)
    }
  }

  /// The caller holds the pool.
  func remove(_ pool: PoolCoordinator) { lock.withLock { list.remove(for: pool) } }

  func name(of number: Int) -> String? {
    lock.withLock { entries.first { $0.pool.number == number }?.pool.name }
  }

  func sampleLeases() {
    lock.lock()
    defer { lock.unlock() }
    var index: Int = 0
    while index < entries.count {
      entries[index].sample(nowNs: entries[index].pool.loop.driver.now())
      index += 1
    }
  }

  /// On the loop: publishes what only the home may read.
  func refresh() {
    for entry in lock.withLock({ entries }) {
      let statistics: PoolStatistics = entry.pool.statistics()
      lock.withLock { entry.statistics = statistics }
    }
  }

  func describe() -> [RuntimeSnapshot.Pool] {
    lock.withLock { entries.sorted { $0.rank < $1.rank }.map { $0.describe() } }
  }
}
