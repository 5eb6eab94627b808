import AloftEngine
package import AloftLinks
import AloftMembership

/// The events of the program's streams on the links.
extension NodeEndpoint: LinkClient {
  package func linkUp(_ peer: LinkPeer) {
    linkCount += 1
    peer.context = linkCount
    departingPeers.noteIdentity(of: peer)
    if peer.id.rawValue != 0 { met(peer) }
  }

  package func identified(_ peer: LinkPeer) {
    guard peer.id.rawValue != 0 else { return }
    departingPeers.noteIdentity(of: peer)
    if gateways[peer.id]?.peer === peer { updateNames(of: peer) } else { met(peer) }
    links.offerWithheld()
  }

  /// A link to a node with a number is up.
  private func met(_ peer: LinkPeer) {
    greet(peer)
    openGateway(to: peer)
    updateNames(of: peer)
  }

  /// Sends the names that are registered here, once this node is in the peer's cluster.
  func greet(_ peer: LinkPeer) {
    if links.id.rawValue != 0, view.identity.cluster != 0, !peer.isForeign { names.greet(peer) }
  }

  /// Hides a peer's names while its link is of an incarnation that is over, as far as the log says.
  func updateNames(of peer: LinkPeer) { names.setHidden(isOver(peer), peer.id) }

  /// Whether the log has ended the peer's incarnation. A node whose program hangs keeps its links.
  func isOver(_ peer: LinkPeer) -> Bool {
    guard let member: Member = view.state[peer.id] else { return false }
    return member.isAlive
      ? peer.incarnation < member.incarnation : peer.incarnation <= member.incarnation
  }

  package func linkDown(_ peer: LinkPeer, reason: LinkEnd) {
    names.forget(peer)
    mailboxCalls[ObjectIdentifier(peer)] = nil
    remoteMonitors[ObjectIdentifier(peer)] = nil
    guard peer.id.rawValue != 0 else { return }
    // A caller is told that its link has ended, so an answer that is lost with it isn't counted.
    let lost: LinkAccount.Tally = LinkAccount(of: peer, in: links).writeOff()
    loop.shutdown.noteCutOff(\.nodeMessages, Int(lost.messages))
    farewell.linkDown(peer, reason: reason)
    departingPeers.linkDown(peer)
    channelTaker?.linkDown(to: peer.id)
    if let gateway = gateways[peer.id], gateway.peer === peer {
      gateways[peer.id] = nil
      close(gateway)
    }
    // Unless another peer has the number by now.
    if gateways[peer.id] == nil { names.removeAll(of: peer.id) }
  }

  /// That incarnation is over, or no longer of interest: nothing waits for it.
  func lost(_ id: NodeID, _ incarnation: Incarnation) {
    if let peer: LinkPeer = links.peer(id), peer.incarnation <= incarnation {
      updateNames(of: peer)
    }
    guard links.giveUp(id, incarnation, hasLeft: view.state[id]?.status == .left),
      let gateway: NodeGateway = gateways.removeValue(forKey: id)
    else { return }
    close(gateway)
  }

  package func writable(_ peer: LinkPeer, stream: UInt16) {
    switch stream {
    case NodeStream.names:
      remoteMonitors[ObjectIdentifier(peer)]?.sendRequests()
      names.goOn(peer)
    case NodeStream.messages: gateways[peer.id]?.goOn()
    default:
      guard let channel: UInt8 = Self.channel(stream) else { return }
      channelTaker?.writable(
        to: peer.id, channel: channel, isAcknowledged: LinkStream.isAcknowledged(stream))
    }
  }

  package func takesMessages(of peer: LinkPeer, stream: UInt16) -> Bool {
    guard let channel: UInt8 = Self.channel(stream) else { return true }
    return peer.id.rawValue != 0 && (!awaitsHandlers || hasHandler(for: channel))
  }

  private func hasHandler(for channel: UInt8) -> Bool {
    channelTaker?.hasHandler(for: channel) == true
  }

  package func received(
    _ peer: LinkPeer, stream: UInt16, kind: UInt8, message: UnsafeRawBufferPointer
  ) {
    switch kind {
    case NodeKind.mailboxNotice: unsafe received(notice: message, from: peer)
    case NodeKind.names: unsafe names.received(peer, message)
    case NodeKind.channel:
      guard peer.id.rawValue != 0, let channel: UInt8 = Self.channel(stream) else { return }
      if LinkStream.isAcknowledged(stream), !hasHandler(for: channel) {
        return reportDropped(on: channel, to: peer)
      }
      unsafe channelTaker?.received(from: peer.id, channel: channel, message)
    case NodeKind.dropped:
      guard let channel: UInt8 = unsafe message.first else { return }
      channelTaker?.undelivered(to: peer.id, channel: channel, messages: 1)
    default: break
    }
  }

  package func called(_ peer: LinkPeer, _ call: IncomingCall, message: UnsafeRawBufferPointer) {
    if call.stream == NodeStream.farewells { return departingPeers.called(peer, call) }
    if call.stream == NodeStream.messages { return unsafe calledMailbox(peer, call, message) }
    if EntityCalls.has(call.kind) { return unsafe formerEntityCalls.called(call, message) }
    unsafe callProgram(call, from: peer.id, message)
  }

  package func calledItself(_ call: IncomingCall, message: UnsafeRawBufferPointer) {
    guard let callTaker else { return unsafe callProgram(call, from: links.id, message) }
    unsafe callTaker.called(call, from: links.id.rawValue, message)
  }

  package func cancelledItself(_ call: IncomingCall) {
    onCancelled?(NodeCall(call: call, from: links.id))
  }

  private func callProgram(_ call: IncomingCall, from id: NodeID, _ message: UnsafeRawBufferPointer)
  {
    guard let onCall = unsafe onCall else {
      _ = unsafe links.fail(call, code: 1, UnsafeRawBufferPointer(start: nil, count: 0))
      return
    }
    unsafe onCall(NodeCall(call: call, from: id), message)
  }

  package func undelivered(_ peer: LinkPeer, stream: UInt16, messages: Int) {
    guard let channel: UInt8 = Self.channel(stream) else { return }
    loop.shutdown.noteCutOff(\.nodeMessages, messages)
    channelTaker?.undelivered(to: peer.id, channel: channel, messages: messages)
  }

  package func cancelled(_ peer: LinkPeer, _ call: IncomingCall) {
    if call.stream == NodeStream.messages { mailboxCalls[ObjectIdentifier(peer)]?.cancelled(call) }
    guard call.stream == NodeStream.calls else { return }
    if EntityCalls.has(call.kind) { return formerEntityCalls.cancelled(call) }
    onCancelled?(NodeCall(call: call, from: peer.id))
  }
}
