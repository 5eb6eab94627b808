/// The timeouts of connections: for connecting, handshakes, stalled writes and idleness.
///
/// A connection has one timer, for the earliest of them. Activity doesn't move that timer. When it
/// fires, `check` computes the deadline again from the times in the connection's state.
package struct ConnectionTimeouts {
  let loop: EventLoop

  /// The milliseconds until the next timeout, which are at most 0 if it is due, and its reason.
  private func next(_ state: ConnectionState.Pointer) -> (left: Int64, reason: CloseReason)? {
    guard let settings: ConnectionSettings = unsafe state.pointee.settings else { return nil }
    let sinceProgress = unsafe Int64(loop.tickBits &- state.pointee.progress)
    if unsafe state.pointee.phase == .connecting {
      guard settings.connectTimeout > 0 else { return nil }
      return (Int64(settings.connectTimeout) - sinceProgress, .connectTimeout)
    }
    if unsafe state.pointee.phase == .securing {
      // For an outgoing connection, one limit covers connecting and the handshake.
      let own = unsafe state.pointee.flags.contains(.unannounced) ? 0 : settings.connectTimeout
      let limit = unsafe own > 0 ? own : state.pointee.security?.handshakeTimeout ?? 10_000
      return (Int64(limit) - sinceProgress, .connectTimeout)
    }
    var next: (left: Int64, reason: CloseReason)?
    if settings.stallTimeout > 0, unsafe state.pointee.queued > 0 {
      next = (Int64(settings.stallTimeout) - sinceProgress, .writeStalled)
    }
    if settings.idleTimeout > 0, unsafe state.pointee.phase == .open {
      let left = unsafe Int64(settings.idleTimeout) - Int64(loop.tickBits &- state.pointee.activity)
      if left < next?.left ?? .max { next = (left, .idleTimeout) }
    }
    return next
  }

  /// Sets the connection's timer. Call this whenever a deadline may have become earlier.
  func update(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    unsafe state.pointee.flags.remove(.overdue)
    guard let left: Int64 = unsafe next(state)?.left else { return }
    unsafe loop.timers.setTimeout(slot, state, to: loop.tick &+ UInt64(max(left, 1)))
  }

  /// Closes the connection if a timeout has expired, and is still expired one tick later. The last
  /// activity may have come at the end of its tick, and a delayed thread may have unread events.
  func check(_ slot: UInt32) {
    guard let state = unsafe loop.connections.table.find(slot) else { return }
    unsafe state.pointee.timer = 0
    // A peer isn't idle while the runtime alone leaves its input unread, or while some of its input
    // waits for the end of the program's pause.
    let flags: ConnectionState.Flags = unsafe state.pointee.flags
    if unsafe state.pointee.queued == 0 && state.pointee.phase == .open,
      flags.contains(.pausedByUser)
        ? loop.driver.hasUnreadInput(slot) : flags.contains(.pausedByMailbox)
    {
      unsafe state.pointee.activity = loop.tickBits
    }
    guard let (left, reason) = unsafe next(state) else { return }
    if left <= 0, reason == .idleTimeout, unsafe isReadingUnsentOutput(slot, state) {
      unsafe state.pointee.activity = loop.tickBits
      unsafe update(slot, state)
    } else if unsafe left > 0 || reason == .writeStalled && isReadingSlowly(slot, state) {
      unsafe update(slot, state)
    } else if !flags.contains(.overdue) {
      unsafe update(slot, state)
      unsafe state.pointee.flags.insert(.overdue)
    } else {
      if unsafe state.pointee.queued > 0 && !state.pointee.isInternal {
        loop.shutdown.noteLostOutput(of: unsafe loop.connections.id(slot, state))
      }
      unsafe loop.connections.drop(slot, state, reason, reason == .writeStalled ? .reset : .drop)
    }
  }

  /// Whether the kernel has output that a reset would destroy, for a peer that isn't stalled.
  private func isReadingUnsentOutput(_ slot: UInt32, _ state: ConnectionState.Pointer) -> Bool {
    guard unsafe state.pointee.queued == 0, loop.driver.unsentBytes(of: slot) > 0,
      let since: UInt32 = loop.driver.sinceTaken(by: slot),
      let settings: ConnectionSettings = unsafe state.pointee.settings
    else { return false }
    return since / 2 < max(settings.stallTimeout, settings.idleTimeout)
  }

  /// A kernel with a large backlog accepts nothing for a long time, although the peer reads. And a
  /// peer with a full buffer reopens its window only in large steps. So a peer gets twice the
  /// timeout from its last read, and four times the timeout once it has been seen to read slowly.
  private func isReadingSlowly(_ slot: UInt32, _ state: ConnectionState.Pointer) -> Bool {
    guard let since: UInt32 = loop.driver.sinceTaken(by: slot),
      let limit: UInt32 = unsafe state.pointee.settings?.stallTimeout
    else { return false }
    if since < limit {
      if unsafe since < loop.tickBits &- state.pointee.progress {
        unsafe state.pointee.flags.insert(.takesSlowly)
      }
      unsafe state.pointee.progress = loop.tickBits &- since
      return true
    }
    let factor: UInt64 = unsafe state.pointee.flags.contains(.takesSlowly) ? 4 : 2
    guard UInt64(since) < UInt64(limit) * factor else { return false }
    // The next check comes after a quarter of the timeout.
    unsafe state.pointee.progress = loop.tickBits &- (limit - max(limit / 4, 1))
    return true
  }

  /// Whether a protocol's own timeout should ignore the peer's silence: reading is paused, or the
  /// peer hasn't yet received all output. With `byInput`, unread input also counts.
  package func isHeldUp(_ id: ConnectionID, byInput: Bool = true) -> Bool {
    guard let state = unsafe loop.connections.find(id), unsafe state.pointee.isAlive
    else { return false }
    if unsafe state.pointee.isPaused || loop.writer.queuedBytes(id) > 0 { return true }
    if byInput, loop.driver.hasUnreadInput(id.slot) { return true }
    // Output in the kernel counts for as long as the peer keeps reading.
    guard loop.driver.unsentBytes(of: id.slot) > 0, let since = loop.driver.sinceTaken(by: id.slot),
      let limit: UInt32 = unsafe state.pointee.settings?.stallTimeout
    else { return false }
    return limit == 0 || UInt64(since) < 2 * UInt64(limit)
  }
}
