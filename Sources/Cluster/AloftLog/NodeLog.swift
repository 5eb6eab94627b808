package import AloftMembership

/// A replicated log of a node, in a data directory or a store. Results are always reported to the
/// client later, never within the call.
package protocol NodeLog: ReplicatedLog {
  /// Called when the directory is free again: after `stop`, or after the log has ended by itself.
  var onStopped: (() -> Void)? { get set }
  /// The reason why the log has ended; nil while it runs.
  var endReason: String? { get }

  /// The same for bytes at any address; they are copied.
  func propose(_ entry: UnsafeRawBufferPointer, token: UInt64)
  /// The same for an entry that frees space or keeps the cluster working: it may use the disk's
  /// reserve, and is refused only when half of that is left.
  func propose(essential entry: UnsafeRawBufferPointer, token: UInt64)
  /// A node can be reached, for the first time or again: a leader sends it what it has for it at
  /// once.
  func reach(_ node: NodeID)
  /// The process of a node has ended: if it was the leader, a new one is elected at once.
  func isGone(_ node: NodeID)
  /// The loop is about to sleep: a leader sends the heartbeats that would soon wake it.
  func sendHeartbeatsNow()

  /// Passes the snapshot that the client was asked for and didn't return at once. Entries are
  /// applied meanwhile; a snapshot that isn't needed any more is dropped.
  func giveSnapshot(index: UInt64, _ snapshot: [UInt8])
  /// The same, piece by piece.
  /// - Parameter expected: its approximate size in bytes.
  func beginSnapshot(index: UInt64, expected: Int) -> any LogImage
  /// The state is a fraction of what it was, so a snapshot is cheap, and frees the entries.
  func stateHasShrunk()

  var statistics: RaftLogStatistics { get }
  var health: LogHealth { get }
  /// A leader and its followers wait this long for each other, if the configured time is shorter:
  /// processes that pause would otherwise hold one election after the other.
  func tolerate(silenceMs: UInt32)
}

extension NodeLog {
  /// For a log whose members hold no elections among themselves.
  package func tolerate(silenceMs: UInt32) {}
  /// For a log that keeps to its own schedule.
  package func stateHasShrunk() {}
  /// For a log that keeps to its own schedule.
  package func sendHeartbeatsNow() {}
}

/// A snapshot that is passed piece by piece, each copied once. So no step takes long, however large
/// the snapshot becomes.
package protocol LogImage: AnyObject {
  func append(_ bytes: UnsafeRawBufferPointer)
  /// It is complete, and the log takes it over.
  func finish()
  /// The disk is behind, so further pieces should wait.
  var isBackedUp: Bool { get }
}

extension LogImage {
  package var isBackedUp: Bool { false }
}
