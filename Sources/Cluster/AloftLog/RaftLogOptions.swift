package import AloftMembership
package import AloftRaft

/// The time-out of elections, and the interval of a leader's heartbeats.
package struct RaftTiming: Hashable, Sendable {
  /// Followers wait for this time to twice as long.
  package var electionMilliseconds: UInt32
  package var heartbeatMilliseconds: UInt32

  package init(electionMilliseconds: UInt32, heartbeatMilliseconds: UInt32) {
    self.electionMilliseconds = electionMilliseconds
    self.heartbeatMilliseconds = heartbeatMilliseconds
  }

  /// For one rack, on machines with idle processors.
  package static let fast = RaftTiming(electionMilliseconds: 50, heartbeatMilliseconds: 10)
  /// For one data centre.
  package static let standard = RaftTiming(electionMilliseconds: 150, heartbeatMilliseconds: 30)
  /// For several sites, or disks that stall.
  package static let relaxed = RaftTiming(electionMilliseconds: 1_000, heartbeatMilliseconds: 100)
}

/// Options of one member of the log.
package struct RaftLogOptions: Sendable {
  package var node: NodeID
  /// Created with mode 0700 if it is missing; must not contain other files.
  package var directory: String
  /// An empty directory becomes a cluster of this node alone. Otherwise the node waits until a
  /// cluster admits it. Has no effect on a directory with a log.
  package var bootstraps = false
  /// The node has had a log before: an empty directory is refused, because the disk with the log
  /// may not be mounted.
  package var returns = false
  package var timing = RaftTiming.standard
  /// The size of a file of the log. A multiple of 4,096.
  package var segmentBytes: UInt32 = 8 << 20
  /// A snapshot is made after this number of entries or bytes. With a small state, the log stays
  /// below this number of bytes and below `trailingBytes`: see `MemberOptions`.
  package var snapshotEntries: UInt32 = 16_384
  package var snapshotLogBytes: UInt64 = 64 << 20
  /// Entries that are kept before a snapshot, so that a node which was away for a moment needs no
  /// snapshot.
  package var trailingEntries: UInt32 = 8_192
  /// Maximum number of bytes of these entries: fewer are kept if they are large. Together with the
  /// limit for snapshots this bounds the log on disk and in memory.
  package var trailingBytes: UInt64 = 64 << 20
  package var entryBytesMax: UInt32 = 1 << 20
  /// Maximum number of proposals, barriers and changes without a result. Further ones get `busy`.
  package var inflightMax: UInt32 = 65_536
  package var inflightBytesMax: UInt64 = 64 << 20
  /// Maximum number of bytes of messages that wait until the directory is read; further ones are
  /// dropped.
  package var messageBytesMax: UInt64 = 64 << 20
  /// How often the member's file is created again while the log grows.
  package var renewalSeconds: UInt32 = 10
  /// Reserved disk space: with less than that, proposals get `busy`. 0: none.
  package var reserveBytes: UInt64 = 32 << 20

  package init(node: NodeID, directory: String) {
    self.node = node
    self.directory = directory
  }

  /// The first invalid option, as a sentence; nil if all are valid.
  var complaint: String? {
    if node.rawValue == 0 { return "A log's node has a number from 1 to 255." }
    if timing.heartbeatMilliseconds == 0
      || timing.heartbeatMilliseconds * 2 > timing.electionMilliseconds
    {
      return "The heartbeat is \(timing.heartbeatMilliseconds) ms; it must be 1 ms or more, and "
        + "at most half of the election time, \(timing.electionMilliseconds) ms."
    }
    if segmentBytes < 65_536 || segmentBytes % 4_096 != 0 {
      return "segmentBytes must be a multiple of 4,096 and at least 65,536, not \(segmentBytes)."
    }
    if snapshotEntries == 0 || trailingEntries == 0 {
      return "snapshotEntries and trailingEntries must be 1 or more."
    }
    if inflightMax == 0 || inflightMax > 1 << 20 {
      return "inflightMax must be between 1 and \(1 << 20), not \(inflightMax)."
    }
    if entryBytesMax > 4 << 20 {
      return "entryBytesMax must be at most \(4 << 20), not \(entryBytesMax)."
    }
    return nil
  }

  package func forMember(isFounding: Bool) -> MemberOptions {
    var options = MemberOptions(id: node)
    options.bootstraps = isFounding
    options.pace.election = UInt64(timing.electionMilliseconds) * 1_000_000
    options.pace.beat = UInt64(timing.heartbeatMilliseconds) * 1_000_000
    // The size that a stream between nodes accepts at a time: more would be lost.
    (options.pace.messageBytes, options.pace.windowBytes) = (256 << 10, 768 << 10)
    options.fileBytes = Int(segmentBytes)
    (options.snapshotEntries, options.snapshotBytes) = (UInt64(snapshotEntries), snapshotLogBytes)
    options.keptEntries = UInt64(trailingEntries)
    options.keptBytes = trailingBytes == 0 ? .max / 8 : trailingBytes
    options.entryBytesMax = Int(entryBytesMax)
    options.inflightMax = Int(inflightMax)
    options.inflightBytesMax = Int(clamping: inflightBytesMax)
    return options
  }
}

/// The reason why a log can't be opened: a sentence that says what to do.
package struct RaftLogError: Error, Hashable, Sendable, CustomStringConvertible {
  /// A positive errno value; 0 for invalid options.
  package var errno: Int32
  package var message: String

  package var description: String { message }
}
