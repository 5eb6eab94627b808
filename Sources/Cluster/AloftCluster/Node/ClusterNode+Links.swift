package import AloftEngine
package import AloftLinks
package import AloftLog
package import AloftMembership
package import AloftSession

/// Streams between nodes. Messages on one stream stay in order.
package enum NodeStream {
  static let control: UInt16 = 0
  static let log: UInt16 = 1
  static let names: UInt16 = 2
  static let messages: UInt16 = 3
  package static let calls: UInt16 = 4
  /// The sessions' entries for the leader, and requests to owners.
  static let entries: UInt16 = 5
  static let sessions: UInt16 = 6
  /// Farewells, and the links' receipts.
  static let farewells: UInt16 = 7
  /// Acknowledged: the last change of slots that the sender knows.
  static let epochs: UInt16 = LinkStream.acknowledged | 1
  /// Acknowledged: reports of acknowledged messages that have found no handler.
  static let drops: UInt16 = LinkStream.acknowledged | 7
  /// The application's channels, 256 of each kind.
  static let channels: UInt16 = 0x100
}

/// The kinds of messages on these streams.
enum NodeKind {
  static let envelope: UInt8 = 1
  /// On the log's stream: the number of the sender's cluster.
  static let cluster: UInt8 = 2
  static let log: UInt8 = 3
  static let names: UInt8 = 4
  static let entry: UInt8 = 5
  static let write: UInt8 = 6
  static let query: UInt8 = 7
  /// A write that may have been done before, preceded by eight bytes: the last applied entry at the
  /// node where it was first requested, at that time.
  static let repeatedWrite: UInt8 = 8
  static let epoch: UInt8 = 9
  static let channel: UInt8 = 10
  /// On the sessions' stream: the time by the cluster's clock.
  static let clock: UInt8 = 20
  /// On the sessions' stream: sessions that have news, what the sender holds in a store, and
  /// a request for counts and lists.
  static let wake: UInt8 = 21
  static let usage: UInt8 = 22
  static let census: UInt8 = 23
  /// On the sessions' stream: a write that gives a loan back, and the IDs of copies to be dropped.
  static let holderWrite: UInt8 = 24
  static let recall: UInt8 = 25
  /// From format 8 on: a write's `RequestAge` in four bytes, its kind, and its message.
  static let agedWrite: UInt8 = 26
  /// From format 9 on: the share of a prefix token in 16 bytes, and then the same as `agedWrite`.
  static let sharedWrite: UInt8 = 27
  /// A `MemberVersion`, at the start of each link.
  static let version: UInt8 = 39
  // The kind 31 is retired, and must not be used again.
  /// One byte: whether the sender is low on disk space.
  static let space: UInt8 = 40
  /// One byte: the channel of a message that the sender has dropped.
  static let dropped: UInt8 = 41
  /// On the epochs' stream: see ``EntityHandovers``.
  static let hold: UInt8 = 50
  /// A ``MailboxCall``, and on the names' stream a ``MailboxNotice``.
  static let mailboxCall: UInt8 = 51
  static let mailboxNotice: UInt8 = 52
}

extension ClusterNode: LinkClient {
  package func linkUp(_ peer: LinkPeer) {
    strangersMet += 1
    strangers[strangersMet] = peer
    peer.context = UInt(strangersMet)
    links.forgetPeers { core.state.member(named: $0) != nil }
    departingPeers.noteIdentity(of: peer)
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
    departingPeers.noteIdentity(of: peer)
    if gateways[peer.id]?.peer === peer { updateNames(of: peer) } else { met(peer) }
    links.offerWithheld()
  }

  /// Hides a peer's names while its link is of an incarnation that is over, as far as the log says.
  func updateNames(of peer: LinkPeer) {
    let isOver: Bool? = core.state[peer.id].map { member in
      member.isAlive
        ? peer.incarnation < member.incarnation : peer.incarnation <= member.incarnation
    }
    names.setHidden(isOver == true, peer.id)
  }

  /// A link to a node with a number is up.
  private func met(_ peer: LinkPeer) {
    if core.identity.id.rawValue != 0 { greet(peer) }
    openGateway(to: peer)
    updateNames(of: peer)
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

  /// Sends the number of this node's cluster, and the names that are registered here.
  func greet(_ peer: LinkPeer) {
    guard core.identity.cluster != 0, !peer.isForeign else { return }
    nameCluster(to: peer)
    tellSpace(to: peer)
    names.greet(peer)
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
    names.forget(peer)
    mailboxCalls[ObjectIdentifier(peer)] = nil
    remoteMonitors[ObjectIdentifier(peer)] = nil
    if reason == .stalled { linkMonitor.linkStalled(to: peer.name, in: core.state) }
    guard peer.id.rawValue != 0 else { return }
    // A caller is told that its link has ended, so an answer that is lost with it isn't counted.
    let lost: LinkAccount.Tally = LinkAccount(of: peer, in: links).writeOff()
    loop.shutdown.noteCutOff(\.nodeMessages, Int(lost.messages))
    farewell.linkDown(peer, reason: reason)
    departingPeers.linkDown(peer)
    noteSpace(of: peer.id, isLow: false)
    sessions.linkDown(to: peer.id)
    channelTaker?.linkDown(to: peer.id)
    if let gateway = gateways[peer.id], gateway.peer === peer {
      gateways[peer.id] = nil
      close(gateway)
    }
    // Unless another peer has the number by now.
    if gateways[peer.id] == nil { names.removeAll(of: peer.id) }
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
    farewell.noteAlive(peer.id)
    handle(.heard(peer.id, peer.incarnation))
  }

  package func refused(_ address: SocketAddress?, _ reason: LinkRefusal, why: String?) {
    let told = LinkRefusal.Told(reason: reason, why: why)
    let place = address.map { "\($0)" } ?? "an unknown address"
    lastRefusal = (place, told)
    onEvent?(.refused(address: place, told))
  }

  package func writable(_ peer: LinkPeer, stream: UInt16) {
    switch stream {
    case NodeStream.names:
      remoteMonitors[ObjectIdentifier(peer)]?.sendRequests()
      names.goOn(peer)
    case NodeStream.messages:
      gateways[peer.id]?.goOn()
    case NodeStream.entries, NodeStream.sessions: sessions.writable(peer.id)
    default:
      guard let channel = Self.channel(stream) else { return }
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
    case NodeKind.mailboxNotice: unsafe received(notice: message, from: peer)
    case NodeKind.names: unsafe names.received(peer, message)
    case NodeKind.epoch, NodeKind.clock, NodeKind.wake, NodeKind.usage, NodeKind.hold:
      unsafe sessions.received(message, kind: kind, from: peer)
    case NodeKind.channel:
      guard peer.id.rawValue != 0, let channel = Self.channel(stream) else { return }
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

  package func called(
    _ peer: LinkPeer, _ call: IncomingCall, message: UnsafeRawBufferPointer
  ) {
    if call.stream == NodeStream.sessions {
      return unsafe sessions.called(peer, call, message)
    }
    if call.stream == NodeStream.entries {
      return unsafe sessions.called(call, entry: message)
    }
    if call.stream == NodeStream.farewells { return departingPeers.called(peer, call) }
    if EntityCalls.has(call.kind) { return unsafe sessions.entities.called(call, message) }
    if call.stream == NodeStream.messages { return unsafe calledMailbox(peer, call, message) }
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
    guard let channel = Self.channel(stream) else { return }
    loop.shutdown.noteCutOff(\.nodeMessages, messages)
    channelTaker?.undelivered(to: peer.id, channel: channel, messages: messages)
  }

  package func cancelled(_ peer: LinkPeer, _ call: IncomingCall) {
    if call.stream == NodeStream.messages { mailboxCalls[ObjectIdentifier(peer)]?.cancelled(call) }
    guard call.stream == NodeStream.calls, !EntityCalls.has(call.kind) else { return }
    onCancelled?(NodeCall(call: call, from: peer.id))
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
    let result = unsafe links.send(to: id, stream: NodeStream.log, kind: NodeKind.log, message)
    if result != .accepted { unsafe counts.pointee.logMessagesDropped += 1 }
  }

  package func membersChanged(_ members: [LogMember]) {
    send(pacer.setMembers(members))
    space.voters = members.filter { $0.role == .voter }.map(\.id)
    sessions.owner.voters = space.voters.count
    handle(.logMembers(members))
  }

  package func ended(reason: String) { handle(.logEnded(reason: reason)) }
}
