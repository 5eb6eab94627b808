import AloftEngine
import AloftLinks
import AloftLog
import AloftMembership
import AloftSession
import AloftSystem

/// Carries out the core's actions.
extension ClusterNode {
  func perform(_ action: ClusterAction) {
    if writes.holds(action) { return }
    switch action {
    case .keep(let identity): keep(identity)
    case .keepContacts(let contacts): store?.write(contacts)
    case .keepForms(let forms): save(store?.note(forms: forms))
    case .startLog(let identity, let isFounder): startLog(identity, isFounder: isFounder)
    case .propose(let entry, let token):
      guard let log else { return handle(.proposed(token: token, .busy)) }
      unsafe entry.withUnsafeBytes { unsafe log.propose(essential: $0, token: token) }
    case .changeLog(let change, let token):
      guard let log else { return handle(.proposed(token: token, .busy)) }
      log.change(change, token: token)
    case .transferLeadership(let id): log?.transferLeadership(to: id)
    case .send(let id, let envelope):
      unsafe send(envelope) { unsafe links.send(to: id, stream: $0, kind: $1, $2) }
      hurry(envelope, to: id)
    case .sendTo(let address, let envelope): send(envelope, toAddress: address)
    case .reply(let number, let envelope):
      guard let peer = strangers[number] else { return }
      unsafe send(envelope) { unsafe links.send(to: peer, stream: $0, kind: $1, $2) }
    case .connect(let id, _, let address): connect(id, address)
    case .disconnect(let id, let incarnation): disconnect(id, incarnation)
    case .probe(let id, let incarnation, let address): probe(id, incarnation, address)
    case .wantHeartbeats(let interval):
      links.wantHeartbeats(everyMilliseconds: UInt16(clamping: interval / 1_000_000))
    case .joined(let identity): joined(identity)
    case .memberUp(let id, let incarnation):
      if news.up(id, incarnation) { report(.up(id, incarnation)) }
    case .memberSuspected(let id, let incarnation):
      if news.isKnown(id, incarnation) { report(.suspected(id, incarnation)) }
    case .memberCleared(let id, let incarnation):
      if news.isKnown(id, incarnation) { report(.cleared(id, incarnation)) }
    case .memberDead(let id, let incarnation):
      foundDead.insert(id)
      toProgram { $0.farewell.noteDead(id, incarnation) }
      if news.isKnown(id, incarnation) { report(.dead(id, incarnation)) }
    case .memberDown(let id, let incarnation):
      if !mayDial(id), let address = dialled.removeValue(forKey: id) { dialNoMore(address) }
      lost(id, incarnation)
      if news.over(id, incarnation) { report(.down(id, incarnation)) }
    case .memberLeft(let id, let incarnation):
      if let peer: LinkPeer = links.peer(id), peer.incarnation == incarnation {
        LinkAccount(of: peer, in: links).restrict(to: .closed)
      }
      toProgram { $0.departingPeers.noteLeft(id, incarnation) }
      lost(id, incarnation)
      if news.over(id, incarnation) { report(.left(id, incarnation)) }
    case .slotsChanged(let epoch):
      links.setEpoch(epoch)
      report(.slotsChanged(epoch))
    case .accepting(let isAccepting):
      if isAccepting, isJoinWithheld { reportJoin(core.identity) }
      report(.accepting(isAccepting))
    case .answered(let token, let outcome): requests.removeValue(forKey: token)?(outcome)
    case .stopped(.left): departure.flush(.leave) { [self] in end(.left) }
    case .stopped(let reason): end(reason)
    }
  }

  // MARK: The disk and the log

  private func keep(_ identity: NodeIdentity) {
    // The others expect heartbeats of this incarnation now, however slow the disk is.
    save(store?.note(identity))
    links.setCluster(identity.cluster)
    // Messages that it sent with its previous identity must not arrive now.
    owed = [:]
    if identity.incarnation != links.incarnation { departure.reopenEntities() }
    // From now on the log may send messages, and the others have to know the sender.
    links.setIdentity(id: identity.id, incarnation: identity.incarnation)
    for peer in links.linkedPeers { greet(peer) }
    toProgram { $0.keep(identity) }
  }

  private func startLog(_ identity: NodeIdentity, isFounder: Bool) {
    links.setCluster(identity.cluster)
    // What they have sent before was dropped: this makes them send it again at once.
    for peer in links.linkedPeers where !peer.isForeign { nameCluster(to: peer) }
    var logOptions = RaftLogOptions(
      node: identity.id, directory: NodeStore.logDirectory(in: options.data))
    logOptions.bootstraps = isFounder
    // A node that was killed before its cluster's first entry may have no log yet.
    logOptions.returns = isReturning && identity.incarnation.rawValue != 0
    logOptions.timing = options.timing.raft
    logOptions.reserveBytes = options.diskReserve
    logOptions.entryBytesMax = UInt32(sessions.limits.logEntryBytesMax)
    if let entries = options.snapshotEntries { logOptions.snapshotEntries = entries }
    openLog(logOptions)
  }

  private func openLog(_ logOptions: RaftLogOptions) {
    do throws(RaftLogError) {
      log = try options.simulation?.openLog(logOptions, on: loop, client: self)
      if log == nil { log = try MemberLog(logOptions, on: loop, client: self) }
      watchSpace()
    } catch {
      handle(.logEnded(reason: error.message))
    }
  }

  private func joined(_ identity: NodeIdentity) {
    toProgram { $0.names.begin() }
    store?.write(name: options.name)
    // Seeds that aren't members may have gone for good.
    let seeds = asked
    asked = []
    for seed in seeds { dialNoMore(seed) }
    if core.isLeader { sessions.announcer.proposeSecret() }
    if core.isFormatServed { reportJoin(identity) } else { isJoinWithheld = true }
  }

  /// Whether the node is a member, as far as its program is concerned.
  package var hasJoined: Bool { core.isMember && core.isFormatServed && !isJoinWithheld }

  private func reportJoin(_ identity: NodeIdentity) {
    isJoinWithheld = false
    report(.joined(identity))
    for member in news.joined(core.state.living) {
      report(.up(member.id, member.incarnation))
    }
  }

  // MARK: Links

  private func send(
    _ envelope: ClusterEnvelope, _ body: (UInt16, UInt8, UnsafeRawBufferPointer) -> LinkSendResult
  ) {
    if case .joinRequest = envelope.message, !core.isMember, hasImpairedLink { return }
    // A message that can't be sent is dropped: the core sends it again.
    _ = unsafe envelope.bytes.withUnsafeBytes {
      unsafe body(NodeStream.control, NodeKind.envelope, $0)
    }
  }

  /// Whether a member runs, and the links to it carry no data. A new leader may know nothing of
  /// that, and would give this node slots again.
  private var hasImpairedLink: Bool {
    // Longer than from one attempt at a link to the next.
    let latelyNs: UInt64 = 3 * UInt64(links.options.handshakeTimeout) * 1_000_000
    return links.knownPeers.contains {
      $0.isImpaired && loop.turnTime < $0.heardAt + latelyNs && core.state[$0.id]?.isAlive == true
    }
  }

  /// What renews a lease must not wait behind the load. It may arrive twice and in any order,
  /// because a lease runs from a stamp in the message.
  private func hurry(_ envelope: ClusterEnvelope, to id: NodeID) {
    switch envelope.message {
    case .beat, .beatAnswer:
      guard let peer: LinkPeer = links.peer(id), peer.isBacklogged else { return }
      unsafe envelope.bytes.withUnsafeBytes {
        unsafe links.overtake(to: peer, stream: NodeStream.control, kind: NodeKind.envelope, $0)
      }
    default: break
    }
  }

  private func send(_ envelope: ClusterEnvelope, toAddress text: String) {
    guard let address = SocketAddress(text: text) else { return }
    if let peer = links.linkedPeer(at: address) {
      owed[address] = nil
      return unsafe send(envelope) { unsafe links.send(to: peer, stream: $0, kind: $1, $2) }
    }
    owed[address] = envelope
    guard address != self.address else { return }
    asked.insert(address)
    links.connect(to: address)
  }

  private func connect(_ id: NodeID, _ text: String) {
    let former = dialled.removeValue(forKey: id)
    if let address = SocketAddress(text: text), address != self.address, mayDial(id) {
      dialled[id] = address
      links.connect(to: address)
    }
    // It has another address now.
    if let former { dialNoMore(former) }
  }

  /// Stops dialling the address. Links that are up stay up.
  func dialNoMore(_ address: SocketAddress) {
    if asked.contains(address) || searched.contains(address) { return }
    if dialled.values.contains(address) { return }
    owed[address] = nil
    links.disconnect(from: address)
  }

  private func disconnect(_ id: NodeID, _ incarnation: Incarnation) {
    lost(id, incarnation)
    if let address = dialled.removeValue(forKey: id) { dialNoMore(address) }
    guard let peer = links.peer(id), peer.incarnation == incarnation else { return }
    if !links.isDeparting(peer) { links.close(peer) }
  }

  /// That incarnation is over, or no longer of interest: nothing waits for it.
  private func lost(_ id: NodeID, _ incarnation: Incarnation) {
    toProgram { $0.lost(id, incarnation) }
    if links.giveUp(id, incarnation, hasLeft: core.state[id]?.status == .left) {
      metPeers[id] = nil
    }
  }

  // MARK: Probes

  private func probe(_ id: NodeID, _ incarnation: Incarnation, _ text: String) {
    guard let address = SocketAddress(text: text) else {
      return handle(.probed(id, incarnation, .unknown))
    }
    let probe = Probe(loop, address) { [self] probe, result in
      guard let place: Int = probes.firstIndex(where: { $0 === probe }) else { return }
      probes.remove(at: place)
      handle(.probed(id, incarnation, result))
      guard result == .refused, !isStopped else { return }
      // Reason enough for an election. But firewalls and proxies refuse, too: the process may
      // still serve its slots, so its lease is waited for.
      log?.isGone(id)
    }
    probes.append(probe)
    probe.begin()
  }
}
