package import AloftMembership

/// Options of a member of the log.
package struct MemberOptions: Sendable {
  package var id: NodeID
  /// An empty directory becomes a cluster of this node alone. Otherwise the node waits until a
  /// cluster admits it.
  package var bootstraps = false
  package var pace = RaftPace()
  /// The size at which a new file of the log is begun.
  package var fileBytes = 8 << 20
  package var blocks = BlockLayout()
  /// The size of a snapshot's pieces, which are read, sent and written at once.
  package var pieceBytes: UInt32 = 128 << 10
  /// A snapshot is made after this number of entries or bytes; later if the last one was larger,
  /// because each costs as much as the whole state.
  package var snapshotEntries: UInt64 = 16_384
  package var snapshotBytes: UInt64 = 64 << 20
  /// The log is in memory, so a small state gets its snapshot sooner: after twice its size, but not
  /// before this number of bytes.
  package var snapshotBytesMin: UInt64 = 16 << 20
  /// Entries that stay in memory before a snapshot, so that a node which was away for a moment
  /// needs no snapshot.
  package var keptEntries: UInt64 = 8_192
  package var keptBytes: UInt64 = 64 << 20
  /// A small snapshot is cheap to send, so only half its size is kept, or this number of bytes.
  package var keptBytesMin: UInt64 = 8 << 20
  package var entryBytesMax = 1 << 20
  /// Maximum number of proposals, barriers and changes without a result. Further ones get `busy`.
  package var inflightMax = 65_536
  package var inflightBytesMax = 64 << 20
  package var faults = RaftFaults()

  package init(id: NodeID) { self.id = id }

  /// The bytes of entries that make a snapshot due, after one of this length.
  package func dueBytes(afterSnapshotOf length: UInt64) -> UInt64 {
    min(snapshotBytes, max(snapshotBytesMin, 2 * length))
  }

  /// The bytes of entries that may stay in memory before a snapshot of this length.
  package func keptBytes(beforeSnapshotOf length: UInt64) -> UInt64 {
    min(keptBytes, max(keptBytesMin, length / 2))
  }
}

/// A member's actions, to be carried out in this order.
package enum MemberAction: Sendable {
  /// Each lane has one piece of work at a time; its end is reported by
  /// ``RaftMember/diskDone(_:read:now:)`` or ``RaftMember/diskFailed(_:_:now:)``.
  case disk(DiskLane, [DiskStep])
  case send(NodeID, [UInt8])
  case apply(index: UInt64, term: UInt64, [UInt8])
  /// The state becomes that of this snapshot, from ``SnapshotHead/bytes`` on in its file.
  case restore(StoredSnapshot)
  /// Requests the present state: ``RaftMember/snapshotMade(_:_:at:isLast:now:)``.
  case makeSnapshot(index: UInt64)
  case outcome(token: UInt64, LogOutcome)
  case leader(NodeID?, term: UInt64, isSelf: Bool)
  case members([LogMember])
  /// The member has ended: a sentence with the reason.
  case ended(String)
  /// Everything is on disk, as `stop` requires.
  case stopped
}
