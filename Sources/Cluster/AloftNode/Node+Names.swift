internal import AloftCluster
internal import AloftMembership

extension Node {
  /// Calls `handler` when a name of this node's registry is another node's, too, as after a
  /// partition or `takeOver`. Both nodes are told, each with the other one's number, and keep their
  /// mailboxes until one gives the name up.
  ///
  /// It is also called for the conflicts that exist already, and again with each new link. It runs
  /// on the node's loop, and must not block.
  public func onNameConflict(
    _ handler: @escaping @Sendable (_ name: String, _ otherNode: Int) -> Void
  ) async {
    _ = await onEndpoint { node in
      node.reportNameConflicts { handler(String(decoding: $0, as: UTF8.self), Int($1.rawValue)) }
    }
  }
}
