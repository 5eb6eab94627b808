/// Events: what each does to its connection, and whom it is told to.
extension EventLoop {
  @inline(__always)
  func id(_ slot: UInt32, _ generation: UInt32) -> ConnectionID {
    ConnectionID(loop: number, slot: slot, generation: generation)
  }

  @inline(__always)
  package func dispatch(_ event: UnsafePointer<Event>) {
    if unsafe event.pointee.kind == EventKind.data.rawValue {
      unsafe received(event.pointee)
    } else {
      unsafe dispatchRare(event.pointee)
    }
  }

  @inline(__always)
  private func received(_ event: Event) {
    guard let state = unsafe hot.pointee.table.find(event.slot),
      unsafe state.pointee.phase == .open && !state.pointee.flags.contains(.secured)
    else { return receivedSecured(event) }
    unsafe state.pointee.activity = UInt32(truncatingIfNeeded: hot.pointee.tick)
    statistics.receives.add(1)
    statistics.bytesReceived.add(UInt64(event.length))
    unsafe deliver(
      event.slot, state, UnsafeRawBufferPointer(start: event.data, count: Int(event.length)))
  }

  /// Hands plain bytes to the connection's handler, as its framing divides them.
  @inline(__always)
  func deliver(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ bytes: UnsafeRawBufferPointer
  ) {
    guard let handler = unsafe state.pointee.handler else { return }
    activity.begin(unsafe LoopCall(.received, slot, state))
    defer { activity.end() }
    unsafe handler._withUnsafeGuaranteedRef {
      if case .none = $0.settings.framing {
        unsafe $0.received(id(slot, state.pointee.generation), bytes)
      } else {
        unsafe receivedFramed(slot, state, bytes)
      }
    }
  }

  @inline(never)
  private func dispatchRare(_ event: Event) {
    switch EventKind(rawValue: event.kind) {
    case .accepted: arrived(event.slot, listener: event.tag)
    case .handed: handed(descriptor: Int32(bitPattern: event.length), listener: event.tag)
    case .refused: refused(event)
    case .exited: exited(event)
    case .ready: descriptorWatches.ready(event)
    case .broke: broke(event.slot)
    case .connected: connected(event.slot)
    case .end: ended(event.slot)
    case .progress: progressed(event.slot, sent: event.length)
    case .failed: failed(event.slot, errno: -event.status)
    case .data, nil: preconditionFailure("event of unknown kind \(event.kind)")
    }
  }

  // MARK: Beginnings

  private func nextGeneration() -> UInt32 {
    let next = unsafe (hot.pointee.lastGeneration &+ 1) & 0xFFF_FFFF
    unsafe hot.pointee.lastGeneration = max(next, 1)
    return max(next, 1)
  }

  /// Enters a connection that the driver has; nil, and the driver told to drop it, without memory.
  func enter(
    _ slot: UInt32, _ handler: ConnectionHandler, phase: ConnectionState.Phase
  ) -> UnsafeMutablePointer<ConnectionState>? {
    let state = unsafe ConnectionState(
      generation: nextGeneration(), phase: phase, handler: .passRetained(handler),
      tick: UInt32(truncatingIfNeeded: hot.pointee.tick))
    guard unsafe hot.pointee.table.insert(slot, state) else {
      unsafe Unmanaged.passUnretained(handler).release()
      unsafe enqueue(Operation(.drop, slot: slot))
      return nil
    }
    statistics.began.add(1)
    return unsafe hot.pointee.table.find(slot)
  }

  func accepted(_ slot: UInt32, listener: UInt16) {
    // The listener may have been closed with arrivals still on their way up.
    guard let handler = unsafe hot.pointee.listeners[Int(listener)] else {
      // With a reset: an end would say that it was served.
      unsafe enqueue(Operation(.reset, slot: slot))
      return
    }
    if let security = handler.security,
      !hasRoomForHandshake(slot, listener: listener, handler, security)
    {
      return
    }
    if handler.security != nil { unsafe hot.pointee.toldRefused[Int(listener)] = false }
    statistics.accepted.add(1)
    guard let state = unsafe enter(slot, handler, phase: .open) else { return }
    unsafe state.pointee.listener = handler.listenerTag
    makeWayIfFull()
    if handler.settings.trustedProxies != 0, unsafe awaitProxyHeader(slot, state, handler) {
      return
    }
    if let security = handler.security {
      unsafe beginUnannounced(slot, state, security)
      return unsafe beginHandshake(slot, state, security)
    }
    unsafe watchTime(slot, state)
    activity.during(unsafe LoopCall(.opened, slot, state)) {
      unsafe handler.opened(id(slot, state.pointee.generation))
    }
  }

  private func connected(_ slot: UInt32) {
    guard let state = unsafe hot.pointee.table.find(slot),
      unsafe state.pointee.phase == .connecting, let handler = unsafe state.pointee.handler
    else { return }
    statistics.connected.add(1)
    if let channel = unsafe hot.pointee.secure[slot],
      unsafe state.pointee.flags.contains(.secured)
    {
      unsafe state.pointee.phase = .securing
      // Else the time-out is for both, and has begun.
      if unsafe handler._withUnsafeGuaranteedRef({ $0.settings.connectTimeout }) == 0 {
        unsafe state.pointee.progress = UInt32(truncatingIfNeeded: hot.pointee.tick)
      }
      unsafe watchTime(slot, state)
      encryptGathered()
      return unsafe shakeHands(slot, state, channel)
    }
    unsafe state.pointee.phase = .open
    unsafe announce(slot, state)
  }

  /// Tells the handler of a connection that has just opened, and was not before.
  func announce(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    guard let handler = unsafe state.pointee.handler else { return }
    unsafe state.pointee.activity = UInt32(truncatingIfNeeded: hot.pointee.tick)
    unsafe watchTime(slot, state)
    unsafe handler._withUnsafeGuaranteedRef { handler in
      activity.during(unsafe LoopCall(.opened, slot, state)) {
        unsafe handler.opened(id(slot, state.pointee.generation))
      }
    }
    // Who was still connecting when a shutdown asked the others to finish is asked now.
    guard unsafe state.pointee.phase == .open, unsafe shutdown.drains(state),
      let present = unsafe state.pointee.handler
    else { return }
    unsafe present._withUnsafeGuaranteedRef {
      unsafe $0.draining(id(slot, state.pointee.generation))
    }
  }

  func refused(_ event: Event) {
    statistics.refused.add(1)
    makeWayIfFull()
    let listener = Int(event.tag)
    if event.flags & Event.listenerPaused != 0 {
      _ = startTimer(afterMilliseconds: Self.listenerPause) {
        [unowned self] in
        driver.resumeListener(event.tag)
      }
    }
    guard let handler = unsafe hot.pointee.listeners[listener],
      unsafe !hot.pointee.toldRefused[listener]
    else { return }
    unsafe hot.pointee.toldRefused[listener] = true
    handler.refused(-event.status)
  }

  /// When nothing can be accepted at all, trying again at once would only burn the processor.
  private static let listenerPause: UInt64 = 100

  // MARK: Ends

  private func ended(_ slot: UInt32) {
    guard let state = unsafe hot.pointee.table.find(slot) else { return }
    if unsafe state.pointee.flags.contains(.secured) || state.pointee.phase == .securing {
      unsafe serveLastOfHandshake(slot, state)
      unsafe socketEnded(slot, state)
    } else {
      unsafe peerEnded(slot, state)
    }
  }

  func peerEnded(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    guard unsafe state.pointee.phase == .open, let handler = unsafe state.pointee.handler else {
      return
    }
    unsafe state.pointee.flags.insert(.peerEnded)
    // This is called again behind them.
    if unsafe HeldFrames(self, slot, state).isHolding { return }
    unsafe endLastMessage(slot, state)
    if unsafe state.pointee.flags.contains(.watched) {
      workers.ends.failed(unsafe id(slot, state.pointee.generation), .peer)
    }
    guard unsafe state.pointee.phase == .open else { return }
    let name = unsafe id(slot, state.pointee.generation)
    if unsafe state.pointee.flags.contains(.ending) {
      // Both sides have said all they had to say.
      unsafe beginClose(slot, state, .peer)
    } else {
      activity.during(LoopCall(.ended, name.rawValue)) {
        unsafe handler._withUnsafeGuaranteedRef { $0.ended(name) }
      }
    }
  }

  private func broke(_ slot: UInt32) {
    guard let state = unsafe hot.pointee.table.find(slot), unsafe state.pointee.phase == .open
    else { return }
    let name: ConnectionID = unsafe id(slot, state.pointee.generation)
    handler(of: name)?.broke(name)
  }

  private func failed(_ slot: UInt32, errno: Int32) {
    if unsafe hot.pointee.table.find(slot)?.pointee.phase ?? .free == .free {
      admitFailedArrival(slot)
    }
    guard let state = unsafe hot.pointee.table.find(slot) else { return }
    unsafe serveLastOfHandshake(slot, state)
    unsafe HeldFrames(self, slot, state).deliverUnanswered()
    unsafe drop(slot, state, .system(errno: errno))
  }

  private func progressed(_ slot: UInt32, sent: UInt32) {
    guard let state = unsafe hot.pointee.table.find(slot),
      let handler = unsafe state.pointee.handler
    else { return }
    guard unsafe state.pointee.phase != .free && state.pointee.phase != .dead else { return }
    let tick = unsafe UInt32(truncatingIfNeeded: hot.pointee.tick)
    unsafe state.pointee.queued -= sent
    // A handshake has one time-out for all of it.
    if unsafe state.pointee.phase == .securing { return }
    unsafe state.pointee.progress = tick
    unsafe state.pointee.activity = tick
    if unsafe hot.pointee.hasReservedOutput {
      let hasEnded: Bool = unsafe outputReserve.refill(id(slot, state.pointee.generation))
      if hasEnded { return }
    }
    let queued = unsafe state.pointee.queued
    switch unsafe state.pointee.phase {
    case .open:
      let low = unsafe handler._withUnsafeGuaranteedRef { $0.settings.lowWater }
      if queued <= low { unsafe hasRoom(slot, state) }
      if unsafe queued == 0 && state.pointee.flags.contains(.ending) {
        unsafe enqueue(Operation(.end, slot: slot))
      }
    case .closing:
      if queued == 0 { unsafe enqueueClose(Operation(.close, slot: slot)) }
    case .free, .connecting, .securing, .dead:
      break
    }
  }

  func endPauseByOutput(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    guard unsafe state.pointee.phase == .open && state.pointee.flags.contains(.pausedByOutput)
    else { return }
    let held = unsafe HeldFrames(self, slot, state)
    if held.isHolding { return held.release() }
    unsafe state.pointee.flags.remove(.pausedByOutput)
    if unsafe !state.pointee.isPaused { unsafe enqueue(Operation(.resume, slot: slot)) }
  }

  private func hasRoom(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    unsafe endPauseByOutput(slot, state)
    if unsafe state.pointee.flags.contains(.blocked) {
      unsafe state.pointee.flags.remove(.blocked)
      unsafe hot.pointee.writable.append(slot)
    }
  }

  /// Tells `writable` to those who were refused and for whom there is room now.
  func deliverWritable() {
    guard unsafe !hot.pointee.writable.isEmpty else { return }
    let slots = unsafe exchange(&hot.pointee.writable, with: [])
    for slot in slots {
      guard let state = unsafe hot.pointee.table.find(slot),
        unsafe state.pointee.phase == .open, let handler = unsafe state.pointee.handler
      else { continue }
      activity.during(unsafe LoopCall(.writable, slot, state)) {
        unsafe handler._withUnsafeGuaranteedRef {
          unsafe $0.writable(id(slot, state.pointee.generation))
        }
      }
    }
  }
}
