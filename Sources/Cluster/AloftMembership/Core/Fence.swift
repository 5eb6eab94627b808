/// Whether a message may take effect, by its sender, epoch and slot.
package enum FenceAnswer: Hashable, Sendable {
  case passed
  /// From another cluster.
  case foreign
  /// The sender's incarnation is over, or it was never admitted.
  case staleSender
  /// The sender doesn't know the latest owners yet; it may send again when it does.
  case staleEpoch(Epoch)
  /// This node's state is older than the sender's; the sender may send again after a while.
  case ahead
  /// Another node owns the slot.
  case notOwner(NodeID)
  /// This node may not accept anything at present.
  case notAccepting
}

extension ClusterState {
  /// For messages between nodes that concern no slot.
  package func fence(_ sender: NodeIdentity) -> FenceAnswer {
    guard sender.cluster == cluster else { return .foreign }
    if isCurrent(sender.id, sender.incarnation) { return .passed }
    // Admitted by an entry that hasn't arrived here yet.
    return sender.incarnation.rawValue > appliedIndex ? .ahead : .staleSender
  }
}
