/// The progress of a snapshot.
package struct SnapshotProgress {
  /// The snapshot's number; 0 while there is none. A session with this mark is in it, or was
  /// created later.
  var generation: UInt32 = 0
  package var last: UInt32 = 0
  /// The next record to be checked.
  var next: UInt32 = 1
  var end: UInt32 = 0
  /// The number of sessions that are written.
  var sessions: UInt64 = 0
  /// The piece with the fence, until it was returned.
  var head: [UInt8]?
}
