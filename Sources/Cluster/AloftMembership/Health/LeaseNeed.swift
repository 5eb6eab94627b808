import AloftAtomics

/// Measures the shortest lease with which a node would have gone on accepting: the age of its last
/// lease at each renewal. That includes round trips, the leader's pace, and pauses of processes.
package struct LeaseNeed {
  private static let period: UInt64 = 200_000_000
  /// A delay counts when it is seen in three of the last twenty periods: one pause doesn't.
  private static let periods: Int = 20
  private static let seenMin: Int = 3

  /// In nanoseconds; 0 while it isn't known.
  package private(set) var length: UInt64 = 0
  /// The greatest age in each period, the newest last.
  private var ages: [(period: UInt64, age: UInt64)] = []
  private var begin: UInt64?

  package init() {}

  /// A lease was granted that runs from this time.
  package mutating func renewed(from time: UInt64, now: UInt64) {
    let former: UInt64 = begin ?? time
    begin = max(former, time)
    guard time > former, now > former else { return }
    let period: UInt64 = now / Self.period
    if ages.last?.period != period { ages.append((period, 0)) }
    guard now.saturatingMinus(former) > ages[ages.count - 1].age else { return }
    ages[ages.count - 1].age = now.saturatingMinus(former)
    ages.removeAll { $0.period + UInt64(Self.periods) <= period }
    length = ages.count < Self.seenMin ? 0 : ages.map(\.age).sorted(by: >)[Self.seenMin - 1]
  }

  /// The time until the next lease is that of an election or an admission, and says nothing.
  mutating func interrupt() { begin = nil }
}
