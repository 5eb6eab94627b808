/// A node's view of its cluster.
package struct ClusterStatus: Hashable, Sendable {
  package var identity: NodeIdentity
  package var isMember: Bool
  package var isAccepting: Bool
  /// There are sessions that accept no write with a single voter.
  package var needsTwoVoters: Bool
  package var leader: NodeID?
  package var term: Term
  package var epoch: Epoch
  package var members: [Member]
  /// The form that the cluster writes.
  package var forms: UInt8 = Forms.newest
  /// What each member runs.
  package var versions: [NodeID: MemberVersion] = [:]
  /// Each member's role in the log; empty before the log has reported it.
  package var roles: [NodeID: LogRole]
  /// Members from which no heartbeat has come for too long.
  package var suspects: [NodeID]
  /// The number of slots, by number of the node that owns them.
  package var slotCounts: [Int]
  /// Why this node can't do its work; nil if it can.
  package var ailment: Ailment?
  /// Members that make no progress, as far as this node knows.
  package var stalled: [NodeID]
  package var hasStore: Bool
  /// Why calls to the store fail; nil if they succeed, or get no answer.
  package var storeFailure: String?
  /// What this node can't do, though it should get requests.
  package var degradation: String?
  /// The name of a member that keeps its slots, although this node hasn't reached it for long.
  package var unreachableOwner: String?

  package init(
    identity: NodeIdentity, isMember: Bool, isAccepting: Bool, needsTwoVoters: Bool = false,
    leader: NodeID? = nil, term: Term, epoch: Epoch, members: [Member], roles: [NodeID: LogRole],
    suspects: [NodeID], slotCounts: [Int], ailment: Ailment? = nil, stalled: [NodeID] = [],
    hasStore: Bool = false
  ) {
    self.identity = identity
    self.isMember = isMember
    self.isAccepting = isAccepting
    self.needsTwoVoters = needsTwoVoters
    self.leader = leader
    self.term = term
    self.epoch = epoch
    self.members = members
    self.roles = roles
    self.suspects = suspects
    self.slotCounts = slotCounts
    self.ailment = ailment
    self.stalled = stalled
    self.hasStore = hasStore
  }

  package var isReady: Bool { unreadiness == nil }

  /// Why this node should get no requests; nil if it should.
  package var unreadiness: String? {
    if isMember, ailment == nil, forms < Forms.oldestServed {
      return "the cluster has yet to raise its format version from \(forms)"
    }
    if hasStore, ailment == .disk || ailment == nil && isMember && !isAccepting {
      return storeFailure.map { "the store fails: \($0)" }
        ?? "the store or the leader is out of reach"
    }
    if let ailment { return ailment.sentence }
    guard isMember else { return "not a member yet" }
    guard isAccepting else { return "no majority is in reach" }
    if members.contains(where: { $0.id == identity.id && $0.isDraining }) { return "draining" }
    if let unreachableOwner { return "the link to \(unreachableOwner) doesn't work" }
    if hasStore { return nil }
    let voters: [NodeID] = roles.filter { $0.value == .voter }.map(\.key)
    if !voters.isEmpty, 2 * voters.count(where: stalled.contains) >= voters.count {
      return "no majority of the voters writes the log"
    }
    if voters.count < 2, members.count(where: \.mayVote) >= 3 {
      return "replicated sessions are refused until a second node has a vote"
    }
    if voters.count < 2, needsTwoVoters {
      return "replicated sessions accept no writes with one voter: add nodes until there are three"
    }
    return nil
  }
}

extension ClusterCore {
  package var isMember: Bool { phase == .member }

  /// A process that was stopped may be asked before the core has seen that its lease is over.
  package func status(now: UInt64) -> ClusterStatus {
    var roles: [NodeID: LogRole] = [:]
    for member in logMembers { roles[member.id] = member.role }
    let ailment: Ailment? = ailment(now: now)
    var status: ClusterStatus = .init(
      identity: identity, isMember: isMember, isAccepting: accepts(now: now),
      needsTwoVoters: needsTwoVoters, leader: leader,
      term: term, epoch: state.epoch, members: state.members, roles: roles,
      suspects: state.members.map(\.id).filter { detector.isSuspected($0) },
      slotCounts: state.slots.counts, ailment: ailment,
      stalled: health.stalled + (ailment == nil ? [] : [identity.id]), hasStore: hasStore)
    status.forms = state.forms
    return status
  }
}
