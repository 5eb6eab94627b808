/// A token bucket for the syncs of a standby, for which no commit waits.
struct SyncLimiter: Sendable {
  /// Enough for nodes to join, and slots to move, without a wait.
  private static let burst: UInt64 = 32
  private static let intervalNsMax: UInt64 = 100_000_000

  private let intervalNs: UInt64
  /// When the bucket will be full again.
  private var fullAt: UInt64 = 0

  /// A promotion waits for a sync, and is abandoned after two election time-outs.
  init(_ pace: RaftPace) { intervalNs = min(pace.election / 2, Self.intervalNsMax) }

  /// When the next sync may begin: at most one interval after the last.
  var nextAt: UInt64 { fullAt - min(fullAt, Self.burst * intervalNs) }

  /// Counts a sync, which may have begun before ``nextAt``.
  mutating func count(now: UInt64) {
    fullAt = min(max(fullAt, now), now + Self.burst * intervalNs) + intervalNs
  }
}
