/// A node's view of its cluster.
package struct ClusterStatus: Hashable, Sendable {
  package var identity: NodeIdentity
  package var isMember: Bool
  package var isAccepting: Bool
  package var leader: NodeID?
  package var term: Term
  package var epoch: Epoch
  package var members: [Member]
  /// Each member's role in the log; empty before the log has reported it.
  package var roles: [NodeID: LogRole]
  /// Members from which no heartbeat has come for too long.
  package var suspects: [NodeID]
  /// The number of slots, by number of the node that owns them.
  package var slotCounts: [Int]
}

extension ClusterCore {
  package var isMember: Bool { phase == .member }

  /// A process that was stopped may be asked before the core has seen that its lease is over.
  package func status(now: UInt64) -> ClusterStatus {
    var roles: [NodeID: LogRole] = [:]
    for member in logMembers { roles[member.id] = member.role }
    return ClusterStatus(
      identity: identity, isMember: isMember, isAccepting: accepts(now: now), leader: leader,
      term: term, epoch: state.epoch, members: state.members, roles: roles,
      suspects: state.members.map(\.id).filter { detector.isSuspected($0) },
      slotCounts: state.slots.counts)
  }
}
