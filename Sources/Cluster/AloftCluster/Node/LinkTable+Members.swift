import AloftLinks
import AloftMembership

/// What both of a node's tables of links do when a member's incarnation ends.
extension LinkTable {
  /// Whether a linked peer is finishing its traffic, after which it ends the link itself.
  func isDeparting(_ peer: LinkPeer) -> Bool {
    peer.isUp && LinkAccount(of: peer, in: self).admission != .open
  }

  /// Fails the calls to an incarnation that is over. Returns false if its link still serves.
  func giveUp(_ id: NodeID, _ incarnation: Incarnation, hasLeft: Bool) -> Bool {
    if let peer: LinkPeer = peer(id) {
      // The log is behind the link, which leads to a later one.
      if peer.incarnation > incarnation { return false }
      // One that has left still answers the program's calls, and so does the node's next process.
      if hasLeft && isDeparting(peer) || peer.inheritedIncarnation == incarnation {
        failCalls(to: id, incarnation, spared: options.answersStream)
        return false
      }
    }
    failCalls(to: id, incarnation)
    return true
  }
}
