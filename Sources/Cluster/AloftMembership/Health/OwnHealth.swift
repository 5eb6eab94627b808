/// What a node knows about its own health, and how long it waits before it returns.
struct OwnHealth {
  /// A slow write counts for one to two such periods, while other disks finish theirs.
  private static let period: UInt64 = 3_000_000_000
  /// The time without an ailment before a node returns. It doubles with each relapse.
  private static let calmMin: UInt64 = 2_000_000_000
  private static let calmMax: UInt64 = 32_000_000_000
  /// After this time of health, an ailment is no relapse.
  private static let relapseWithin: UInt64 = 60_000_000_000

  /// The longest stalls of the last period and of this one.
  private var stallsMs: (last: UInt32, current: UInt32) = (0, 0)
  private var periodAt: UInt64 = 0
  private var last: Ailment?
  private var ailsUntil: UInt64 = 0
  private var calm: UInt64 = Self.calmMin
  /// As the leader has said last.
  private(set) var stalled: [NodeID] = []

  var slowestMs: UInt32 { max(stallsMs.last, stallsMs.current) }

  mutating func measured(stalledMs: UInt32, now: UInt64) {
    if now >= periodAt + Self.period { (stallsMs, periodAt) = ((stallsMs.current, 0), now) }
    stallsMs.current = max(stallsMs.current, stalledMs)
  }

  /// Only a member's ailment begins a wait: links of a node that returns come up one by one.
  mutating func told(_ note: HealthNote, isMember: Bool, now: UInt64) {
    stalled = note.stalled
    guard let ailment: Ailment = note.ailment else { return }
    if now >= ailsUntil {
      let isRelapse: Bool = last != nil && now < ailsUntil + Self.relapseWithin
      guard isMember else { return }
      calm = isRelapse ? min(2 * calm, Self.calmMax) : Self.calmMin
    }
    (last, ailsUntil) = (ailment, now + calm)
  }

  /// The ailment that it has, or had too short a time ago.
  func ailment(now: UInt64) -> Ailment? { now < ailsUntil ? last : nil }
}
