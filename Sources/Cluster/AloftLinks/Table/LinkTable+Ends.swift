import AloftEngine
import AloftMembership
import AloftQueue

/// Links that are established and end.
extension LinkTable {
  /// Both sides have proved the key: the connection carries records from now on.
  func becomeUp(_ connection: LinkConnection) {
    guard let hello = connection.handshake?.peer else { return }
    leaveHandshake(connection)
    connection.phase = .up
    loop.driver.setOption(.urgent, of: connection.id.slot)
    if connection.channel == .heartbeat {
      guard let peer = connection.peer, peer.isUp else {
        end(connection, .replaced)
        return
      }
      if let old = peer.heartbeats, old !== connection { end(old, .replaced) }
      peer.heartbeats = connection
      peer.heartbeatAttempts = 0
      heard(peer)
      return
    }
    let start = LinkStart(hello: hello, address: connection.address, isForeign: isForeign(hello))
    let peer: LinkPeer = self.peer(for: start)
    connection.peer = peer
    beginLink(peer, connection, start)
    if connection.dial != 0 { dialSucceeded(connection.dial, name: peer.name) }
    unsafe counts.pointee.linksUp += 1
    startHeartbeats()
    unsafe client.linkUp(peer)
    guard connection.phase == .up else { return }
    unsafe resume(peer.state)
    if connection.role == .dialler { dialHeartbeats(peer) }
  }

  /// The timer and the count are for handshakes that are under way.
  private func leaveHandshake(_ connection: LinkConnection) {
    if let timer = connection.timer { loop.timers.cancel(timer) }
    connection.timer = nil
    if connection.role == .acceptor, connection.isPending { handshakes -= 1 }
    if let name = connection.handshake?.peer?.name, proving[name] === connection {
      proving[name] = nil
    }
  }

  /// The object of the peer; a new process of the node gets a new one.
  func peer(for start: LinkStart) -> LinkPeer {
    let hello: Hello = start.hello
    let inherited: Incarnation? = byName[hello.name]?.incarnation
    var predecessor: (parked: ParkedMessages, awaited: [UInt16])?
    if let known = byName[hello.name] {
      if known.life == hello.life { return known }
      if let carrier = unsafe known.state.pointee.carrier?.takeUnretainedValue() {
        end(carrier, .superseded)
      }
      if known.id == hello.id, !start.isForeign { predecessor = known.takeWaiting() }
      discard(known)
    }
    let number = peers.firstIndex { $0 == nil } ?? peers.count
    if number == peers.count { peers.append(nil) }
    let peer = LinkPeer(hello, number: UInt32(number), address: start.address)
    peer.inheritedIncarnation = inherited
    if let predecessor {
      unsafe predecessor.parked.move(to: peer.state)
      unsafe peer.state.pointee.awaited = predecessor.awaited
    }
    peers[number] = peer
    unsafe byNumber.pointee.set(UInt32(number), peer.state)
    byName[hello.name] = peer
    return peer
  }

  private func beginLink(_ peer: LinkPeer, _ connection: LinkConnection, _ terms: LinkStart) {
    let state = unsafe peer.state
    let number = connection.handshake?.linkNumber ?? 0
    linksBegun &+= 1
    unsafe state.pointee.connection = connection.id
    unsafe state.pointee.carrier = .passRetained(connection)
    unsafe state.pointee.isDialledHere = connection.role == .dialler
    unsafe state.pointee.linkNumber = number
    if terms.hello.clusterID != 0 { peer.clusterID = terms.hello.clusterID }
    peer.address = connection.address
    if terms.isForeign { markForeign(peer) }
    var start: LinkStart = terms
    (start.peer, start.link, start.isForeign) = unsafe (
      state.pointee.number, linksBegun, peer.isForeign
    )
    // Both sides compare the same two words, and get the same result.
    let own = unsafe state.pointee.memory.countedSince
    start.countsAnew = own == 0 || own != connection.handshake?.peerMemory.countedSince ?? 0
    if start.countsAnew { unsafe state.pointee.memory.countedSince = number }
    beginStreams(of: peer, start)
    splitter?.linkBegan(start)
    if splitter != nil { unsafe state.pointee.assemblyRoom = start.assemblyShare }
    peer.progress = LinkProgress()
    LinkWatchdog(of: peer, in: self)?.linkBegins()
    // Changes since our hello was sent.
    let said = connection.handshake?.own
    unsafe state.pointee.owesIdentity = false
    if said?.id != id || said?.incarnation != incarnation { unsafe sendIdentity(state) }
    unsafe state.pointee.owesEpoch = said?.epoch != epoch
    connection.handshake = nil
    heard(peer)
  }

  func beginStreams(of peer: LinkPeer, _ start: LinkStart) {
    unsafe start.apply(to: peer.state, options)
    identify(peer, id: start.hello.id, incarnation: start.hello.incarnation)
    if start.countsAnew { peer.withheld = WithheldMessages() }
    LinkAccount(of: peer, in: self).linkBegins()
  }

  /// Sends unacknowledged messages again, and notifies senders that were refused that there is
  /// room.
  func resume(_ state: UnsafeMutablePointer<PeerState>) {
    unsafe state.pointee.out.forEach { number, stream in
      guard unsafe stream.pointee.next != 0 else { return }
      var at = unsafe stream.pointee.first
      while let waiting = Waiting(address: at) {
        unsafe counts.pointee.resent += 1
        at = waiting.next
      }
      unsafe activate(state, number, stream)
    }
    unsafe notifyAwaited(state)
  }

  /// The peer has this number, or gets it now. If two peers claim one, the later incarnation has
  /// it, and messages by number don't reach the other any more.
  func identify(_ peer: LinkPeer, id: NodeID, incarnation: Incarnation) {
    let state = unsafe peer.state
    // Its number means nothing in this cluster.
    let id: NodeID = peer.isForeign ? NodeID(rawValue: 0) : id
    let before = unsafe state.pointee.id
    if unsafe byID[Int(before.rawValue)] == state { unsafe byID[Int(before.rawValue)] = nil }
    unsafe state.pointee.id = id
    unsafe state.pointee.incarnation = incarnation
    guard id.rawValue != 0 else { return }
    if let other = unsafe byID[Int(id.rawValue)], unsafe other != state,
      unsafe other.pointee.incarnation > incarnation
    {
      return
    }
    unsafe byID[Int(id.rawValue)] = unsafe state
  }

  // MARK: Links that end

  /// The connection didn't lead to a link.
  func fail(
    _ connection: LinkConnection, _ reason: LinkRefusal, byPeer: Bool = false, why: String? = nil
  ) {
    guard connection.isPending else { return }
    leaveHandshake(connection)
    connection.phase = .over
    if reason == .ended, connection.role == .acceptor {
      // The dialler has chosen another link, or has only probed whether a process listens. It
      // reports any other problem with this node itself.
      unsafe counts.pointee.refused[.ended, default: 0] += 1
    } else {
      refuse(connection.address, reason, why: why)
    }
    // The handshake's output is sent first.
    loop.connections.close(connection.id)
    if connection.channel == .heartbeat {
      if connection.role == .dialler { heartbeatsFailed(connection) }
    } else if reason == .itself {
      forgetDial(connection.dial)
    } else if connection.dial != 0 {
      dialFailed(connection.dial)
    }
  }

  /// Ends a connection, whether its link is up or not.
  func end(_ connection: LinkConnection, _ reason: LinkEnd) {
    switch connection.phase {
    case .over: return
    case .connecting, .encrypting, .handshaking:
      leaveHandshake(connection)
      connection.phase = .over
      loop.connections.reset(connection.id)
    case .up:
      connection.phase = .over
      if connection.channel == .data { sendGoodbye(connection, reason) }
      if case .fault = reason { unsafe counts.pointee.faults += 1 }
      // A silent peer won't receive what is queued for it.
      let (isLost, id) = (reason == .silent || reason == .stalled, connection.id)
      if isLost { loop.connections.reset(id) } else { loop.connections.close(id) }
      if connection.channel == .data {
        goDown(connection, reason)
      } else {
        heartbeatsFailed(connection)
      }
    }
  }

  private func sendGoodbye(_ connection: LinkConnection, _ reason: LinkEnd) {
    let code: UInt8
    switch reason {
    case .local(let given): code = given
    case .stopped: code = LinkCode.stopped
    case .fault: code = LinkCode.fault
    case .replaced, .superseded: code = LinkCode.replaced
    case .socket, .peer, .encryption, .silent, .stalled: return
    }
    guard let peer = connection.peer else { return }
    unsafe sendLast(peer.state, RecordHeader(.goodbye, kind: code))
  }

  /// The link has ended: settles everything that it carried, and notifies the client.
  private func goDown(_ connection: LinkConnection, _ reason: LinkEnd) {
    guard let peer = connection.peer,
      unsafe peer.state.pointee.carrier?.takeUnretainedValue() === connection
    else { return }
    let state = unsafe peer.state
    unsafe state.pointee.isUp = false
    unsafe state.pointee.memory.lastLink = unsafe state.pointee.linkNumber
    unsafe counts.pointee.linksDown += 1
    LinkWatchdog(of: peer, in: self)?.linkEnded(reason)
    let carrier = unsafe state.pointee.carrier.take()
    if let heartbeats = peer.heartbeats { end(heartbeats, reason) }
    splitter?.linkEnded(to: peer, reason)
    linkEnded(peer, reason)
    unsafe carrier?.release()
    if !isStopped { redial(peer) }
  }

  func linkEnded(_ peer: LinkPeer, _ reason: LinkEnd) {
    let state = unsafe peer.state
    unsafe state.pointee.isUp = false
    unsafe state.pointee.stagingMax = 0
    unsafe dropUnsent(state)
    failCalls(of: unsafe state.pointee.number)
    reportCancelled(unsafe calls.pointee.open.removeAll(ofLink: state.pointee.link))
    unsafe client.linkDown(peer, reason: reason)
  }

  /// Unsent messages that are delivered at most once are lost with the link; acknowledged ones wait
  /// for the next.
  private func dropUnsent(_ state: UnsafeMutablePointer<PeerState>) {
    if let staging = unsafe state.pointee.staging { MessageBlock.release(staging) }
    unsafe state.pointee.staging = nil
    unsafe state.pointee.staged = 0
    unsafe state.pointee.openMax = 0
    unsafe state.pointee.waitingPosts = nil
    for block in unsafe state.pointee.outbox { MessageBlock.release(block) }
    unsafe state.pointee.outbox.removeAll()
    unsafe BlockedCalls(of: state, in: self)?.removeAll()
    unsafe state.pointee.out.forEach { number, stream in
      guard !LinkStream.isAcknowledged(number) else { return }
      unsafe counts.pointee.dropped += UInt64(stream.pointee.removeAll())
    }
    unsafe state.pointee.inward.forEach { _, stream in unsafe stream.pointee.begin() }
  }

  /// The peer has closed its side.
  func peerEnded(_ id: ConnectionID) {
    guard let connection = connection(id) else {
      loop.connections.close(id)
      return
    }
    closed(connection, .peer)
    loop.connections.close(id)
  }

  func closed(_ id: ConnectionID, _ reason: CloseReason) {
    guard let connection = connections.removeValue(forKey: id) else { return }
    closed(connection, reason)
  }

  private func closed(_ connection: LinkConnection, _ reason: CloseReason) {
    switch connection.phase {
    case .over: break
    case .up: end(connection, .socket(reason))
    case .connecting:
      // No process listens there, or not at the moment. That is no refusal: dialling continues.
      leaveHandshake(connection)
      connection.phase = .over
      if connection.channel == .heartbeat {
        heartbeatsFailed(connection)
      } else {
        dialFailed(connection.dial)
      }
    case .encrypting, .handshaking: fail(connection, .ended)
    }
  }
}

/// Codes with which links themselves are closed; the client's own are below 200.
package enum LinkCode {
  package static let stopped: UInt8 = 255
  package static let fault: UInt8 = 254
  package static let replaced: UInt8 = 253
}
