/// The sender of a message: a node, or a link whose node isn't known yet, by a number that the
/// core's driver gave the link.
package enum MessageSource: Hashable, Sendable {
  case node(NodeID)
  case stranger(link: UInt64)
}

/// The result of an attempt to connect to a node's listener.
package enum ProbeResult: Hashable, Sendable {
  /// A process listens there.
  case accepted
  /// The node's process has ended, or a firewall or proxy refuses in its place.
  case refused
  /// No answer, or an error that says nothing about the process.
  case unknown
}

/// The events that a node's core handles.
package enum ClusterEvent: Sendable {
  /// Once, first.
  case started
  /// Time has passed; each `ClusterOptions.tick`.
  case tick
  /// A data link to or from this node is up.
  case linkUp(NodeID, Incarnation)
  /// It was closed or reset, by the peer or by its machine. Not for a link that this side closed.
  case linkDown(NodeID, Incarnation)
  /// The answer to `ClusterAction.probe`.
  case probed(NodeID, Incarnation, ProbeResult)
  /// A heartbeat has arrived.
  case heard(NodeID, Incarnation)
  /// Addresses of nodes to ask, which replace those that it began with.
  case seeds([String])
  /// The loop that runs the core was delayed by this number of nanoseconds.
  case delayed(UInt64)
  case received(from: MessageSource, ClusterEnvelope)

  // From the log, as described at `ReplicatedLogClient`.
  //
  // An entry whose first byte is `LogEntryKind.cluster`; the core doesn't get others.
  case applied(index: UInt64, entry: [UInt8])
  case restored(index: UInt64, snapshot: [UInt8])
  case leaderChanged(leader: NodeID?, term: Term, isSelf: Bool)
  case proposed(token: UInt64, LogOutcome)
  case logMembers([LogMember])
  case logEnded(reason: String)
  /// The store has confirmed that this node leads, in a call that began at this time.
  case confirmed(since: UInt64)
  /// This node has just become the leader, and no other has written to the store since this time.
  case succeeded(lastWrite: UInt64)
  /// The store has lost sessions of this node, which needs a new incarnation to load them again.
  case sessionsLost

  /// A request of a program at this node; `ClusterAction.answered` follows, once.
  case requested(ClusterRequest, token: UInt64)
}

/// Requests to a cluster, which any of its nodes accepts.
package enum ClusterRequest: Hashable, Sendable {
  /// This node leaves: its slots move to others, then `ClusterAction.stopped(.left)` follows.
  case leave
  /// A node's slots move to others, or return to it.
  case setDraining(name: String, Bool)
  case setWeight(name: String, UInt16)
  /// A node that is down won't return.
  case forget(name: String)
  /// Declares a node dead, whatever its state seems to be.
  case declareDead(name: String)
  /// Changes nothing. When it is answered, everything that was agreed on before is known here.
  case barrier
  /// This node has served sessions in these periods.
  case served(ServiceHistory)
  /// The cluster is in this database now, which may have lost commits.
  case noteStore(identity: UInt64, hasLost: Bool)
}

package enum RequestOutcome: Hashable, Sendable {
  /// It is in the log, and applied here.
  case done
  case refused(CommandRefusal)
  /// The cluster has no node of that name.
  case unknownName
  /// The node doesn't leave, because writes need its vote.
  case needed
  /// Too many requests are under way, or this node isn't a member yet: certainly not done.
  case busy
  /// No answer came in time: it may be done, or may still be done later.
  case unknown
}
