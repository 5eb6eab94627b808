package import AloftEngine
package import AloftPool

/// Takes the snapshots of a runtime for a page or a metrics service, which has names of its own for
/// some pools.
package struct SnapshotSource: Sendable {
  /// A pool that was added, which may be another runtime's.
  package struct Pool: Sendable {
    fileprivate let name: String
    fileprivate let number: Int
    fileprivate let statistics: @Sendable () async -> PoolStatistics?

    /// `statistics` keeps the pool, so that no other one gets its number.
    package init(
      name: String, number: Int, statistics: @escaping @Sendable () async -> PoolStatistics?
    ) {
      self.name = name
      self.number = number
      self.statistics = statistics
    }
  }

  private let take: @Sendable (_ reusingMs: UInt64) async -> RuntimeSnapshot
  package var added: [Pool] = []

  package init(_ take: @escaping @Sendable (UInt64) async -> RuntimeSnapshot) { self.take = take }

  /// A snapshot in which the added pools come first, under their names here. A loop that has
  /// answered less than `reusingMs` ago isn't asked again.
  package func snapshot(reusingMs: UInt64 = 0, withAllPools: Bool = true) async -> RuntimeSnapshot {
    var snapshot: RuntimeSnapshot = await take(reusingMs)
    let listed: [RuntimeSnapshot.Pool] = snapshot.pools
    snapshot.pools = added.compactMap { pool in
      var found: RuntimeSnapshot.Pool? = listed.first { $0.number == pool.number }
      found?.name = pool.name
      return found
    }
    guard withAllPools else { return snapshot }
    snapshot.pools += listed.filter { pool in !added.contains { $0.number == pool.number } }
    return snapshot
  }

  /// The figures of added pools that are drained, or another runtime's. Waits for their loops.
  package func readings(missingIn snapshot: RuntimeSnapshot) async -> [Reading] {
    var all: [Reading] = []
    for pool in added where !snapshot.pools.contains(where: { $0.number == pool.number }) {
      guard let statistics: PoolStatistics = await pool.statistics() else { continue }
      all += Reading.all(of: statistics, labels: [("pool", pool.name)])
    }
    return all
  }
}
