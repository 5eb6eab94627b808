import AloftMembership

/// Peers of other clusters with the same name and key, such as one that was founded by mistake.
///
/// All clusters number their nodes from 1, so a foreign peer has no number here: nothing that it
/// sends counts as a member's. It keeps its link, over which it can be told of its mistake.
extension LinkTable {
  /// This node belongs to that cluster from now on.
  package func setCluster(_ id: UInt64) {
    guard id != clusterID else { return }
    clusterID = id
    for case let peer? in peers { check(peer) }
  }

  /// A peer has named its cluster after the handshake: it had none then, or is of an earlier
  /// version.
  package func setCluster(_ id: UInt64, of peer: LinkPeer) {
    peer.clusterID = id
    check(peer)
  }

  /// Forgets the peers without a link whose names `isKept` doesn't want, once they are many.
  package func forgetPeers(unless isKept: (String) -> Bool) {
    guard byName.count > options.peersMax / 2 else { return }
    for case let peer? in peers where !peer.isUp && !isKept(peer.name) { forget(peer) }
  }

  private func isForeign(cluster id: UInt64) -> Bool {
    id != 0 && clusterID != 0 && id != clusterID
  }

  func isForeign(_ hello: Hello) -> Bool {
    isForeign(cluster: hello.clusterID) || foreignLives.contains(hello.life)
  }

  /// Whether it is foreign, and would take the place of a linked namesake that isn't.
  func isImpostor(_ hello: Hello) -> Bool {
    guard isForeign(hello), let peer: LinkPeer = byName[hello.name] else { return false }
    return peer.isUp && !peer.isForeign && peer.life != hello.life
  }

  func markForeign(_ peer: LinkPeer) {
    unsafe peer.state.pointee.isForeign = true
    if foreignLives.count >= Self.toldMax { foreignLives.removeAll() }
    foreignLives.insert(peer.life)
    refuse(peer.address, .clusterName, why: "one with the same name and key, founded separately")
  }

  private func check(_ peer: LinkPeer) {
    guard !peer.isForeign, isForeign(cluster: peer.clusterID) else { return }
    let id: NodeID = peer.id
    defer { splitter?.identified(peer) }
    guard id.rawValue != 0 else { return markForeign(peer) }
    // The client has taken it for the member with its number. Both links begin again.
    for other in linkedPeers where other.id == id { close(other, redial: true) }
    markForeign(peer)
    identify(peer, id: id, incarnation: peer.incarnation)
  }
}
