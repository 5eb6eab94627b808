import AloftAtomics

/// The times of a log's writes, one at a time, for its ``LogHealth``. In nanoseconds.
package struct SyncTimes {
  private var beganAt: UInt64?
  private var smoothed: UInt64 = 0
  private var count: UInt64 = 0
  private var total: UInt64 = 0

  package init() {}

  package mutating func begin(now: UInt64) { beganAt = now }

  package mutating func end(now: UInt64) {
    guard let beganAt else { return }
    let time: UInt64 = now.saturatingMinus(beganAt)
    smoothed = count == 0 ? time : (3 * smoothed + time) / 4
    (count, total, self.beganAt) = (count + 1, total + time, nil)
  }

  package func health(now: UInt64) -> LogHealth {
    var health = LogHealth()
    health.stalledMilliseconds = now.saturatingMinus(beganAt ?? now) / 1_000_000
    health.syncMicroseconds = smoothed / 1_000
    (health.syncs, health.syncTotalMicroseconds) = (count, total / 1_000)
    return health
  }
}
