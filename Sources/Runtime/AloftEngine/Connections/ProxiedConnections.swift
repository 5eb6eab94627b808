import AloftSystem

/// The PROXY protocol. A connection that waits for its header is in the phase `securing`, and has
/// the flag `unannounced`, but not `secured`.
struct ProxiedConnections {
  struct Storage {
    /// The headers of which only a part has arrived, and the addresses of whole ones, by slot.
    fileprivate var partialHeaders: [UInt32: [UInt8]] = [:]
    fileprivate var addresses: [UInt32: ProxyHeader.Addresses] = [:]
  }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.proxyStorage }
    nonmutating _modify { yield &loop.proxyStorage }
  }

  func addresses(of slot: UInt32) -> ProxyHeader.Addresses? { storage.addresses[slot] }

  func remove(_ slot: UInt32) {
    if !storage.partialHeaders.isEmpty { storage.partialHeaders[slot] = nil }
    if !storage.addresses.isEmpty { storage.addresses[slot] = nil }
  }

  /// Makes an accepted connection wait for a header. Returns false if its peer is no trusted proxy.
  func awaitHeader(_ slot: UInt32, _ state: ConnectionState.Pointer, _ handler: ConnectionHandler)
    -> Bool
  {
    let proxies: TrustedProxies = .registered(as: handler.settings.trustedProxies)
    let peer: SocketAddress? = loop.driver.name(of: slot, peer: true)
    if let peer, !proxies.contains(peer) { return false }
    unsafe loop.handshakes.withhold(slot, state, handler.security)
    // The peer is already gone, and its input may begin with a header.
    if peer == nil { unsafe loop.connections.drop(slot, state, .system(errno: ECONNRESET), .reset) }
    return true
  }

  func received(_ slot: UInt32, _ state: ConnectionState.Pointer, _ bytes: UnsafeRawBufferPointer) {
    var all: [UInt8] = storage.partialHeaders.removeValue(forKey: slot) ?? []
    unsafe all.append(contentsOf: bytes)
    switch ProxyHeader.parse(all) {
    case .incomplete: storage.partialHeaders[slot] = all
    case .invalid: unsafe loop.connections.drop(slot, state, .system(errno: EPROTO), .reset)
    case .complete(let length, let addresses):
      storage.addresses[slot] = addresses
      // The header was incomplete without these bytes, so they contain all that follows it.
      unsafe open(slot, state, UnsafeRawBufferPointer(rebasing: bytes.suffix(all.count - length)))
    }
  }

  private func open(
    _ slot: UInt32, _ state: ConnectionState.Pointer, _ rest: UnsafeRawBufferPointer
  ) {
    guard let security: ConnectionSecurity = unsafe state.pointee.security else {
      unsafe loop.connectionEvents.open(slot, state)
      guard rest.count > 0, unsafe state.pointee.phase == .open else { return }
      return unsafe loop.reader.deliver(slot, state, rest)
    }
    unsafe loop.handshakes.accept(slot, state, security, client: addresses(of: slot)?.source)
    guard rest.count > 0, unsafe state.pointee.phase == .securing else { return }
    unsafe loop.handshakes.received(slot, state, rest)
  }
}
