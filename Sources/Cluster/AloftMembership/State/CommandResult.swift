/// Why a command in the log had no effect; the same on every node.
package enum CommandRefusal: UInt8, Hashable, Sendable, Error {
  /// It has another form than `ClusterProposal.bytes`, and is ignored.
  case malformed
  /// A command with this number of this proposer was applied before.
  case repeated
  /// The proposer's incarnation is over, as far as the log knows.
  case staleProposer
  /// A living member has this name.
  case nameTaken
  /// The cluster has been founded already; or it hasn't been, and must be first.
  case alreadyFounded, notFounded
  /// All 254 numbers belong to members that are alive or may return.
  case full
  /// No member has this incarnation, or this number.
  case unknownMember
  /// The former identity isn't one that the cluster knows.
  case unknownFormer
  /// The member's status doesn't allow the command.
  case wrongStatus
  /// It still owns slots.
  case ownsSlots
  /// The state has changed since it was proposed.
  case staleBase
  /// Slots for a node that may not own any.
  case wrongOwner
  /// A name, an address or a zone is too long, or missing.
  case badDescription
  /// It is of an earlier version, and can't read everything that the cluster writes.
  case outdated
}

/// The result of a command when it was applied.
package enum CommandResult: Hashable, Sendable {
  case done
  /// The state had that already: nothing has changed.
  case unchanged
  case refused(CommandRefusal)
}

/// An entry that was applied, with its result.
package struct AppliedCommand: Hashable, Sendable {
  package var index: UInt64
  /// Nil for a malformed entry.
  package var proposal: ClusterProposal?
  package var result: CommandResult
}
