/// Faults that implementations of Raft have had, injected one at a time: a safeguard counts only if
/// its test fails without it. For tests only.
package enum RaftFault: UInt8, CaseIterable, Sendable {
  // Elections.
  //
  // A voter forgets its vote.
  case votesTwice
  /// Messages are sent before the term and the vote on which they depend are on disk.
  case speaksBeforeDisk
  /// A candidate claims entries that it hasn't written yet.
  case claimsUnwritten
  /// A refused pre-vote doesn't contain the voter's term.
  case refusalHidesTerm
  /// A node that doesn't know of its own vote refuses every candidate.
  case votersAlone
  /// A node that hears a leader votes for another one.
  case disloyal
  /// A candidate with an older log gets votes.
  case votesForOlderLogs
  /// A leader without a majority doesn't step down.
  case leadsAlone
  /// Voters wait for a leader that is known to be dead.
  case waitsForTheDead
  /// An election has to fit into the configured time, however slow disks and links are.
  case fixedTimeouts

  // Entries.
  //
  // Copies of an earlier term's entries count (figure 3.7 of the dissertation).
  case countsFormerTerms
  /// Half of the voters count as a majority.
  case countsHalf
  /// The leader counts itself before its disk has the entry.
  case countsUnwritten
  /// A follower confirms everything on its disk, whichever leader has sent it.
  case confirmsOldWrites
  /// A follower commits entries up to the leader's commit index that this leader hasn't confirmed.
  case commitsBeyondMessage
  /// A late message removes entries that were added after it.
  case cutsWithoutConflict
  /// Everything that a follower lacks is sent as one message.
  case unboundedMessages
  /// Followers learn of a commit only with the next heartbeat.
  case newsWaitForBeat

  // Members.
  //
  // Members are changed before an entry of the leader's own term is committed.
  case changesTooEarly
  /// A node that loses its vote gets that change before it is committed.
  case demotionTold
  /// A member that fails while it gets its vote is waited for.
  case promotionWaits
  /// When a change is undone, the one before it is searched only behind the base.
  case forgetsOldMembers

  // Disks.
  //
  // The member continues after a failed write.
  case survivesFailedWrite
  /// A truncation of the log isn't recorded.
  case cutsUnrecorded
  /// Everything that is read at the start counts as being on disk.
  case trustsCache
  /// Damage within the log counts as a torn end.
  case cutsAtDamage
  /// A torn end is kept, and new records are written behind it.
  case keepsTornEnd
  /// A file is begun before the previous one's zeros are gone from the disk.
  case trimsUnsynced
  /// A node that has lost its log votes as if it had never confirmed anything.
  case votesWithoutLog
  /// An old copy of a disk counts as the current one.
  case trustsOldDisk
  /// A log whose end is missing counts as complete.
  case trustsShortLog
  /// A start forgets which entries were committed.
  case forgetsAgreed
  /// A nearly full disk is written to.
  case ignoresLowDisk

  // Snapshots.
  //
  // Pieces that arrive out of order are dropped.
  case dropsEarlyPieces
  /// A late snapshot removes acknowledged entries behind it.
  case installForgets
  /// A snapshot has the latest members, committed or not.
  case snapshotsNewestMembers
  /// A snapshot is loaded without checking its checksums.
  case trustsSnapshot
  /// A snapshot without disk space ends the member.
  case snapshotNeedsRoom
}

package struct RaftFaults: Sendable {
  private var bits: UInt64 = 0

  package init(_ faults: [RaftFault] = []) {
    for fault in faults { bits |= 1 << UInt64(fault.rawValue) }
  }

  var isEmpty: Bool { bits == 0 }

  func has(_ fault: RaftFault) -> Bool { bits & (1 << UInt64(fault.rawValue)) != 0 }
}
