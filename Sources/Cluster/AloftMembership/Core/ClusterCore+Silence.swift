extension ClusterCore {
  /// The living members that this node suspects.
  package var silentMembers: [Member] { detector.suspects.compactMap { state[$0] } }

  /// Whether most of the other living members have been silent since that time.
  package func hasLostMost(since time: UInt64) -> Bool {
    let others: [Member] = state.members.filter { $0.isAlive && $0.id != identity.id }
    return 2 * others.count { !detector.hasHeard($0.id, since: time) } > others.count
  }
}
