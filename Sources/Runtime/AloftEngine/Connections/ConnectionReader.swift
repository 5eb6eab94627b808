/// Passes the input of one loop's connections to their handlers, and pauses reading.
///
/// The program, queued output and full mailboxes each pause a connection with a flag of their own.
/// The socket is read only while none of these is set.
@usableFromInline
package struct ConnectionReader {
  struct Storage {
    /// For each connection with `pausedByMailbox`, the number of mailboxes that keep it paused.
    fileprivate var mailboxPauses: [ConnectionID: Int] = [:]
  }

  @usableFromInline let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.readerStorage }
    nonmutating _modify { yield &loop.readerStorage }
  }

  @inlinable init(loop: EventLoop) { self.loop = loop }

  // MARK: Input

  @inline(__always)
  func received(_ event: Event) {
    guard let state = unsafe loop.connections.table.find(event.slot),
      unsafe state.pointee.phase == .open && !state.pointee.flags.contains(.secured)
    else { return receivedIndirectly(event) }
    unsafe state.pointee.activity = loop.tickBits
    unsafe deliver(event.slot, state, count(event))
  }

  /// Handles input that is encrypted, or belongs to a handshake or a PROXY header.
  @inline(never)
  private func receivedIndirectly(_ event: Event) {
    guard let state = unsafe loop.connections.table.find(event.slot) else { return }
    switch unsafe state.pointee.phase {
    case .open: unsafe loop.records.decrypt(event.slot, state, count(event))
    case .securing where unsafe state.pointee.flags.contains(.secured):
      unsafe loop.handshakes.received(event.slot, state, count(event))
    case .securing: unsafe loop.proxies.received(event.slot, state, count(event))
    case .free, .connecting, .closing, .dead: break
    }
  }

  /// Adds an event to the statistics, and returns its bytes.
  @inline(__always)
  private func count(_ event: Event) -> UnsafeRawBufferPointer {
    loop.statistics.receives.add(1)
    loop.statistics.bytesReceived.add(UInt64(event.length))
    return unsafe UnsafeRawBufferPointer(start: event.data, count: Int(event.length))
  }

  /// Passes plain bytes to the connection's handler, divided by its framing.
  @inline(__always)
  func deliver(_ slot: UInt32, _ state: ConnectionState.Pointer, _ bytes: UnsafeRawBufferPointer) {
    guard let handler = unsafe state.pointee.handler else { return }
    loop.activity.begin(unsafe LoopCall(.received, slot, state))
    defer { loop.activity.end() }
    unsafe handler._withUnsafeGuaranteedRef {
      if case .none = $0.settings.framing {
        unsafe $0.received(loop.connections.id(slot, state), bytes)
      } else {
        unsafe loop.frames.decode(slot, state, bytes)
      }
    }
  }

  // MARK: Pauses

  private func pause(
    _ slot: UInt32, _ state: ConnectionState.Pointer, by flag: ConnectionState.Flags
  ) {
    if unsafe !state.pointee.isPaused { loop.output.enqueue(.pause, slot) }
    unsafe state.pointee.flags.insert(flag)
  }

  private func resume(
    _ slot: UInt32, _ state: ConnectionState.Pointer, after flag: ConnectionState.Flags
  ) {
    guard unsafe state.pointee.flags.remove(flag) != nil, unsafe state.pointee.phase == .open,
      unsafe !state.pointee.isPaused
    else { return }
    loop.output.enqueue(.resume, slot)
  }

  /// Pauses reading for the program.
  package func pause(_ id: ConnectionID) {
    guard let state = unsafe loop.connections.find(id), unsafe state.pointee.phase == .open
    else { return }
    unsafe pause(id.slot, state, by: .pausedByUser)
  }

  package func resume(_ id: ConnectionID) {
    guard let state = unsafe loop.connections.find(id) else { return }
    unsafe resume(id.slot, state, after: .pausedByUser)
  }

  package func isPaused(_ id: ConnectionID) -> Bool {
    unsafe loop.connections.isOpen(id) && loop.connections.find(id)?.pointee.isPaused == true
  }

  /// Adds or removes the pause of one mailbox. A shutdown pauses connections in the same way.
  func setMailboxPause(_ id: ConnectionID, isPaused: Bool) {
    guard loop.connections.exists(id), let state = unsafe loop.connections.find(id) else { return }
    let count: Int = storage.mailboxPauses[id, default: 0] + (isPaused ? 1 : -1)
    storage.mailboxPauses[id] = count > 0 ? count : nil
    if count <= 0 {
      unsafe resume(id.slot, state, after: .pausedByMailbox)
    } else if unsafe state.pointee.phase == .open {
      unsafe pause(id.slot, state, by: .pausedByMailbox)
    } else {
      unsafe state.pointee.flags.insert(.pausedByMailbox)
    }
  }

  func removePauses(of id: ConnectionID) { storage.mailboxPauses[id] = nil }

  /// For a handler that divides its input itself: returns whether queued output has paused reading.
  /// After true, `writable` follows.
  package func pauseIfBehind(_ id: ConnectionID) -> Bool {
    guard let state = unsafe loop.connections.find(id), unsafe pauseIfBehind(id.slot, state)
    else { return false }
    unsafe state.pointee.flags.insert(.blocked)
    return true
  }

  /// Returns whether queued output has paused reading, after this iteration's writes were tried.
  func pauseIfBehind(_ slot: UInt32, _ state: ConnectionState.Pointer) -> Bool {
    let id: ConnectionID = unsafe loop.connections.id(slot, state)
    guard let mark: UInt32 = unsafe highWater(of: state) else { return false }
    if loop.writer.queuedBytes(id) > mark { loop.output.submit() }
    guard loop.connections.isOpen(id) else { return false }
    unsafe pauseAboveHighWater(slot, state)
    return unsafe state.pointee.flags.contains(.pausedByOutput)
  }

  func pauseAboveHighWater(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard let mark: UInt32 = unsafe highWater(of: state), unsafe state.pointee.queued > mark
    else { return }
    unsafe pause(slot, state, by: .pausedByOutput)
  }

  /// Reading resumes only after the held frames, if there are any.
  func endPauseByOutput(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard unsafe state.pointee.phase == .open && state.pointee.flags.contains(.pausedByOutput)
    else { return }
    let held = unsafe HeldFrames(loop, slot, state)
    if held.isHolding { held.release() } else { unsafe resume(slot, state, after: .pausedByOutput) }
  }

  /// Returns nil for a connection that its output never pauses.
  private func highWater(of state: ConnectionState.Pointer) -> UInt32? {
    guard let settings: ConnectionSettings = unsafe state.pointee.settings else { return nil }
    let isOutgoing: Bool = unsafe state.pointee.flags.contains(.outgoing)
    return isOutgoing && settings.readsOnIfOutgoing ? nil : settings.highWater
  }
}
