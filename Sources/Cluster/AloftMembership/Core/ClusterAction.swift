/// Why a node has ended.
package enum ClusterEnd: Hashable, Sendable {
  /// It asked to leave, and has.
  case left
  /// The cluster refused to admit it.
  case notAdmitted(CommandRefusal)
  /// Its log has ended.
  case logEnded(String)
  /// It was about to found a cluster, or has just done so, and another cluster has it as a member.
  case displaced
  /// It was about to found a cluster with the state of another cluster, of which a node still runs.
  case formerClusterLives
  /// Nodes of an earlier release serve the cluster at this format version, which this one doesn't.
  case formatHeld(UInt8)
}

/// What the core asks of its driver, in this order.
package enum ClusterAction: Equatable, Sendable {
  // The disk and the log.
  case keep(NodeIdentity)
  /// The other nodes' addresses: write them beside the log, too. A log that was just opened needs
  /// the addresses of its voters before it can report them. No need to wait for the disk.
  case keepContacts([Contact])
  /// Newer forms are written from now on: write with the identity that earlier versions can't read
  /// this node's data any more.
  case keepForms(UInt8)
  /// Open the log in the data directory as this node. `isFounder`: the log is new, with this node
  /// as its only voter; otherwise it is empty, or as the last incarnation left it.
  case startLog(NodeIdentity, isFounder: Bool)
  /// The result is reported by `proposed`, with this token.
  case propose([UInt8], token: UInt64)
  /// The result is reported by `proposed`, with this token, and `logMembers` follows.
  case changeLog(LogChange, token: UInt64)
  case transferLeadership(to: NodeID)

  // Links. Messages that can't be sent are dropped; the core sends them again.
  case send(to: NodeID, ClusterEnvelope)
  /// To the node that listens at this address. Its answer is reported as `received`, from a
  /// stranger or a node.
  case sendTo(address: String, ClusterEnvelope)
  case reply(link: UInt64, ClusterEnvelope)
  /// Keep a link to this node, of that incarnation or a later one; dial again while there is none.
  case connect(NodeID, Incarnation, address: String)
  /// Its incarnation is over, or it has left: close the link of that incarnation.
  case disconnect(NodeID, Incarnation)
  /// Find out at once, by a new connection, whether a process listens there.
  case probe(NodeID, Incarnation, address: String)
  /// Tell all peers that one heartbeat in this interval is enough; 0 asks for every one.
  case wantHeartbeats(every: UInt64)

  // Events for the layer above.
  case joined(NodeIdentity)
  case memberUp(NodeID, Incarnation)
  /// No heartbeat has come for too long. Nothing is decided yet, but requests to it may wait.
  case memberSuspected(NodeID, Incarnation)
  case memberCleared(NodeID, Incarnation)
  /// This node's own finding, before the log has it: no answers will come from that node.
  case memberDead(NodeID, Incarnation)
  /// The log says that this incarnation is over, for all nodes.
  case memberDown(NodeID, Incarnation)
  case memberLeft(NodeID, Incarnation)
  /// Slots of `ClusterCore.state` have new owners.
  case slotsChanged(Epoch)
  /// Whether this node may accept requests: it is a member, and a majority follows the leader whose
  /// heartbeats it gets.
  case accepting(Bool)
  case answered(token: UInt64, RequestOutcome)
  /// The last action.
  case stopped(ClusterEnd)
}
