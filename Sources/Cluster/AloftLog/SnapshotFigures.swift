/// Figures for operators about the log's snapshots at this node.
package struct SnapshotFigures: Hashable, Sendable {
  /// Snapshots that were made since the start.
  package var made: UInt64 = 0
  /// The size of the last one. The next one takes about as many bytes, in addition.
  package var bytes: UInt64 = 0
  /// Snapshots that were postponed for lack of disk space.
  package var putOff: UInt64 = 0
  /// Snapshots that were found damaged, and replaced.
  package var damaged: UInt64 = 0

  package init() {}
}
