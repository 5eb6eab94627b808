internal import AloftMembership

extension Node {
  /// On the node's loop: its incarnation, while it may accept requests.
  package var acceptingIncarnation: Int? {
    guard let status = carried.value?.status, status.isAccepting else { return nil }
    return Int(clamping: status.identity.incarnation.rawValue)
  }
}
