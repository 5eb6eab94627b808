/// What differs when a shared store keeps the log. The store is the only voter: any node that
/// reaches it may lead, also one that isn't a member yet, and any number of members may die.
extension ClusterCore {
  /// The round of heartbeats that a leader has begun last. The store has to confirm each.
  package var round: UInt64 { lease.round }

  /// Whether it has never been a member.
  package var isNewcomer: Bool { hasStore && identity.id.rawValue == 0 }

  /// A newcomer leads only if no member has taken the lead for a long time. So it ends them all,
  /// which frees their names and slots; one that still runs is admitted again.
  mutating func takeOverCluster() {
    guard state.cluster != 0 else {
      return propose(.found(cluster: birth | 1, description.plain, birth: birth))
    }
    let isFull: Bool = state.members.count == Int(NodeID.max)
    let due: [ClusterCommand] = state.members.compactMap { member in
      if member.isAlive { return .declareDead(member.incarnation) }
      return isFull && member.status == .down ? .forget(member.incarnation) : nil
    }
    if due.isEmpty { propose(.admit(ownAdmission, birth: birth, former: .none)) }
    for command in due { propose(command) }
  }

  /// Whether a leader that hears less than half of the members has given the others the time to
  /// replace it: it may be the one that is cut off.
  mutating func mayConvict() -> Bool {
    let living: [Member] = state.living
    let heard: Int = living.count { !detector.isSuspected($0.id) }
    if !hasStore || 2 * heard >= living.count {
      duties.outnumberedAt = nil
    } else {
      duties.outnumberedAt = duties.outnumberedAt ?? now
    }
    return duties.outnumberedAt.map { now >= $0 + options.detector.hearsayMax } ?? true
  }

  /// Ends a node whose number isn't its own any more, or that leaves together with all others.
  mutating func endIfDismissed() {
    guard hasStore, !isNewcomer else { return }
    let own: Member? = state[identity.id]
    let isForgotten: Bool = own?.name != description.name || own?.status == .left
    if leaving.isWanted, isForgotten || !state.members.contains(where: \.takesSlots) {
      stop(.left)
    } else if isForgotten {
      stop(
        .logEnded(
          "the cluster has forgotten this node, which was out of reach for too long, or has "
            + "admitted another one with its name: start it again"))
    }
  }
}

extension Incarnation {
  /// The proposer of a leader that has never been a member.
  static let newcomer: Incarnation = Incarnation(rawValue: .max)
}
