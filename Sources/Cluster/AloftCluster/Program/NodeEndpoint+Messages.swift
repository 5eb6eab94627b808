import AloftEngine
package import AloftLinks
package import AloftMembership
import AloftQueue

extension NodeEndpoint {
  func openGateway(to peer: LinkPeer) {
    if let former = gateways.removeValue(forKey: peer.id) { close(former) }
    // Names of the node's previous process are entered with the previous prefix.
    if prefixes.life(of: peer.id) != peer.life { names.removeAll(of: peer.id) }
    guard let prefix = prefixes.claim(for: peer.id, life: peer.life) else { return }
    let gateway = NodeGateway(self, peer, prefix: prefix)
    var mailboxOptions = MailboxLimits(capacity: queueMax)
    mailboxOptions.turnMax = 1_024
    guard let mailbox = try? loop.mailboxes.open(mailboxOptions, handler: gateway) else { return }
    gateway.mailbox = mailbox
    gateways[peer.id] = gateway
    RemoteGateways.set(gateway, mailbox, for: prefix, messageMax: peer.messageMax, on: loop)
  }

  func close(_ gateway: NodeGateway) {
    let lost: Int = gateway.close()
    unsafe counts.pointee.messagesDropped += UInt64(lost)
    loop.shutdown.noteCutOff(\.nodeMessages, lost)
  }

  /// See `NodeGateway.drain`.
  func drainGateway(to peer: LinkPeer) -> Bool {
    guard let gateway: NodeGateway = gateways[peer.id], gateway.peer === peer else { return true }
    return gateway.drain(delayingMonitors: !awaitsWorkers)
  }

  func calls(of peer: LinkPeer) -> MailboxCalls {
    let calls = mailboxCalls[ObjectIdentifier(peer)] ?? MailboxCalls(peer, links)
    mailboxCalls[ObjectIdentifier(peer)] = calls
    return calls
  }

  func monitors(of peer: LinkPeer) -> RemoteMonitors {
    let monitors = remoteMonitors[ObjectIdentifier(peer)] ?? RemoteMonitors(peer, links)
    remoteMonitors[ObjectIdentifier(peer)] = monitors
    return monitors
  }

  func received(notice bytes: UnsafeRawBufferPointer, from peer: LinkPeer) {
    var reader = unsafe ByteReader(bytes)
    guard let (notice, id) = MailboxNotice.read(&reader), let prefix: UInt8 = prefixes[peer.id],
      prefixes.life(of: peer.id) == peer.life
    else { return }
    switch notice {
    case .pause, .resume:
      gateways[peer.id]?.setPaused(MailboxID(id, node: prefix), notice == .pause)
    case .monitor: monitors(of: peer).serve(id, prefix: prefix)
    }
  }

  /// Ticks for as long as a mailbox's pause or call needs that.
  func startTicks() {
    guard tickTimer == nil, !isStopped else { return }
    tickTimer = loop.timers.start(afterMilliseconds: Self.tickMs) { [self] in
      tickTimer = nil
      for calls in mailboxCalls.values { calls.tick() }
      for waiting in deferredPosts.values { waiting.tick() }
      for gateway in gateways.values { gateway.tick() }
      let needsTicks: Bool =
        !deferredPosts.isEmpty || mailboxCalls.values.contains(where: \.needsEveryTick)
        || gateways.values.contains(where: \.needsEveryTick)
      if needsTicks { startTicks() }
    }
  }

  private static var tickMs: UInt64 { 10 }

  /// Tells `told` of each name that this node and another one both have. Nil ends that.
  package func reportNameConflicts(to told: (([UInt8], NodeID) -> Void)?) {
    names.reportConflicts(to: told)
  }

  // MARK: Calls

  /// Calls a node; see `LinkTable.call`.
  package func call(
    _ id: NodeID, kind: UInt8, _ bytes: UnsafeRawBufferPointer, milliseconds: UInt32,
    _ answer: @escaping (CallOutcome) -> Void
  ) -> CallStart {
    unsafe links.call(
      to: id, stream: NodeStream.calls, kind: kind, bytes, timeout: milliseconds, answer)
  }

  @discardableResult
  package func cancel(_ call: CallID) -> Bool { links.cancel(call) }

  @discardableResult
  package func answer(_ call: NodeCall, _ bytes: UnsafeRawBufferPointer) -> LinkSendResult {
    unsafe links.reply(to: call.call, kind: 0, bytes)
  }

  @discardableResult
  package func refuse(
    _ call: NodeCall, code: UInt8, _ bytes: UnsafeRawBufferPointer
  ) -> LinkSendResult {
    unsafe links.fail(call.call, code: code, bytes)
  }
}

/// A call from another node, to be answered once.
package struct NodeCall: Hashable, Sendable {
  let call: IncomingCall
  package let from: NodeID
  package var kind: UInt8 { call.kind }
  package var timeoutMilliseconds: UInt32 { call.timeout }

  init(call: IncomingCall, from: NodeID) {
    self.call = call
    self.from = from
  }

  /// Identifies the call, and is enough to answer it: the same when it arrives and when it is
  /// cancelled.
  package var words: (UInt64, UInt64, UInt64) {
    (call.words.0, call.words.1, UInt64(call.stream) << 8 | UInt64(from.rawValue))
  }

  /// For answering. Any words are safe: an answer to an unknown call is ignored.
  package init(words: (UInt64, UInt64, UInt64)) {
    call = IncomingCall(
      peer: UInt32(words.1 >> 32), link: UInt32(truncatingIfNeeded: words.1), number: words.0,
      stream: UInt16(truncatingIfNeeded: words.2 >> 8), kind: 0, timeout: 0)
    from = NodeID(rawValue: UInt8(truncatingIfNeeded: words.2))
  }
}

extension IncomingCall {
  /// Identifies the call among those of all links.
  package var words: (UInt64, UInt64) { (number, UInt64(peer) << 32 | UInt64(link)) }
}
