import AloftMembership

/// Read access to what a node knows of its cluster. It must not be used once the node is released.
///
/// It reads the node's core in place, because passing the core as a value would copy it.
struct MembershipView {
  private unowned let node: ClusterNode

  init(of node: ClusterNode) { self.node = node }

  var state: ClusterState { node.core.state }
  var isMember: Bool { node.core.isMember }
  /// Changes when the cluster's database has lost commits.
  var lossIndex: UInt64 { node.core.state.lossIndex }

  func isAlive(_ id: NodeID) -> Bool { node.core.state[id]?.isAlive == true }

  func hasLostMost(since time: UInt64) -> Bool { node.core.hasLostMost(since: time) }
}
