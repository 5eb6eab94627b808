import AloftAtomics

extension ClusterCore {
  /// Notes since when members are down. All nodes do, so that a new leader needn't begin again.
  mutating func noteTheMissing() {
    guard forgetAfter != nil else { return }
    var since: [Incarnation: UInt64] = [:]
    for member in state.members where member.status == .down {
      since[member.incarnation] = downSince[member.incarnation] ?? now
    }
    downSince = since
  }

  /// A leader's duty: forgets members that have been down for long, and that nothing depends on.
  mutating func forgetTheMissing() {
    guard var forgetAfter, !downSince.isEmpty, hasStore || !logMembers.isEmpty else { return }
    // Containers that keep crashing must not use up the numbers.
    if hasStore, downSince.count > 32 { forgetAfter = 0 }
    for member in state.members where member.status == .down {
      // Its number may be given to another node, which must not happen within its lease.
      guard let since: UInt64 = downSince[member.incarnation],
        now.saturatingMinus(since) >= max(forgetAfter, lease(of: member)),
        !voters.contains(member.id), !state.slots.owns(member.id)
      else { continue }
      propose(.forget(member.incarnation))
    }
  }
}
