import AloftMembership

/// Which nodes are low on disk space, and what follows for writes.
///
/// The reserve of a disk is for entries that free space or keep the cluster working. But an owner's
/// entries are applied in order, so a refused one would hold up all later ones. Therefore owners
/// refuse writes before these are in an entry, and a leader still takes those on their way.
struct DiskSpace {
  /// As each node has said last; this one included.
  var low: Set<NodeID> = []
  var voters: [NodeID] = []
  /// Whether this node's own disk is low.
  private(set) var isLow: Bool = false
  /// Bytes of entries with writes that this node still takes as a leader.
  private var allowance: UInt64 = 0

  /// Returns whether that is a change.
  mutating func note(isLow: Bool, reserve: UInt64) -> Bool {
    guard isLow != self.isLow else { return false }
    (self.isLow, allowance) = (isLow, isLow ? reserve / 4 : 0)
    return true
  }

  /// Whether an entry with writes may use the reserve.
  mutating func allows(bytes: Int) -> Bool {
    guard allowance >= UInt64(bytes) else { return false }
    allowance -= UInt64(bytes)
    return true
  }

  /// While most voters have room, one of them leads, or soon will.
  func refusesWrites(under leader: NodeID?) -> Bool {
    2 * voters.count(where: low.contains) > voters.count && leader.map(low.contains) ?? true
  }
}

/// A node's disk has become low on space, or has room again.
package struct DiskSpaceNews: Hashable, Sendable {
  package var isLow: Bool
  package var directory: String
  package var freeBytes: UInt64
  /// With this, and room for a snapshot, it isn't low any more.
  package var neededBytes: UInt64
}
