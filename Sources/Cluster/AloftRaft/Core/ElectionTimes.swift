/// How long an election may take, from what this member has measured. In nanoseconds.
///
/// Only the wait for votes, and for a new leader, follows it. A leader's silence is noticed after
/// the configured time, because heartbeats follow each other whatever disks and distances are.
package struct ElectionTimes: Sendable {
  /// A write with its sync, smoothed.
  private var sync: UInt64 = 0
  /// From the last request for votes to its first answer.
  private var roundTrip: UInt64 = 0
  private var askedAt: UInt64?
  /// Candidacies since the last leader was established.
  private var candidacies: UInt64 = 0

  /// Measurements count up to this, so that one stall of a disk doesn't delay elections for long.
  private static let sampleMax: UInt64 = 2_000_000_000
  private static let doublingsMax: UInt64 = 3

  mutating func synced(in time: UInt64) { sync = (sync + min(time, Self.sampleMax)) / 2 }

  mutating func asked(now: UInt64) { askedAt = now }

  mutating func answered(now: UInt64) {
    guard let askedAt, now >= askedAt else { return }
    (roundTrip, self.askedAt) = (min(now - askedAt, Self.sampleMax), nil)
  }

  mutating func stood() { candidacies += 1 }

  mutating func settled() { (candidacies, askedAt) = (0, nil) }

  /// A voter may have to finish one write before that of its vote.
  func timeout(atLeast least: UInt64) -> UInt64 {
    let doublings: UInt64 = min(max(candidacies, 1) - 1, Self.doublingsMax)
    return max(least << doublings, 2 * sync + 2 * roundTrip)
  }
}
