import AloftEngine

/// Heartbeats, on a connection of their own, so that none waits behind a large message.
extension LinkTable {
  /// Called with the first link.
  func startHeartbeats() {
    if heartbeatTimer == nil { startHeartbeats(afterMs: options.heartbeatInterval) }
  }

  /// For a caller that wakes up once in each interval anyway. The table's own timer then waits a
  /// quarter longer for the next call.
  package func sendHeartbeatsNow() {
    guard let heartbeatTimer else { return }
    loop.timers.cancel(heartbeatTimer)
    startHeartbeats(afterMs: options.heartbeatInterval * 5 / 4)
    heartbeatsAreDue()
  }

  private func startHeartbeats(afterMs delay: UInt32) {
    heartbeatTimer = startTimer(after: UInt64(delay), period: options.heartbeatInterval) {
      self.heartbeatsAreDue()
    }
  }

  private func heartbeatsAreDue() {
    sendHeartbeats()
    updateAccounts()
  }

  /// Ends the peers' overdue calls, and keeps the number of messages without a receipt small.
  func updateAccounts() {
    reportCancelled(unsafe calls.pointee.open.removeOverdue(nowMs: loop.turnTime / 1_000_000))
    for case let peer? in peers { LinkAccount(of: peer, in: self).requestReceipt() }
  }

  /// Tells the peers, with the next heartbeat, that one of theirs in this time is enough; 0 asks
  /// for all.
  package func wantHeartbeats(everyMilliseconds gap: UInt16) {
    heartbeatGapMax = gap
    for case let peer? in peers {
      peer.silentHeartbeats = 0
      peer.heartbeats?.heartbeatSentAt = nil
      peer.heartbeats?.silentHeartbeats = 0
    }
  }

  private func sendHeartbeats() {
    endSilentLinks()
    // By the clock, not by counting: the timer of a busy loop is late each time.
    let nextAt: UInt64 = loop.turnTime + UInt64(options.heartbeatInterval) * 1_000_000
    for case let peer? in peers where peer.isUp {
      guard let connection = peer.heartbeats, connection.phase == .up else { continue }
      let gapMax: UInt64 = UInt64(connection.heartbeatGapMax) * 1_000_000
      if let sentAt = connection.heartbeatSentAt, nextAt <= sentAt + gapMax { continue }
      // The previous heartbeats haven't been sent yet: more would only pile up.
      guard loop.writer.queuedBytes(connection.id) == 0 else { continue }
      unsafe counts.pointee.heartbeatsSent += 1
      connection.heartbeatSentAt = loop.turnTime
      let header = RecordHeader(
        .heartbeat, kind: options.stallTimeout > 0 ? LinkProgress.Report.kind : 0,
        stream: heartbeatGapMax, word: peer.progress.own.word)
      unsafe write(header, UnsafeRawBufferPointer(start: nil, count: 0), to: connection)
    }
  }

  /// Sends a copy of a small message along with the heartbeats, if much data is ahead of it. The
  /// receiver gets it twice then, and out of order. Peers that report nothing get no copies.
  package func overtake(
    to peer: LinkPeer, stream: UInt16, kind: UInt8, _ bytes: UnsafeRawBufferPointer
  ) {
    assert(bytes.count <= 1 << 10, "heartbeats must fit into any packet")
    guard peer.isBacklogged, let connection = peer.heartbeats,
      loop.writer.queuedBytes(connection.id) < Self.gatheredMax
    else { return }
    let header = RecordHeader(.message, length: bytes.count, kind: kind, stream: stream)
    unsafe write(header, bytes, to: connection)
  }

  private func write(
    _ header: RecordHeader, _ body: UnsafeRawBufferPointer, to connection: LinkConnection
  ) {
    let count: Int = RecordHeader.bytes + body.count
    unsafe withUnsafeTemporaryAllocation(byteCount: count, alignment: 8) { memory in
      unsafe header.store(to: memory.baseAddress!)
      unsafe UnsafeMutableRawBufferPointer(rebasing: memory[RecordHeader.bytes...])
        .copyMemory(from: body)
      let bytes = UnsafeRawBufferPointer(memory)
      guard let session = connection.session else {
        _ = unsafe loop.writer.write(connection.id, bytes)
        return
      }
      _ = unsafe session.write(bytes) { _ = unsafe loop.writer.write(connection.id, $0) }
    }
  }

  /// Counted in this loop's own heartbeats, so that a delay of the loop doesn't count as silence of
  /// the peers.
  private func endSilentLinks() {
    guard options.silentHeartbeatsMax > 0 else { return }
    let skipped: UInt32 = UInt32(heartbeatGapMax) / options.heartbeatInterval
    for case let peer? in peers where peer.isUp {
      peer.silentHeartbeats += 1
      if let connection: LinkConnection = peer.heartbeats {
        // Data would vouch for it, and without heartbeats nothing watches the data.
        connection.silentHeartbeats += 1
        if connection.silentHeartbeats > 2 * options.silentHeartbeatsMax + skipped {
          end(connection, .silent)
        }
      }
      guard peer.silentHeartbeats > options.silentHeartbeatsMax + skipped,
        let carrier = unsafe peer.state.pointee.carrier?.takeUnretainedValue()
      else { continue }
      end(carrier, .silent)
    }
  }

  /// The side that dialled the link also dials its connection for heartbeats.
  func dialHeartbeats(_ peer: LinkPeer) {
    guard peer.isUp, peer.heartbeats == nil, let address = peer.address, !isStopped else { return }
    if !begin(to: address, channel: .heartbeat, dial: 0, peer: peer) {
      dialHeartbeatsLater(peer)
    }
  }

  func heartbeatsFailed(_ connection: LinkConnection) {
    guard let peer = connection.peer else { return }
    if peer.heartbeats === connection { peer.heartbeats = nil }
    if connection.role == .dialler { dialHeartbeatsLater(peer) }
  }

  private func dialHeartbeatsLater(_ peer: LinkPeer) {
    guard peer.isUp, !isStopped else { return }
    peer.heartbeatAttempts = min(peer.heartbeatAttempts + 1, 16)
    _ = startTimer(after: backoff(peer.heartbeatAttempts)) {
      if unsafe peer.state.pointee.isDialledHere { self.dialHeartbeats(peer) }
    }
  }

  /// The peer is alive.
  func heard(_ peer: LinkPeer) {
    let now = loop.turnTime
    unsafe peer.state.pointee.lastHeard = now
    peer.silentHeartbeats = 0
    unsafe client.heard(peer, at: now)
  }
}
