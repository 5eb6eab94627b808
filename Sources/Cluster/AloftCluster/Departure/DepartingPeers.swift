import AloftEngine
import AloftLinks
import AloftMembership

/// The other side of a `Farewell`: what a node does for peers that stop or leave. Used on the
/// program loop only.
///
/// It accepts nothing more of its program for such a peer, and answers the farewell when the peer
/// has everything that was accepted before. A `MailboxRefusal` is the same for mailboxes alone.
@safe
final class DepartingPeers {
  private struct Pending {
    let peer: LinkPeer
    let call: IncomingCall
    /// All that the peer has to get; nil while the gateway is draining.
    var owed: LinkAccount.Tally?
  }

  /// It owns this object.
  private unowned let node: NodeEndpoint
  private var pending: [Pending] = []
  /// What is still accepted for each node that has begun to depart, and for which incarnation.
  private var notices: [NodeID: (incarnation: Incarnation, admission: LinkAccount.Admission)] = [:]
  private var timer: TimerID?

  init(of node: NodeEndpoint) { self.node = node }

  /// A peer says farewell.
  func called(_ peer: LinkPeer, _ call: IncomingCall) {
    switch Farewell.Kind(rawValue: call.kind) {
    case .mailboxes: restrict(peer, to: .open)
    case .mayReturn: restrict(peer, to: .parking)
    case .forGood, nil: restrict(peer, to: .closed)
    }
    pending.removeAll { $0.peer === peer && $0.call.kind == call.kind }
    pending.append(Pending(peer: peer, call: call))
    advance()
  }

  /// The log may say that a member has left before its farewell arrives.
  func noteLeft(_ id: NodeID, _ incarnation: Incarnation) {
    guard let peer: LinkPeer = node.links.peer(id), peer.incarnation == incarnation else { return }
    restrict(peer, to: .closed)
  }

  /// A peer whose leave was interrupted returns with a later incarnation.
  func noteIdentity(of peer: LinkPeer) {
    guard let notice = notices[peer.id], notice.admission == .closed,
      notice.incarnation < peer.incarnation
    else { return }
    notices[peer.id] = nil
    pending.removeAll { $0.peer === peer }
    if !node.farewell.hasBegun { reopen(peer) }
  }

  /// Accepts the program's traffic with a peer again, as far as that one isn't departing itself.
  func reopen(_ peer: LinkPeer) {
    let account = LinkAccount(of: peer, in: node.links)
    account.reopen()
    if let admission: LinkAccount.Admission = admission(of: peer) {
      return account.restrict(to: admission)
    }
    guard let gateway: NodeGateway = node.gateways[peer.id] else { return }
    if gateway.peer === peer, gateway.isDraining { node.openGateway(to: peer) }
  }

  private func admission(of peer: LinkPeer) -> LinkAccount.Admission? {
    notices[peer.id].flatMap { $0.incarnation == peer.incarnation ? $0.admission : nil }
  }

  private func restrict(_ peer: LinkPeer, to limit: LinkAccount.Admission) {
    notices[peer.id] = (peer.incarnation, max(limit, admission(of: peer) ?? .open))
    LinkAccount(of: peer, in: node.links).restrict(to: limit)
  }

  func linkDown(_ peer: LinkPeer) { pending.removeAll { $0.peer === peer } }

  private func advance() {
    pending = pending.compactMap(advance)
    guard !pending.isEmpty, timer == nil else { return }
    timer = node.loop.timers.start(afterMilliseconds: Farewell.pauseMs) { [weak node] in
      node?.departingPeers.timer = nil
      node?.departingPeers.advance()
    }
  }

  /// Returns nil when the farewell is answered.
  private func advance(_ before: Pending) -> Pending? {
    var after: Pending = before
    guard node.drainGateway(to: after.peer) else { return after }
    let account = LinkAccount(of: after.peer, in: node.links)
    if after.call.kind == Farewell.Kind.mailboxes.rawValue {
      // The answer follows the messages on the link.
      if account.hasBacklog(on: NodeStream.messages) { return after }
    } else {
      let owed: LinkAccount.Tally = after.owed ?? account.accepted
      after.owed = owed
      account.requestReceipt()
      guard account.hasConfirmed(owed) else { return after }
    }
    _ = unsafe node.links.reply(to: after.call, UnsafeRawBufferPointer(start: nil, count: 0))
    return nil
  }
}
