/// Neighbouring slots that get the same owner.
package struct SlotRun: Hashable, Sendable {
  package var first: Slot
  package var count: UInt16
  package var owner: NodeID

  package init(first: Slot, count: UInt16, owner: NodeID) {
    self.first = first
    self.count = count
    self.owner = owner
  }
}

/// A change of the cluster, as it is in the log.
package enum ClusterCommand: Hashable, Sendable {
  /// The first entry of a cluster: its number, and its first member.
  case found(cluster: UInt64, MemberDescription, birth: UInt64)
  /// Admits a node. This ends the former incarnation whose identity it proves; any other
  /// incarnation of the same name must be over.
  case admit(MemberDescription, birth: UInt64, former: NodeIdentity)
  /// This incarnation of a node is over: it was found dead. When that was proposed, its lease had
  /// not been renewed for this number of milliseconds, so only the rest has to be waited for.
  case declareDead(Incarnation, silentMs: UInt32 = 0)
  /// It begins to leave.
  case leave(Incarnation)
  /// It has no slots any more, and has left.
  case depart(Incarnation)
  /// It is down and won't return.
  case forget(Incarnation)
  case setDraining(Incarnation, Bool)
  case setWeight(Incarnation, UInt16)
  /// Slots get new owners, provided that the state is still that of epoch `base`.
  case assignSlots(base: Epoch, [SlotRun])
  /// From now on, entries, snapshots and messages may have this form, provided that the state is
  /// still that of epoch `base`, whose members all read it. Also sets the members' leases.
  case raiseForms(UInt8, base: Epoch, [LeaseTerm])
  /// Members' leases get these lengths, provided that the state is still that of epoch `base`.
  case setLeases(base: Epoch, [LeaseTerm])
  /// A node has served sessions in these periods. The epoch stays.
  case served(ServiceHistory)
  /// The cluster is in this database now, which may have lost commits. The epoch stays.
  case noteStore(identity: UInt64, hasLost: Bool)

  /// Changes nothing, in the first form: no cluster's state has epoch 0.
  static let barrier = ClusterCommand.assignSlots(base: Epoch(rawValue: 0), [])
}

/// A command with its proposer's number for it, by which a repetition is detected.
package struct ClusterProposal: Hashable, Sendable {
  package var proposer: Incarnation
  package var sequence: UInt64
  package var command: ClusterCommand

  package init(proposer: Incarnation, sequence: UInt64, command: ClusterCommand) {
    self.proposer = proposer
    self.sequence = sequence
    self.command = command
  }
}
