import AloftAtomics
import AloftSystem

/// The table of one loop's connections, and their life cycle: opening, handlers, and closing.
///
/// Internal methods take a connection's slot together with the pointer to its state, which stays
/// valid until `CloseReports` has called the handler's `closed`.
@usableFromInline
package struct Connections {
  @safe
  struct Storage: ~Copyable {
    fileprivate var table: ConnectionTable
    fileprivate var lastGeneration: UInt32
    /// Handlers that were replaced while one of their methods may still be running.
    fileprivate var replaced: [Unmanaged<ConnectionHandler>] = unsafe []

    init(driver: any Driver, lastGeneration: UInt32) {
      table = ConnectionTable(driver: driver)
      self.lastGeneration = lastGeneration
    }
  }

  @usableFromInline let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.connectionStorage }
    nonmutating _modify { yield &loop.connectionStorage }
  }

  @inlinable init(loop: EventLoop) { self.loop = loop }

  /// This avoids `storage`, because an accessor that another yields from isn't inlined.
  @inline(__always) package var table: ConnectionTable {
    _read { yield loop.connectionStorage.table }
  }
  package var count: Int { storage.table.count }
  var lastGeneration: UInt32 { storage.lastGeneration }

  // MARK: Looking up

  /// The state of a connection, or nil if the ID is stale.
  @inline(__always)
  func find(_ id: ConnectionID) -> ConnectionState.Pointer? {
    guard let state = unsafe table.find(id.slot), unsafe state.pointee.generation == id.generation
    else { return nil }
    return unsafe state
  }

  @inline(__always)
  func id(_ slot: UInt32, _ state: ConnectionState.Pointer) -> ConnectionID {
    unsafe ConnectionID(loop: loop.number, slot: slot, generation: state.pointee.generation)
  }

  @inline(__always)
  private func phase(of id: ConnectionID) -> ConnectionState.Phase {
    unsafe find(id)?.pointee.phase ?? .free
  }

  /// Whether the connection's `closed` has not yet returned.
  package func exists(_ id: ConnectionID) -> Bool { phase(of: id) != .free }

  /// Whether the connection still has a socket, if only to send its queued output.
  package func isAlive(_ id: ConnectionID) -> Bool { unsafe find(id)?.pointee.isAlive ?? false }

  package func isOpen(_ id: ConnectionID) -> Bool { phase(of: id) == .open }

  /// Whether `close` would still have an effect.
  package func isOpenOrConnecting(_ id: ConnectionID) -> Bool {
    isAlive(id) && phase(of: id) != .closing
  }

  /// The settings of the connection's present handler.
  package func settings(of id: ConnectionID) -> ConnectionSettings? {
    unsafe find(id)?.pointee.settings
  }

  package func handler(of id: ConnectionID) -> ConnectionHandler? {
    unsafe find(id)?.pointee.handler?.takeUnretainedValue()
  }

  /// The program's word for the connection, or 0 if the ID is stale.
  package func context(_ id: ConnectionID) -> UInt { unsafe find(id)?.pointee.context ?? 0 }

  package func setContext(_ id: ConnectionID, _ context: UInt) {
    unsafe find(id)?.pointee.context = context
  }

  /// The address of the connection's peer, or its local one.
  package func address(of id: ConnectionID, peer: Bool) -> SocketAddress? {
    guard exists(id) else { return nil }
    if let proxied: ProxyHeader.Addresses = loop.proxies.addresses(of: id.slot) {
      return peer ? proxied.source : proxied.destination
    }
    if peer, let saved: SocketAddress = loop.closeReports.savedPeer(of: id.slot) { return saved }
    return loop.driver.name(of: id.slot, peer: peer)
  }

  /// Sets a flag that asks for work at the connection's end. Returns false if that has begun.
  func mark(_ id: ConnectionID, as flag: ConnectionState.Flags) -> Bool {
    guard id.loop == loop.number, isAlive(id) else { return false }
    unsafe find(id)?.pointee.flags.insert(flag)
    return true
  }

  // MARK: Opening

  /// Enters a socket of the driver in the table. Without memory, drops the socket and returns nil.
  func insert(_ slot: UInt32, _ handler: ConnectionHandler, phase: ConnectionState.Phase)
    -> ConnectionState.Pointer?
  {
    storage.lastGeneration = max((storage.lastGeneration &+ 1) & 0xFFF_FFFF, 1)
    let state = unsafe ConnectionState(
      generation: lastGeneration, phase: phase, handler: .passRetained(handler), tick: loop.tickBits
    )
    guard storage.table.insert(slot, state) else {
      unsafe Unmanaged.passUnretained(handler).release()
      loop.output.enqueue(.drop, slot)
      return nil
    }
    loop.statistics.began.add(1)
    return unsafe table.find(slot)
  }

  /// Frees the slot of a connection whose `closed` has returned.
  func remove(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    assert(unsafe !state.pointee.flags.contains(.named), "names are released before `closed`")
    let handler: Unmanaged<ConnectionHandler>? = unsafe state.pointee.handler.take()
    storage.table.remove(slot)
    unsafe handler?.release()
  }

  /// Starts to connect. The handler's `opened` or `closed` follows in a later iteration. `host` is
  /// the name that the peer's certificate must have, by default that of the address.
  package func connect(
    to address: SocketAddress, from local: SocketAddress? = nil, host: String? = nil,
    handler: ConnectionHandler
  ) throws(AloftError) -> ConnectionID {
    try loop.checkRunning()
    loop.readClockBetweenTurns()
    let literal: String? = if case .ip(let host, _) = address { host } else { nil }
    let channel: (any SecureChannel)? =
      try handler.security?.makeChannel(host ?? literal, loop.records.output)
    let slot: UInt32 = try loop.driver.connect(to: address, from: local).get(
      "connect to \(address)", address.isName ? address : local ?? address, on: loop)
    guard let state = unsafe insert(slot, handler, phase: .connecting) else {
      throw AloftError(.system, errno: ENOMEM, "connect to \(address): no memory")
    }
    unsafe state.pointee.flags.insert(.outgoing)
    if handler.settings.keepAliveSeconds > 0, literal != nil {
      loop.driver.setKeepAlive(seconds: handler.settings.keepAliveSeconds, of: slot)
    }
    if let channel { unsafe loop.records.attach(channel, slot, state) }
    unsafe loop.timeouts.update(slot, state)
    return unsafe id(slot, state)
  }

  /// Makes a connection of one end of a pipe. If that fails, closes the descriptor and returns nil.
  package func adopt(pipe descriptor: Int32, _ handler: ConnectionHandler) -> ConnectionID? {
    guard loop.isRunning, case .success(let slot) = loop.driver.adopt(descriptor: descriptor) else {
      loop.driver.discard(descriptor: descriptor)
      return nil
    }
    handler.isInternal = true
    return unsafe insert(slot, handler, phase: .open).map { unsafe id(slot, $0) }
  }

  // MARK: Handlers

  /// Replaces the connection's handler. Within `received`, the new one gets the bytes that follow.
  /// A handler with another framing may only be set between frames, in `received` or `opened`.
  package func setHandler(_ id: ConnectionID, _ handler: ConnectionHandler) {
    guard let state = unsafe find(id), let old = unsafe state.pointee.handler else { return }
    loop.readClockBetweenTurns()
    // A changed timeout counts from now, because the connection may have been idle for longer.
    let before: ConnectionSettings = unsafe old._withUnsafeGuaranteedRef { $0.settings }
    let after: ConnectionSettings = handler.settings
    if before.idleTimeout != after.idleTimeout { unsafe state.pointee.activity = loop.tickBits }
    if before.stallTimeout != after.stallTimeout { unsafe state.pointee.progress = loop.tickBits }
    if before.keepAliveSeconds != after.keepAliveSeconds {
      loop.driver.setKeepAlive(seconds: after.keepAliveSeconds, of: id.slot)
    }
    unsafe state.pointee.handler = .passRetained(handler)
    unsafe storage.replaced.append(old)
    if after.readsOnIfOutgoing, unsafe state.pointee.flags.contains(.outgoing) {
      unsafe loop.reader.endPauseByOutput(id.slot, state)
    }
    unsafe loop.timeouts.update(id.slot, state)
    if loop.hasReservedOutput { loop.outputReserve.refill(id) }
  }

  @inline(__always)
  func releaseReplacedHandlers() {
    while let handler = unsafe storage.replaced.popLast() { unsafe handler.release() }
  }

  // MARK: Closing

  /// Sends the queued output, and then closes. No more input is read.
  package func close(_ id: ConnectionID) {
    loop.posts.performCallsOfAllTasks(on: id)
    if let state = unsafe find(id) { unsafe close(id.slot, state, .local) }
  }

  func close(_ slot: UInt32, _ state: ConnectionState.Pointer, _ reason: CloseReason) {
    if unsafe state.pointee.phase == .connecting || state.pointee.phase == .securing {
      return unsafe drop(slot, state, reason)
    }
    guard unsafe state.pointee.phase == .open else { return }
    unsafe loop.closeReports.savePeer(slot, state)
    if loop.hasReservedOutput, unsafe loop.outputReserve.postpone(.close, of: id(slot, state)) {
      // Reading continues, because a peer that can't send may not read either.
      unsafe state.pointee.phase = .closing
      unsafe state.pointee.setReason(reason)
      unsafe state.pointee.flags.insert(.pausedByOutput)
      return loop.output.enqueue(.resume, slot)
    }
    unsafe loop.records.finishWriting(slot, state)
    guard unsafe state.pointee.phase == .open else { return }
    // From here on, the driver discards the peer's input.
    unsafe state.pointee.phase = .closing
    unsafe state.pointee.setReason(reason)
    unsafe loop.output.enqueueClose(slot, state)
  }

  /// Closes at once with RST, and discards the queued output.
  package func reset(_ id: ConnectionID, because reason: CloseReason = .local) {
    guard let state = unsafe find(id) else { return }
    // As on a plain connection, this iteration's writes still reach the kernel.
    if unsafe state.pointee.flags.contains(.secured) { loop.records.encryptGathered() }
    unsafe drop(id.slot, state, reason, .reset)
  }

  /// Closes the socket at once. The handler's `closed` follows.
  func drop(
    _ slot: UInt32, _ state: ConnectionState.Pointer, _ reason: CloseReason,
    _ kind: OperationKind = .drop
  ) {
    guard unsafe state.pointee.isAlive else { return }
    var kind: OperationKind = kind
    if reason == .idleTimeout || reason == .shutdown, unsafe state.pointee.phase == .open {
      kind = unsafe prepareCutOff(slot, state)
      guard unsafe state.pointee.phase != .dead else { return }
    }
    unsafe loop.closeReports.savePeer(slot, state)
    unsafe state.pointee.phase = .dead
    unsafe state.pointee.setReason(reason)
    unsafe loop.closeReports.willClose(slot, state)
    unsafe loop.closeReports.add(slot, state)
    loop.output.enqueue(kind, slot)
  }

  /// A connection that its program hasn't closed is reset, without TLS's close_notify, unless its
  /// output is known to be complete.
  private func prepareCutOff(_ slot: UInt32, _ state: ConnectionState.Pointer) -> OperationKind {
    guard unsafe state.pointee.flags.contains(.ending) || state.pointee.isOutputComplete else {
      if unsafe state.pointee.flags.contains(.secured) { loop.records.encryptGathered() }
      return .reset
    }
    unsafe loop.records.finishWriting(slot, state)
    return .drop
  }
}

extension DriverResult {
  /// Returns the value, or throws an error that names the `action` and the `address` at fault.
  func get(_ action: @autoclosure () -> String, _ address: SocketAddress, on loop: EventLoop)
    throws(AloftError) -> Value
  {
    switch self {
    case .success(let value): return value
    case .failure(-ENOSPC):
      let text: String =
        "\(action()): all \(loop.options.connectionsMax) connections of the event loop are in "
        + "use: close some, or raise connectionsMax"
      throw loop.limits.rejection(
        by: "connectionsMax", AloftError(.connectionLimit, errno: ENOSPC, text))
    case .failure(let status):
      throw AloftError(.system, errno: -status, "\(action()): \(describeErrno(-status))")
    case .invalidAddress(let status):
      let problem: String =
        switch address {
        case _ where status == -ENODEV:
          "this machine has no network interface with the name or number after '%'"
        case .ip(let host, _):
          HostNames.problem(of: host) ?? "an IPv4 or IPv6 address is needed here, not \(host)"
        case .unix: "a path must have 1 to 107 bytes"
        }
      throw AloftError(.invalidAddress, errno: -status, "\(action()): \(problem)")
    }
  }
}
