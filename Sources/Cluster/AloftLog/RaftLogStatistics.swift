/// Counts of a log since its start.
package struct RaftLogStatistics: Hashable, Sendable {
  package var snapshots = SnapshotFigures()
  /// Entries refused because the disk is nearly full.
  package var refusedForDisk: UInt64 = 0

  package init() {}
}
