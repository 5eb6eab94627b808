/// Applies the driver's events to connections, and calls their handlers.
package struct ConnectionEvents {
  let loop: EventLoop

  @inline(__always)
  package func dispatch(_ event: UnsafePointer<Event>) {
    if unsafe event.pointee.kind == EventKind.data.rawValue {
      unsafe loop.reader.received(event.pointee)
    } else {
      unsafe dispatchRare(event.pointee)
    }
  }

  @inline(never)
  private func dispatchRare(_ event: Event) {
    switch EventKind(rawValue: event.kind) {
    case .accepted: loop.acceptor.addArrival(event.slot, listener: event.tag)
    case .handed:
      loop.acceptor.distribute(descriptor: Int32(bitPattern: event.length), listener: event.tag)
    case .refused:
      let isPaused: Bool = event.flags & Event.listenerPaused != 0
      loop.acceptor.reject(listener: event.tag, status: event.status, isPaused: isPaused)
    case .exited: loop.workers.processExited(event)
    case .ready: loop.descriptorWatches.ready(event)
    case .failed: failed(event.slot, errno: -event.status)
    case .broke: unsafe withState(of: event.slot, broke)
    case .connected: unsafe withState(of: event.slot, connected)
    case .end: unsafe withState(of: event.slot, ended)
    case .progress: unsafe withState(of: event.slot) { unsafe progressed($0, $1, by: event.length) }
    case .data, nil: preconditionFailure("event of unknown kind \(event.kind)")
    }
  }

  @inline(__always)
  private func withState(of slot: UInt32, _ body: (UInt32, ConnectionState.Pointer) -> Void) {
    if let state = unsafe loop.connections.table.find(slot) { unsafe body(slot, state) }
  }

  // MARK: Opening

  private func connected(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard unsafe state.pointee.phase == .connecting else { return }
    loop.statistics.connected.add(1)
    if unsafe state.pointee.flags.contains(.secured) {
      return unsafe loop.handshakes.connect(slot, state)
    }
    unsafe open(slot, state)
  }

  /// Opens a connection that had to connect, complete a handshake, or send a PROXY header.
  func open(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    unsafe state.pointee.flags.remove(.unannounced)
    unsafe state.pointee.phase = .open
    unsafe state.pointee.progress = loop.tickBits
    unsafe state.pointee.activity = loop.tickBits
    unsafe loop.timeouts.update(slot, state)
    let id: ConnectionID = unsafe loop.connections.id(slot, state)
    unsafe call(.opened, slot, state) { $0.opened(id) }
    // A shutdown may have asked the other connections to finish in the meantime.
    guard unsafe state.pointee.phase == .open, unsafe loop.shutdown.drains(state) else { return }
    unsafe state.pointee.handler?._withUnsafeGuaranteedRef { $0.draining(id) }
  }

  @inline(__always)
  private func call(
    _ kind: LoopCall.Kind, _ slot: UInt32, _ state: ConnectionState.Pointer,
    _ body: (ConnectionHandler) -> Void
  ) {
    loop.activity.during(unsafe LoopCall(kind, slot, state)) {
      unsafe state.pointee.handler?._withUnsafeGuaranteedRef(body)
    }
  }

  // MARK: The peer's end

  private func ended(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard unsafe state.pointee.flags.contains(.secured) || state.pointee.phase == .securing
    else { return unsafe peerEnded(slot, state) }
    unsafe loop.handshakes.serveBeforeEnd(slot, state)
    unsafe loop.records.socketEnded(slot, state)
  }

  /// The peer has finished sending. If frames are held, this is called again after the last one.
  func peerEnded(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard unsafe state.pointee.phase == .open, let handler = unsafe state.pointee.handler
    else { return }
    unsafe state.pointee.flags.insert(.peerEnded)
    if unsafe HeldFrames(loop, slot, state).isHolding { return }
    unsafe loop.frames.endLastMessage(slot, state)
    let id: ConnectionID = unsafe loop.connections.id(slot, state)
    if unsafe state.pointee.flags.contains(.watched) { loop.workers.ends.failed(id, .peer) }
    guard unsafe state.pointee.phase == .open else { return }
    if unsafe state.pointee.flags.contains(.ending) {
      return unsafe loop.connections.close(slot, state, .peer)
    }
    loop.activity.during(LoopCall(.ended, id.rawValue)) {
      unsafe handler._withUnsafeGuaranteedRef { $0.ended(id) }
    }
  }

  private func broke(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard unsafe state.pointee.phase == .open else { return }
    let id: ConnectionID = unsafe loop.connections.id(slot, state)
    loop.connections.handler(of: id)?.broke(id)
  }

  private func failed(_ slot: UInt32, errno: Int32) {
    if unsafe loop.connections.table.find(slot)?.pointee.phase ?? .free == .free {
      loop.acceptor.admitFailed(slot)
    }
    guard let state = unsafe loop.connections.table.find(slot) else { return }
    unsafe loop.handshakes.serveBeforeEnd(slot, state)
    unsafe HeldFrames(loop, slot, state).deliverUnanswered()
    unsafe loop.connections.drop(slot, state, .system(errno: errno))
  }

  // MARK: Queued output

  /// The peer has taken some of the queued output.
  private func progressed(_ slot: UInt32, _ state: ConnectionState.Pointer, by sent: UInt32) {
    guard unsafe state.pointee.isAlive else { return }
    unsafe state.pointee.queued -= sent
    // A handshake has one timeout for all of its steps.
    if unsafe state.pointee.phase == .securing { return }
    unsafe state.pointee.progress = loop.tickBits
    unsafe state.pointee.activity = loop.tickBits
    if loop.hasReservedOutput, unsafe loop.outputReserve.refill(loop.connections.id(slot, state)) {
      return
    }
    let queued: UInt32 = unsafe state.pointee.queued
    if unsafe state.pointee.phase == .closing, queued == 0 {
      return unsafe loop.output.enqueueClose(slot, state)
    }
    guard unsafe state.pointee.phase == .open else { return }
    if unsafe queued <= state.pointee.settings?.lowWater ?? 0 {
      unsafe loop.reader.endPauseByOutput(slot, state)
      if unsafe state.pointee.flags.remove(.blocked) != nil { loop.output.noteWritable(slot) }
    }
    if queued == 0, unsafe state.pointee.flags.contains(.ending) { loop.output.enqueue(.end, slot) }
  }

  /// Calls `writable` for the connections that have capacity again after a rejected write.
  @inline(__always)
  func deliverWritable() {
    guard loop.output.hasWritable else { return }
    for slot in loop.output.takeWritable() {
      guard let state = unsafe loop.connections.table.find(slot),
        unsafe state.pointee.phase == .open
      else { continue }
      unsafe call(.writable, slot, state) { unsafe $0.writable(loop.connections.id(slot, state)) }
    }
  }
}
