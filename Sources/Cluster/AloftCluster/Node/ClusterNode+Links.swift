package import AloftEngine
package import AloftLinks
package import AloftLog
package import AloftMembership
package import AloftSession

extension ClusterNode: LinkClient {
  package func linkUp(_ peer: LinkPeer) {
    strangersMet += 1
    strangers[strangersMet] = peer
    peer.context = UInt(strangersMet)
    links.forgetPeers { core.state.member(named: $0) != nil }
    exchangeVersions(with: peer)
    if peer.id.rawValue != 0 { met(peer) }
    if core.state.member(named: peer.name) != nil {
      perform(.reply(link: strangersMet, core.introduction(to: peer.name)))
    }
    guard let address = peer.address, let envelope = owed.removeValue(forKey: address) else {
      return
    }
    perform(.reply(link: strangersMet, envelope))
  }

  private func exchangeVersions(with peer: LinkPeer) {
    guard !peer.isForeign else { return }
    versions.linkUp(to: peer.name) { core.state.member(named: $0) != nil }
    unsafe MemberVersions.own(core).bytes.withUnsafeBytes { bytes in
      _ = unsafe links.send(to: peer, stream: NodeStream.control, kind: NodeKind.version, bytes)
    }
  }

  package func identified(_ peer: LinkPeer) {
    guard peer.id.rawValue != 0 else { return }
    if metPeers[peer.id] !== peer { met(peer) }
  }

  /// A link to a node with a number is up.
  private func met(_ peer: LinkPeer) {
    if core.identity.id.rawValue != 0 { greet(peer) }
    metPeers[peer.id] = peer
    sessions.linkUp(to: peer.id)
    if !peer.isImpaired { handle(.linkUp(peer.id, peer.incarnation)) }
    offerLog(to: peer)
  }

  package func recovered(_ peer: LinkPeer) {
    if peer.id.rawValue != 0 { handle(.linkUp(peer.id, peer.incarnation)) }
  }

  /// A peer names its cluster when it has a log, or is about to: that needn't wait for the next
  /// heartbeat. A new member's number may be known before or after that.
  private func offerLog(to peer: LinkPeer) {
    if isOfThisCluster(peer) { log?.reach(peer.id) }
  }

  /// Whether it has a number, and has named this node's cluster.
  private func isOfThisCluster(_ peer: LinkPeer) -> Bool {
    peer.clusterID == core.identity.cluster && peer.id.rawValue != 0
  }

  /// Sends the number of this node's cluster, and what else a peer has to know of this node.
  func greet(_ peer: LinkPeer) {
    guard core.identity.cluster != 0, !peer.isForeign else { return }
    nameCluster(to: peer)
    tellSpace(to: peer)
    sessions.entities.handovers.send(to: peer, now: loop.machine.now())
    sessions.announcer.announce(to: peer)
  }

  func nameCluster(to peer: LinkPeer) {
    unsafe withUnsafeBytes(of: core.identity.cluster.littleEndian) { bytes in
      _ = unsafe links.send(to: peer, stream: NodeStream.log, kind: NodeKind.cluster, bytes)
    }
  }

  package func linkDown(_ peer: LinkPeer, reason: LinkEnd) {
    strangers[UInt64(peer.context)] = nil
    if reason == .stalled { linkMonitor.linkStalled(to: peer.name, in: core.state) }
    guard peer.id.rawValue != 0 else { return }
    if reason == .peer(LinkCode.stopped) { foundDead.insert(peer.id) }
    noteSpace(of: peer.id, isLow: false)
    sessions.linkDown(to: peer.id)
    if metPeers[peer.id] === peer { metPeers[peer.id] = nil }
    // Its own word, which it sends after it has stopped serving.
    if reason == .peer(LinkCode.stopped), !isStopped, isOfThisCluster(peer) {
      sessions.isGone(peer.id, peer.incarnation)
    }
    switch reason {
    case .local, .stopped: break
    default: handle(.linkDown(peer.id, peer.incarnation))
    }
  }

  package func heard(_ peer: LinkPeer, at: UInt64) {
    // To the failure detector, links that carry no data are a partition.
    guard peer.id.rawValue != 0, !peer.isImpaired else { return }
    if foundDead.remove(peer.id) != nil {
      toProgram { [id = peer.id] in $0.farewell.noteAlive(id) }
    }
    handle(.heard(peer.id, peer.incarnation))
  }

  package func refused(_ address: SocketAddress?, _ reason: LinkRefusal, why: String?) {
    let told = LinkRefusal.Told(reason: reason, why: why)
    let place = address.map { "\($0)" } ?? "an unknown address"
    lastRefusal = (place, told)
    report(.refused(address: place, told))
  }

  package func writable(_ peer: LinkPeer, stream: UInt16) {
    if stream == NodeStream.entries || stream == NodeStream.sessions { sessions.writable(peer.id) }
  }

  package func received(
    _ peer: LinkPeer, stream: UInt16, kind: UInt8, message: UnsafeRawBufferPointer
  ) {
    switch kind {
    case NodeKind.envelope:
      guard let envelope = try? ClusterEnvelope(bytes: unsafe Array(message)) else { return }
      // It would only be declared dead again. It goes on asking.
      if peer.isImpaired, case .joinRequest = envelope.message { return }
      let source: MessageSource =
        peer.id.rawValue != 0 ? .node(peer.id) : .stranger(link: UInt64(peer.context))
      // A leader may get a member's wish to leave before its next tick.
      core.needsTwoVoters = sessions.store.hasReplicated
      handle(.received(from: source, envelope))
      if case .beat = envelope.message { tickIfDueSoon() }
    case NodeKind.cluster:
      guard message.count == 8 else { return }
      let cluster: UInt64 = unsafe UInt64(littleEndian: message.loadUnaligned(as: UInt64.self))
      links.setCluster(cluster, of: peer)
      offerLog(to: peer)
    case NodeKind.log:
      // A node of a cluster that was founded again under the same name doesn't belong to this one.
      guard isOfThisCluster(peer) else { return }
      unsafe log?.receive(from: peer.id, message: message)
    case NodeKind.space:
      guard isOfThisCluster(peer) else { return }
      noteSpace(of: peer.id, isLow: unsafe message.first == 1)
    case NodeKind.version: versions.received(unsafe Array(message), from: peer.name)
    case NodeKind.epoch, NodeKind.clock, NodeKind.wake, NodeKind.usage, NodeKind.hold:
      unsafe sessions.received(message, kind: kind, from: peer)
    default: break
    }
  }

  package func called(
    _ peer: LinkPeer, _ call: IncomingCall, message: UnsafeRawBufferPointer
  ) {
    if call.stream == NodeStream.sessions {
      return unsafe sessions.called(peer, call, message)
    }
    if call.stream == NodeStream.entries {
      return unsafe sessions.called(call, entry: message)
    }
    if call.stream == NodeStream.entities { return unsafe sessions.entities.called(call, message) }
    _ = unsafe links.fail(call, code: 1, UnsafeRawBufferPointer(start: nil, count: 0))
  }

  /// See `FormerEntityCalls`.
  package func calledItself(_ call: IncomingCall, message: UnsafeRawBufferPointer) {
    unsafe sessions.entities.called(call, message)
  }

  /// Forgets the peers that have left or were forgotten: their messages are reported, and later
  /// ones are refused.
  func forgetPeersThatAreGone() {
    for peer in links.knownPeers where !peer.isUp {
      guard let member: Member = core.state[peer.id], member.incarnation >= peer.incarnation,
        member.status == .left || member.name != peer.name
      else { continue }
      links.forget(peer)
    }
  }
}

extension ClusterNode: ReplicatedLogClient, SessionLogClient {
  package var sessionLimits: SessionLimits { sessions.limits }

  package func apply(index: UInt64, term: Term, entry: UnsafeRawBufferPointer) {
    if isStopped { return }
    switch LogEntryOwner(kind: unsafe entry.first) {
    case .cluster:
      handle(.applied(index: index, entry: unsafe Array(entry)))
      if !isStopped { sessions.clusterApplied(index: index) }
    case .sessions:
      // The other nodes apply the entry. Without it, this node would have other sessions than they,
      // and pass them to clients, and to the others with its next snapshot.
      if unsafe !sessions.apply(index: index, entry) { fallthrough }
    case .unknown: handle(.logEnded(reason: LogEntryOwner.unreadable(index: index)))
    }
  }

  package func restore(index: UInt64, snapshot: UnsafeRawBufferPointer) {
    var builder = SnapshotBuilder(limits: sessionLimits)
    unsafe builder.take(snapshot)
    restore(index: index, state: builder.finish())
  }

  package func restore(index: UInt64, state: SnapshotBuilder.State?) {
    guard let state else {
      return handle(.logEnded(reason: "the snapshot is damaged, or of a later version"))
    }
    sessions.restore(state)
    handle(.restored(index: index, snapshot: state.cluster))
    if !isStopped { sessions.restored(index: index) }
  }

  package func makeSnapshot(index: UInt64) -> [UInt8]? {
    sessions.beginSnapshot(index: index)
    return nil
  }

  package func leaderChanged(leader: NodeID?, term: Term, isSelf: Bool) {
    handle(.leaderChanged(leader: leader, term: term, isSelf: isSelf))
  }

  package func proposed(token: UInt64, _ outcome: LogOutcome) {
    if token & SessionToken.isOurs != 0 { return sessions.proposed(token: token, outcome) }
    handle(.proposed(token: token, outcome))
  }

  package func send(to id: NodeID, message: UnsafeRawBufferPointer) {
    if case .send(let earlier) = unsafe pacer.offer(message, to: id, now: loop.machine.now()) {
      send(earlier)
      return unsafe sendAtOnce(to: id, message: message)
    }
    guard pacerTimer == nil else { return }
    pacerTimer = loop.timers.start(afterMilliseconds: StandbyPacer.delayMs) { [self] in
      pacerTimer = nil
      send(pacer.release())
    }
  }

  private func send(_ released: [StandbyPacer.Released]) {
    for (id, message) in released {
      unsafe message.withUnsafeBytes { unsafe sendAtOnce(to: id, message: $0) }
    }
  }

  private func sendAtOnce(to id: NodeID, message: UnsafeRawBufferPointer) {
    // The log sends a message again for which there is no link or no room.
    _ = unsafe links.send(to: id, stream: NodeStream.log, kind: NodeKind.log, message)
  }

  package func membersChanged(_ members: [LogMember]) {
    send(pacer.setMembers(members))
    space.voters = members.filter { $0.role == .voter }.map(\.id)
    sessions.owner.voters = space.voters.count
    handle(.logMembers(members))
  }

  package func ended(reason: String) { handle(.logEnded(reason: reason)) }
}
