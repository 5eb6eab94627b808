import CAloftRaft

/// Counts of a log since its start.
package struct RaftLogStatistics: Hashable, Sendable {
  package var snapshots = SnapshotFigures()
  /// Malformed messages.
  package var messagesRefused: UInt64 = 0
  /// Answers of followers that arrived before the term's own entry was on disk.
  package var resultsHeld: UInt64 = 0
  /// Changes of members that were undone before they were committed.
  package var rollbacks: UInt64 = 0
  /// Entries refused because the disk is nearly full.
  package var refusedForDisk: UInt64 = 0

  package init() {}
}

extension RaftLogStatistics {
  init(_ numbers: aloft__raft_statistics) {
    snapshots = SnapshotFigures(
      made: numbers.snapshots, bytes: numbers.snapshot_bytes, putOff: numbers.snapshots_put_off,
      damaged: numbers.snapshots_damaged)
    messagesRefused = numbers.messages_refused
    resultsHeld = numbers.results_held
    rollbacks = numbers.rollbacks
    refusedForDisk = numbers.refused_for_disk
  }
}
