import AloftPool

/// The pools whose home is one loop. The list holds a pool strongly until `letGo`.
package struct HomePools {
  struct Storage {
    fileprivate var entries: [PoolEntry] = []
  }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.homePoolStorage }
    nonmutating _modify { yield &loop.homePoolStorage }
  }

  /// The number of entries, including those of pools that have ended.
  package var listedCount: Int { storage.entries.count }

  var all: [PoolCoordinator] { storage.entries.compactMap(\.home) }

  /// The pools' unbound leases, and the requests that wait for one.
  var unfinishedLeaseCount: Int {
    all.reduce(0) { $0 + $1.unboundLeases.count + $1.statistics().waiting }
  }

  /// Ended pools leave the list whenever it would have to grow.
  func add(_ pool: PoolCoordinator) {
    if storage.entries.count == storage.entries.capacity {
      storage.entries.removeAll { $0.home == nil }
      for (index, entry) in storage.entries.enumerated() { entry.home?.entryIndex = index }
      storage.entries.reserveCapacity(max(8, 2 * listedCount))
    }
    pool.entryIndex = listedCount
    storage.entries.append(PoolEntry(pool))
  }

  func letGo(at index: Int) { storage.entries[index].letGo() }

  /// Releases the pools, because they may hold references to the loop.
  func loopEnded() {
    for entry in storage.entries { entry.home?.loopEnded() }
    storage.entries.removeAll()
  }
}
