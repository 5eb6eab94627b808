internal import AloftMembership

extension Node {
  /// Its incarnation, while it may accept requests.
  package func acceptingIncarnation() async -> Int? {
    await onLoop { node in
      let status: ClusterStatus = node.status
      return status.isAccepting ? Int(clamping: status.identity.incarnation.rawValue) : nil
    } ?? nil
  }
}
