internal import AloftMembership

/// Firewalls that answer with resets: to the others, a living node looks like a killed one.
extension ClusterSim {
  /// All links of the node are reset, and new ones are refused until the network heals.
  package func reject(_ node: SimNode) {
    trace("the links of n\(node.number) are rejected")
    for other in nodes where other !== node {
      for (from, to) in [(node, other), (other, node)] {
        cuts.insert(from.number << 8 | to.number)
        rejects.insert(from.number << 8 | to.number)
        for (id, link) in from.linked.sorted(by: { $0.key < $1.key }) where link.node == to.number {
          let closed: SimEvent = .closed(
            from.number, life: from.life, id, link.incarnation, peerLife: link.life)
          later(closed, options.delay)
        }
      }
    }
  }
}
