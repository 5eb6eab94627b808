/// The time for which a leader on a store renews leases without a new commit.
///
/// A heartbeat's commit waits for everything that the database has logged before it, and no node
/// can bound that: a small write may log whole pages, and a vacuum logs more. So during the *grace
/// period*, which begins with the leader's last successful call, a round is also backed when all
/// living members have answered it.
///
/// The commit proves that nobody has replaced the leader. The answers prove the same, because every
/// successor follows one of two rules:
///
/// 1. An *awaited* successor is a living member that has been granted a lease in its present
///    incarnation. No former leader can back a round without its answer, and it answers none once
///    it leads. It counts the former leases from its last answer, if that is later than the former
///    leader's last write.
/// 2. Any other successor neither grants a lease nor proposes an entry until a whole grace period
///    has passed since the former leader's last write.
///
/// So when a leader admits a member, no earlier leader backs rounds any more, and rule 1 holds for
/// that member, too. Both rules rely only on the log and on the successor's own clock, so they hold
/// through a restart of the database and a failover to a synchronous standby. Another failover may
/// lose the entry that ended a member, so a leader then grants nothing for a grace period and the
/// longest lease.
package struct LeaseGrace {
  /// In nanoseconds. It is the time after which a disk counts as hung, and no option, because a
  /// successor has to know its predecessor's value. Only a new format version may raise it.
  package static let length: UInt64 = 2_000_000_000
  /// The first format version at which every possible successor follows the rules.
  private static let formatVersionMin: UInt8 = Forms.causal

  private var endsAt: UInt64 = 0

  /// The store has committed a write of this leader, in a call that began at this time.
  package mutating func begin(at time: UInt64) { endsAt = max(endsAt, time + Self.length) }

  /// Ends the present grace period early.
  package mutating func end() { endsAt = 0 }

  func covers(_ time: UInt64) -> Bool { time < endsAt }

  /// Whether the leaders of a cluster on a store have grace periods.
  package static func applies(to state: ClusterState) -> Bool { state.forms >= formatVersionMin }

  /// How long a node must let pass after a leader's last write before it acts as the successor, in
  /// nanoseconds. The value holds for the entries that the node has applied.
  package static func successionDelay(of node: borrowing ClusterCore) -> UInt64 {
    guard applies(to: node.state), node.state.members.contains(where: \.isAlive) else { return 0 }
    // A lease that began before the node's admission was granted to a former incarnation.
    guard node.isMember, node.lease.renewedFrom > node.phaseAt else { return length }
    return node.state.isCurrent(node.identity.id, node.identity.incarnation) ? 0 : length
  }
}
