package import AloftNode

/// One life of a node, in which it runs calls or a session's process.
package struct NodeIncarnation: Sendable, Hashable {
  package var node: Int
  package var incarnation: Int

  package init(node: Int = 0, incarnation: Int = 0) {
    self.node = node
    self.incarnation = incarnation
  }

  /// Whether the cluster counts it as running.
  package func isAlive(in status: Node.Status) -> Bool {
    status.members.contains {
      $0.node == node && Int(clamping: $0.incarnation) == incarnation
        && ($0.state == .up || $0.state == .leaving)
    }
  }
}

extension NodeIncarnation {
  /// Those that the cluster counts as running.
  static func living(in status: Node.Status) -> Set<NodeIncarnation> {
    Set(
      status.members.filter { $0.state == .up || $0.state == .leaving }
        .map { NodeIncarnation(node: $0.node, incarnation: Int(clamping: $0.incarnation)) })
  }

  /// That of the node whose status this is.
  package init(_ status: Node.Status) {
    self.init(node: status.node, incarnation: Int(clamping: status.incarnation))
  }
}
