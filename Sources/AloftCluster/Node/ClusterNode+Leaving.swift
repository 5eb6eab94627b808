import AloftMembership
import AloftSession

extension ClusterNode {
  /// Whether fewer than two voters would be left without this node, while there are sessions that
  /// accept no write then.
  var isNeededForWrites: Bool {
    if core.hasStore { return false }
    let own: NodeID = core.identity.id
    guard core.isMember, core.state[own]?.mayVote == true, sessions.owner.voters >= 2 else {
      return false
    }
    let others: Int = core.state.members.count { $0.mayVote && $0.id != own }
    return others < 2 && sessions.store.hasReplicated
  }
}
