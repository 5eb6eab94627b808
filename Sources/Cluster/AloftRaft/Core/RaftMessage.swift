package import AloftMembership

/// Messages between members. Any of them may be lost, doubled, late or out of order.
package enum RaftMessage: Hashable, Sendable {
  /// A candidate's request for a vote, with the end of its log on its disk. A trial (pre-vote)
  /// changes no term; a forced one comes from a node that was told to take over leadership.
  case ask(last: UInt64, lastTerm: UInt64, isTrial: Bool, isForced: Bool)
  case vote(isGranted: Bool, isTrial: Bool)
  /// Entries behind `previous`. `confirmed` is the last entry that the leader knows to be on this
  /// disk.
  case append(
    previous: UInt64, previousTerm: UInt64, entries: [LogEntry], committed: UInt64,
    confirmed: UInt64)
  /// The log is the same as the leader's up to `matched`, and on disk up to `stored`. A node that
  /// is still arriving can't vote.
  case has(stored: UInt64, matched: UInt64, isArriving: Bool)
  /// There is no such entry as `previous` here; `hint` may be in both logs.
  case lacks(previous: UInt64, hint: UInt64)
  /// The receiver takes over leadership.
  case leadNow
  case piece(SnapshotPiece)
  /// This number of pieces of the snapshot as of `index` has arrived.
  case took(index: UInt64, pieces: UInt64)
  /// Later pieces have arrived, but not this one.
  case missed(index: UInt64, piece: UInt64)
}

/// The core's actions, to be carried out in this order.
package enum RaftAction: Sendable {
  // To be written, in this order; when they are on disk, ``RaftCore/written(_:now:)`` is called
  // with their number.
  case save(Pledge)
  case write(first: UInt64, [LogEntry])
  /// `from` and everything behind it are removed from the log.
  case cut(from: UInt64, previousTerm: UInt64)
  /// A snapshot replaces the whole log.
  case reset(UInt64, term: UInt64)

  case send(NodeID, term: UInt64, RaftMessage)
  case sendSnapshot(NodeID)
  case committed(UInt64)
  /// `isSelf`: everything that was ever agreed on is committed here.
  case leader(NodeID?, term: UInt64, isSelf: Bool)
  case members(LogMembers)
  /// A contradiction that is impossible if all members follow the rules: the member must end.
  case broken(String)
}
