package import AloftMembership

/// How a log's disk and its members keep up. Reading it takes no system call, and never waits.
package struct LogHealth: Hashable, Sendable {
  /// How long the disk has been busy with a write of entries, a term or a vote without finishing
  /// one; 0 when it has none.
  package var stalledMilliseconds: UInt64 = 0
  /// The time of a write with its sync, smoothed over the last few.
  package var syncMicroseconds: UInt64 = 0
  /// The number of such writes since the start, and their total time.
  package var syncs: UInt64 = 0
  package var syncTotalMicroseconds: UInt64 = 0
  /// The free space on the log's disk at the last look; nil while it isn't known.
  package var freeBytes: UInt64?
  /// The disk has less than the reserve, or no room for the next snapshot.
  package var isLowOnSpace: Bool = false
  /// Entries refused for that reason.
  package var refusedForDisk: UInt64 = 0
  /// The time-out of elections as it is now: the configured one, or more with slow disks or links.
  package var electionMilliseconds: UInt64 = 0
  /// On a leader, the number of entries that each other member which gets the log has yet to
  /// confirm. Empty on the others.
  package var lags: [NodeID: UInt64] = [:]

  package init() {}
}
