import AloftAtomics
import AloftSystem

/// What the user asks of a connection, other than to write.
extension EventLoop {
  /// Starts to connect; `handler.opened` or `handler.closed` follows, in a later turn.
  /// - Parameter host: the name behind the address, for the peer's certificate; nil for the
  ///   address's own host.
  package func connect(
    to address: SocketAddress, from local: SocketAddress? = nil, host: String? = nil,
    handler: ConnectionHandler
  ) throws(AloftError) -> ConnectionID {
    try checkRunning()
    readClockBetweenTurns()
    var channel: (any SecureChannel)?
    if let security = handler.security {
      let literal: String? = if case .ip(let host, _) = address { host } else { nil }
      channel = try security.makeChannel(host ?? literal, unsafe hot.pointee.secure.output)
    }
    switch driver.connect(to: address, from: local) {
    case .success(let slot):
      guard let state = unsafe enter(slot, handler, phase: .connecting) else {
        throw AloftError(.system, errno: 12, "connect to \(address): no memory")
      }
      unsafe state.pointee.flags.insert(.outgoing)
      if handler.settings.keepAliveSeconds > 0, case .ip = address {
        driver.setKeepAlive(seconds: handler.settings.keepAliveSeconds, of: slot)
      }
      if let channel {
        unsafe hot.pointee.secure.insert(slot, channel)
        unsafe state.pointee.flags.insert(.secured)
      }
      unsafe watchTime(slot, state)
      return unsafe id(slot, state.pointee.generation)
    case .failure(let status):
      throw systemError("connect to \(address)", status)
    case .invalidAddress(let status):
      // One of the two.
      throw invalidAddress(
        "connect to \(address)", address.isName ? address : local ?? address, status)
    }
  }

  private func checkRunning() throws(AloftError) {
    preconditionOnLoop()
    if unsafe hot.pointee.stopped { throw AloftError(.closed, "the event loop has ended") }
  }

  func systemError(_ what: String, _ status: Int32) -> AloftError {
    if status == -ENOSPC {
      let text: String =
        "\(what): all \(options.connectionsMax) connections of the event loop are in use: close "
        + "some, or raise connectionsMax"
      return limits.rejection(
        by: "connectionsMax", AloftError(.connectionLimit, errno: -status, text))
    }
    return AloftError(.system, errno: -status, "\(what): \(describeErrno(-status))")
  }

  private func invalidAddress(
    _ what: String, _ address: SocketAddress, _ status: Int32
  ) -> AloftError {
    if status == -ENODEV {
      return AloftError(
        .invalidAddress, errno: -status,
        "\(what): this machine has no network interface with the name or number after '%'")
    }
    let problem =
      switch address {
      case .ip(let host, _):
        HostNames.problem(of: host) ?? "an IPv4 or IPv6 address is needed here, not \(host)"
      case .unix: "a path must have 1 to 107 bytes"
      }
    return AloftError(.invalidAddress, errno: -status, "\(what): \(problem)")
  }

  package func listen(
    _ request: ListenRequest, handler: ConnectionHandler
  ) throws(AloftError) -> SocketAddress {
    try checkRunning()
    if shutdown.refusesListeners { throw .runtimeClosed }
    var request: ListenRequest = request
    request.keepAliveSeconds = handler.settings.keepAliveSeconds
    switch driver.listen(request) {
    case .success(let bound):
      setListenerHandler(request.index, handler)
      return bound
    case .failure(let status):
      throw systemError("listen on \(request.address)", status)
    case .invalidAddress(let status):
      throw invalidAddress("listen on \(request.address)", request.address, status)
    }
  }

  /// Names the handler of connections that a sibling's listener hands over.
  package func setListenerHandler(_ index: UInt16, _ handler: ConnectionHandler) {
    preconditionOnLoop()
    while unsafe hot.pointee.listeners.count <= Int(index) {
      unsafe hot.pointee.listeners.append(nil)
      unsafe hot.pointee.toldRefused.append(false)
    }
    unsafe hot.pointee.listeners[Int(index)] = handler
    unsafe hot.pointee.toldRefused[Int(index)] = false
  }

  /// - Parameter admitsWaiting: whether accepted connections that wait for the reports of earlier
  ///   ends are opened now. Otherwise they are reset, like those in the listener's backlog.
  package func closeListener(_ index: UInt16, admitsWaiting: Bool = false) {
    guard unsafe Int(index) < hot.pointee.listeners.count,
      unsafe hot.pointee.listeners[Int(index)] != nil
    else { return }
    driver.closeListener(index)
    endArrivals(of: index, admits: admitsWaiting)
    unsafe hot.pointee.listeners[Int(index)] = nil
  }

  /// The same if it is still this handler's: its number may be another listener's by now.
  package func closeListener(_ index: UInt16, of handler: ConnectionHandler) {
    preconditionOnLoop()
    let isItsOwn =
      unsafe Int(index) < hot.pointee.listeners.count
      && hot.pointee.listeners[Int(index)] === handler
    if isItsOwn { closeListener(index) }
  }

  /// Sends what is queued, then closes. No more is read.
  package func close(_ id: ConnectionID) {
    posts.performCallsOfAllTasks(on: id)
    guard let state = unsafe find(id) else { return }
    unsafe beginClose(id.slot, state, .local)
  }

  func beginClose(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ reason: CloseReason
  ) {
    switch unsafe state.pointee.phase {
    case .connecting, .securing:
      unsafe drop(slot, state, reason)
    case .open:
      unsafe notePeer(slot, state)
      if unsafe hot.pointee.hasReservedOutput,
        unsafe outputReserve.postpone(.close, of: id(slot, state.pointee.generation))
      {
        // A peer that isn't read from may not read, either.
        unsafe state.pointee.phase = .closing
        unsafe state.pointee.setReason(reason)
        unsafe state.pointee.flags.insert(.pausedByOutput)
        return unsafe enqueue(Operation(.resume, slot: slot))
      }
      if unsafe state.pointee.flags.contains(.secured) {
        unsafe finishSecured(slot, state)
        guard unsafe state.pointee.phase == .open else { return }
      }
      // What the peer sends from here on is the driver's to drop.
      unsafe state.pointee.phase = .closing
      unsafe state.pointee.setReason(reason)
      unsafe enqueueClose(Operation(.close, slot: slot))
    case .free, .closing, .dead:
      break
    }
  }

  /// Before the driver closes the socket.
  @inline(__always)
  private func notePeer(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    let atEnd = unsafe state.pointee.handler?._withUnsafeGuaranteedRef { $0.settings.atEnd }
    guard atEnd?.contains(.keepsPeerAddress) == true,
      let peer: SocketAddress = driver.name(of: slot, peer: true)
    else { return }
    unsafe hot.pointee.formerPeers[slot] = peer
  }

  /// Closes at once with RST; what is queued is lost.
  package func reset(_ id: ConnectionID, because reason: CloseReason = .local) {
    guard let state = unsafe find(id) else { return }
    // As without encryption, this turn's writes get as far as the system.
    if unsafe state.pointee.flags.contains(.secured) { encryptGathered() }
    unsafe drop(id.slot, state, reason, .reset)
  }

  /// Ends a connection that its program hasn't closed: at a time-out, or at a shutdown's limit. It
  /// is reset, without TLS's close_notify, unless its output is known to be complete.
  private func cutOffKind(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>
  ) -> OperationKind {
    let isComplete: Bool =
      unsafe state.pointee.flags.contains(.ending)
      || state.pointee.handler?._withUnsafeGuaranteedRef { $0.isOutputComplete } == true
    if unsafe state.pointee.flags.contains(.secured) {
      if isComplete { unsafe finishSecured(slot, state) } else { encryptGathered() }
    }
    return isComplete ? .drop : .reset
  }

  func drop(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ reason: CloseReason,
    _ kind: OperationKind = .drop
  ) {
    guard unsafe state.pointee.phase != .free && state.pointee.phase != .dead else { return }
    var kind: OperationKind = kind
    if reason == .idleTimeout || reason == .shutdown, unsafe state.pointee.phase == .open {
      kind = unsafe cutOffKind(slot, state)
      guard unsafe state.pointee.phase != .dead else { return }
    }
    unsafe notePeer(slot, state)
    unsafe state.pointee.phase = .dead
    unsafe state.pointee.setReason(reason)
    unsafe willEnd(slot, state)
    unsafe hot.pointee.finished.append(slot)
    unsafe enqueue(Operation(kind, slot: slot))
  }

  /// Sends what is queued, then shuts the sending side down; what the peer sends is still read.
  package func finishWriting(_ id: ConnectionID) {
    posts.performCallsOfAllTasks(on: id)
    guard let state = unsafe find(id), unsafe state.pointee.phase == .open,
      unsafe !state.pointee.flags.contains(.ending)
    else { return }
    if unsafe state.pointee.flags.contains(.peerEnded),
      unsafe !HeldFrames(self, id.slot, state).isHolding
    {
      unsafe beginClose(id.slot, state, .peer)
      return
    }
    if unsafe hot.pointee.hasReservedOutput, outputReserve.postpone(.finishWriting, of: id) {
      return seal(id)
    }
    if unsafe state.pointee.flags.contains(.secured) {
      unsafe finishSecured(id.slot, state)
      guard unsafe state.pointee.phase == .open else { return }
    }
    // The outcome of this turn's writes must be known: only an empty queue can be followed.
    if unsafe state.pointee.batch == hot.pointee.batchNumber { submit() }
    unsafe state.pointee.flags.insert(.ending)
    if unsafe state.pointee.queued == 0 { unsafe enqueue(Operation(.end, slot: id.slot)) }
  }

  /// All later writes answer `closed`. Reading and closing go on as before.
  package func seal(_ id: ConnectionID) {
    guard let state = unsafe find(id) else { return }
    unsafe state.pointee.flags.insert(.sealed)
  }

  package func pauseReading(_ id: ConnectionID) {
    guard let state = unsafe find(id), unsafe state.pointee.phase == .open,
      unsafe !state.pointee.flags.contains(.pausedByUser)
    else { return }
    if unsafe !state.pointee.isPaused { unsafe enqueue(Operation(.pause, slot: id.slot)) }
    unsafe state.pointee.flags.insert(.pausedByUser)
  }

  package func resumeReading(_ id: ConnectionID) {
    guard let state = unsafe find(id), unsafe state.pointee.flags.contains(.pausedByUser) else {
      return
    }
    unsafe state.pointee.flags.remove(.pausedByUser)
    if unsafe state.pointee.phase == .open && !state.pointee.isPaused {
      unsafe enqueue(Operation(.resume, slot: id.slot))
    }
  }

  package func isReadingPaused(_ id: ConnectionID) -> Bool {
    unsafe isOpen(id) && find(id)?.pointee.isPaused == true
  }

  /// Whether the peer's silence means nothing: it isn't read at present, or has yet to take what
  /// was sent, and so hasn't got to a question at its end.
  /// - Parameter byInput: whether unread input counts, for reading may have resumed in this turn.
  package func isHeldUp(_ id: ConnectionID, byInput: Bool = true) -> Bool {
    guard isAlive(id), let state = unsafe find(id) else { return false }
    if unsafe state.pointee.isPaused || queuedBytes(id) > 0 { return true }
    if byInput, driver.hasUnreadInput(id.slot) { return true }
    // What the system has yet to send counts for as long as the peer takes of it.
    guard driver.unsentBytes(of: id.slot) > 0, let since = driver.sinceTaken(by: id.slot),
      let limit = settings(of: id)?.stallTimeout
    else { return false }
    return limit == 0 || UInt64(since) < 2 * UInt64(limit)
  }

  /// Replaces the connection's handler; called within `received`, it gets the bytes after those of
  /// that call. A handler with another framing may be set only between frames: from within
  /// `received` or `opened`.
  package func setHandler(_ id: ConnectionID, _ handler: ConnectionHandler) {
    guard let state = unsafe find(id), let old = unsafe state.pointee.handler else { return }
    readClockBetweenTurns()
    // Other time-outs count from here on: the connection may have been quiet for longer already.
    let before = unsafe old._withUnsafeGuaranteedRef { $0.settings }
    let tick = unsafe UInt32(truncatingIfNeeded: hot.pointee.tick)
    if before.idleTimeout != handler.settings.idleTimeout { unsafe state.pointee.activity = tick }
    if before.stallTimeout != handler.settings.stallTimeout { unsafe state.pointee.progress = tick }
    if before.keepAliveSeconds != handler.settings.keepAliveSeconds {
      driver.setKeepAlive(seconds: handler.settings.keepAliveSeconds, of: id.slot)
    }
    unsafe state.pointee.handler = .passRetained(handler)
    unsafe hot.pointee.retired.append(old)
    if handler.settings.readsOnIfOutgoing, unsafe state.pointee.flags.contains(.outgoing) {
      unsafe endPauseByOutput(id.slot, state)
    }
    unsafe watchTime(id.slot, state)
    if unsafe hot.pointee.hasReservedOutput { outputReserve.refill(id) }
  }

  /// Those of its present handler; nil when the ID is stale.
  package func settings(of id: ConnectionID) -> ConnectionSettings? {
    unsafe find(id)?.pointee.handler?._withUnsafeGuaranteedRef { $0.settings }
  }

  /// Its present handler; nil when the ID is stale.
  package func handler(of id: ConnectionID) -> ConnectionHandler? {
    unsafe find(id)?.pointee.handler?.takeUnretainedValue()
  }

  /// A word of the user's, kept with the connection.
  package func context(_ id: ConnectionID) -> UInt {
    unsafe find(id)?.pointee.context ?? 0
  }

  package func setContext(_ id: ConnectionID, _ context: UInt) {
    unsafe find(id)?.pointee.context = context
  }

  package func isOpen(_ id: ConnectionID) -> Bool {
    unsafe find(id)?.pointee.phase == .open
  }

  /// Bytes accepted and not yet taken by the system.
  package func queuedBytes(_ id: ConnectionID) -> Int {
    guard let state = unsafe find(id) else { return 0 }
    let pending = unsafe state.pointee.batch == hot.pointee.batchNumber ? state.pointee.pending : 0
    let isGathered = unsafe hot.pointee.secure.gatheredSlot == id.slot
    let gathered = unsafe isGathered ? hot.pointee.secure.gathered : 0
    return unsafe Int(state.pointee.queued) + Int(pending) + gathered
  }

  package func name(of id: ConnectionID, peer: Bool) -> SocketAddress? {
    guard let state = unsafe find(id), unsafe state.pointee.phase != .free else { return nil }
    if let proxied = unsafe hot.pointee.proxied.addresses[id.slot] {
      return peer ? proxied.source : proxied.destination
    }
    if peer, let former = unsafe hot.pointee.formerPeers[id.slot] { return former }
    return driver.name(of: id.slot, peer: peer)
  }

  /// Tells `closed` to those whose end has come, and forgets them.
  func deliverFinished() {
    while unsafe !hot.pointee.finished.isEmpty {
      let slots = unsafe exchange(&hot.pointee.finished, with: [])
      var held: ArraySlice<UInt32> = []
      for slot in slots {
        let isBehind: Bool = unsafe !hot.pointee.lateEnds.runs.isEmpty && isRunning
        if isBehind || !hasTimeForCall(), hold(slot) {
          held.append(slot)
        } else {
          finish(slot)
          countCall()
        }
      }
      if !held.isEmpty { postponeEnds(held) { $0.finishHeld($1) } }
    }
    if unsafe hot.pointee.lateEnds.isPublished { updateLateEnd() }
  }

  /// Keeps the slot of a connection that has ended beyond this turn. Not for a failed handshake,
  /// whose room is needed, nor for more than may be open: a program that is slower than its peers
  /// must slow them down.
  private func hold(_ slot: UInt32) -> Bool {
    guard unsafe hot.pointee.heldSlots < options.connectionsMax,
      let state = unsafe hot.pointee.table.find(slot),
      unsafe !state.pointee.flags.contains(.unannounced), driver.hold(slot)
    else { return false }
    unsafe hot.pointee.heldSlots += 1
    // The wheel has room for the timers of open connections only.
    if unsafe state.pointee.timer != 0 {
      unsafe hot.pointee.wheel.cancel(.init(rawValue: state.pointee.timer), payload: slot)
      unsafe state.pointee.timer = 0
    }
    return true
  }

  private func finishHeld(_ slot: UInt32) {
    unsafe hot.pointee.heldSlots -= 1
    finish(slot)
    driver.release(slot)
  }

  private func finish(_ slot: UInt32) {
    guard let state = unsafe hot.pointee.table.find(slot), unsafe state.pointee.phase == .dead,
      let handler = unsafe state.pointee.handler
    else { return }
    statistics.closed.add(1)
    let name = unsafe id(slot, state.pointee.generation)
    let reason = unsafe state.pointee.closeReason
    switch reason {
    case .local, .peer, .shutdown: break
    default:
      let isAnnounced: Bool = unsafe !state.pointee.flags.contains(.unannounced)
      unsafe limits.reportEnd(reason, of: handler.takeUnretainedValue(), isAnnounced: isAnnounced)
    }
    if unsafe state.pointee.flags.contains(.watched) {
      connectionTimers.cancelAll(of: name)
      workers.ends.failed(name, reason)
    }
    if unsafe hot.pointee.hasReservedOutput { outputReserve.remove(name) }
    if unsafe state.pointee.flags.contains(.unannounced) {
      unsafe endUnannounced(slot, state)
    } else {
      activity.during(LoopCall(.closed, name.rawValue)) {
        unsafe handler._withUnsafeGuaranteedRef { $0.closed(name, reason) }
      }
    }
    if unsafe state.pointee.flags.contains(.secured) {
      unsafe hot.pointee.secure.remove(slot)
      _ = unsafe hot.pointee.secure.waiting.take(name)
    }
    unsafe hot.pointee.proxied.remove(slot)
    if unsafe !hot.pointee.formerPeers.isEmpty {
      unsafe hot.pointee.formerPeers[slot] = nil
      if unsafe hot.pointee.formerPeers.isEmpty { unsafe hot.pointee.formerPeers = [:] }
    }
    if unsafe state.pointee.flags.contains(.givesWay) { forgetMark() }
    if unsafe state.pointee.flags.contains(.watched) { workers.ends.ended(name, reason, on: self) }
    // A handler set during `closed` is the one to release.
    let last = unsafe state.pointee.handler
    if unsafe state.pointee.timer != 0 {
      unsafe hot.pointee.wheel.cancel(.init(rawValue: state.pointee.timer), payload: slot)
    }
    if let frame = unsafe state.pointee.frame { unsafe hot.pointee.frames.give(frame) }
    unsafe state.pointee.frame = nil
    if unsafe state.pointee.flags.contains(.pausedByMailbox) {
      unsafe hot.pointee.mail.pauses.removeValue(forKey: name.rawValue)
    }
    unsafe state.pointee.handler = nil
    assert(unsafe !state.pointee.flags.contains(.named), "names go before the report of the end")
    if unsafe !hot.pointee.formerKeys.isEmpty { unsafe hot.pointee.formerKeys[name] = nil }
    unsafe hot.pointee.table.remove(slot)
    unsafe last?.release()
  }
}
