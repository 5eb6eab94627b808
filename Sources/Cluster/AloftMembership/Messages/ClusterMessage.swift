/// Messages between nodes, besides those of the log.
package enum ClusterMessage: Hashable, Sendable {
  /// Asks to be admitted. `birth` is the random number of this attempt; `former` is the identity on
  /// the node's disk.
  case joinRequest(MemberDescription, birth: UInt64, former: NodeIdentity)
  /// The node that sent `birth` is admitted with this identity; these are the other members.
  case admitted(NodeIdentity, [Contact], birth: UInt64)
  /// The address of the leader, which should be asked; empty when no leader is known: ask again
  /// later.
  case redirected(address: String)
  /// The node that sent `birth` can't be admitted. The reason may pass only if it is `nameTaken` or
  /// `wrongStatus`.
  case notAdmitted(CommandRefusal, birth: UInt64)
  /// Between empty nodes that expect to found a cluster. Earlier versions ignore this.
  case founding(FoundingWord)
  /// Asks the leader to propose this.
  case forward(ClusterProposal)
  /// The heartbeat of this term's leader. `echo` is a stamp of the receiver that arrived before the
  /// start of a round which a majority has answered since; 0 for none.
  case beat(term: Term, round: UInt64, echo: UInt64)
  /// `stamp` is the sender's clock; `turned` is the number of nanoseconds that had passed then
  /// since it last followed a leader of an earlier term.
  case beatAnswer(term: Term, round: UInt64, stamp: UInt64, turned: UInt64)
  /// Asks whether the receiver hears this node.
  case opinionRequest(about: Incarnation)
  /// Whether the sender has heard of that node within the time after which a node is suspected.
  case opinion(about: Incarnation, isHeard: Bool)
  /// The receiver's incarnation is over. The log says so too, but a node that was removed from it
  /// doesn't get it any more.
  case over(Incarnation)
  /// The forms that the sender reads, and the length of its lease: for a leader that has to know
  /// whether newer forms may be written. `isMember`: the sender's cluster has a member with the
  /// receiver's name.
  case introduction(forms: UInt8, leaseMs: UInt32, isMember: Bool)
}

/// The address of a member.
package struct Contact: Hashable, Sendable {
  package var id: NodeID
  package var incarnation: Incarnation
  package var address: String

  package init(id: NodeID, incarnation: Incarnation, address: String) {
    self.id = id
    self.incarnation = incarnation
    self.address = address
  }
}

/// A message with what fences it: its sender's identity, and the epoch of the cluster's state that
/// the sender knows.
package struct ClusterEnvelope: Hashable, Sendable {
  package var sender: NodeIdentity
  package var epoch: Epoch
  package var message: ClusterMessage
  /// Only for a receiver that is known to read it.
  var addition: BeatAddition?

  package init(
    sender: NodeIdentity, epoch: Epoch, message: ClusterMessage, addition: BeatAddition? = nil
  ) {
    self.sender = sender
    self.epoch = epoch
    self.message = message
    self.addition = addition
  }
}
