package import AloftEngine
package import AloftMembership
import AloftQueue

/// Gives a table without sockets the links of a table on another loop: see `LinkSplitter`.
///
/// The table behaves as any other towards its client. Its sends and calls have their results at
/// once, because it holds the credit of its streams itself. Used on that table's loop.
@safe
package final class LinkProxy: @unchecked Sendable {
  // @unchecked: the splitter only passes this object back to its loop.
  /// Nil once the table has stopped.
  private var table: LinkTable?
  private var splitter: LinkSplitter?
  private let toSplitter: JobBatcher
  private var accountsTimer: TimerID?

  package init(_ table: LinkTable, by toSplitter: JobBatcher) {
    (self.table, self.toSplitter) = (table, toSplitter)
    table.proxy = self
  }

  func attach(_ splitter: LinkSplitter) { if table != nil { self.splitter = splitter } }

  /// Sets the node's own identity, by which its calls to itself are recognized.
  package func setIdentity(id: NodeID, incarnation: Incarnation) {
    table?.id = id
    table?.incarnation = incarnation
  }

  /// Passes on what the table has gathered, ahead of the loop's later jobs for the splitter's loop.
  package func flush() { table?.flushDirty() }

  /// Stops the table. Its client gets `linkDown` for each link, and nothing after that.
  package func stop() {
    guard let table: LinkTable = table.take() else { return }
    splitter = nil
    if let timer: TimerID = accountsTimer.take() { table.loop.timers.cancel(timer) }
    table.stop()
    for peer in table.linkedPeers { table.linkEnded(peer, .stopped) }
  }

  // MARK: From the splitter

  func linkBegan(_ start: LinkStart) {
    guard let table else { return }
    let peer: LinkPeer = table.peer(for: start)
    precondition(unsafe peer.state.pointee.number == start.peer, "the tables number peers alike")
    unsafe peer.state.pointee.isForeign = start.isForeign
    table.beginStreams(of: peer, start)
    unsafe peer.state.pointee.assemblyRoom -= start.assemblyShare
    unsafe table.client.linkUp(peer)
    if peer.isUp { unsafe table.resume(peer.state) }
  }

  func linkEnded(_ link: LinkName, _ reason: LinkEnd) {
    if let table, let peer: LinkPeer = peer(on: link) { table.linkEnded(peer, reason) }
  }

  func identified(_ link: LinkName, as id: NodeID, _ incarnation: Incarnation, isForeign: Bool) {
    guard let table, let peer: LinkPeer = table.peers[Int(link.peer)] else { return }
    unsafe peer.state.pointee.isForeign = isForeign
    table.identify(peer, id: id, incarnation: incarnation)
    if peer.isUp { unsafe table.client.identified(peer) }
  }

  func forget(_ name: String) {
    if let table, let peer: LinkPeer = table.peer(named: name) { table.forget(peer) }
  }

  func received(_ blocks: [MessageBlock], on link: LinkName) {
    for block in blocks {
      guard let table, let peer: LinkPeer = peer(on: link) else { return }
      let bytes = unsafe UnsafeRawBufferPointer(
        start: block.header.pointee.bytes, count: Int(block.header.pointee.count))
      var parser = RecordParser(lengthMax: table.lengthMax)
      guard let fault: WireFault = unsafe table.records(&parser, peer, table.client, bytes) else {
        continue
      }
      toSplitter.execute { [splitter] in splitter?.end(link, fault) }
      linkEnded(link, .fault(fault))
    }
    reviewAccountsLater()
  }

  func written(_ count: Int, on link: LinkName) {
    guard let table, let state = unsafe link.state(in: table) else { return }
    unsafe state.pointee.proxyBytes -= count
    guard unsafe state.pointee.isBlocked,
      unsafe state.pointee.proxyBytes < LinkSplitter.unwrittenMax
    else { return }
    unsafe state.pointee.isBlocked = false
    unsafe table.makeDirty(state)
  }

  private func peer(on link: LinkName) -> LinkPeer? {
    table.flatMap { unsafe link.state(in: $0)?.pointee.peer?.takeUnretainedValue() }
  }

  // MARK: To the splitter

  /// Takes a block of the table's output, which may end within a record.
  func transmit(_ block: MessageBlock, _ state: UnsafeMutablePointer<PeerState>) {
    unsafe state.pointee.outbox.append(block)
    unsafe state.pointee.proxyBytes += Int(block.header.pointee.count)
    guard unsafe state.pointee.proxyBytes >= LinkSplitter.unwrittenMax else { return }
    unsafe state.pointee.isBlocked = true
    unsafe state.pointee.stagingMax = 0
  }

  /// Passes the blocks on. The last one must end with a record.
  func handOver(_ state: UnsafeMutablePointer<PeerState>, atOnce: Bool) {
    guard unsafe !state.pointee.outbox.isEmpty else { return }
    let (link, blocks) = unsafe (LinkName(state), exchange(&state.pointee.outbox, with: []))
    toSplitter.add(RecordBlocks(blocks) { [splitter] in splitter?.write(&$0, to: link) })
    if atOnce { toSplitter.flush() }
    reviewAccountsLater()
  }

  /// The admission of the program's traffic with a peer has changed.
  func admissionChanged(of peer: LinkPeer) {
    let (name, life): (String, UInt64) = (peer.name, peer.life)
    let (admission, refuses) = unsafe (
      peer.state.pointee.admission, peer.state.pointee.refusesInput
    )
    toSplitter.execute { [splitter] in
      splitter?.setAdmission(admission, refusesInput: refuses, of: name, life: life)
    }
  }

  /// The table has no heartbeats that would do this, and an idle program's loop isn't woken.
  private func reviewAccountsLater() {
    guard accountsTimer == nil, let table else { return }
    accountsTimer = table.startTimer(after: UInt64(table.options.heartbeatInterval)) { [self] in
      accountsTimer = nil
      table.updateAccounts()
      if !table.openCalls.isEmpty { reviewAccountsLater() }
    }
  }
}
