import AloftSystem

/// What a loop knows of connections from trusted proxies, by slot.
struct ProxiedConnections {
  /// Headers of which only a part has arrived.
  var beginnings: [UInt32: [UInt8]] = [:]
  var addresses: [UInt32: ProxyHeader.Addresses] = [:]

  mutating func remove(_ slot: UInt32) {
    if !beginnings.isEmpty { beginnings[slot] = nil }
    if !addresses.isEmpty { addresses[slot] = nil }
  }
}

/// The PROXY protocol. A connection that waits for its header is `securing` and `unannounced`, and
/// not yet `secured`.
extension EventLoop {
  /// Has an accepted connection wait for its header if the peer is a trusted proxy. False for one
  /// that is to be served directly.
  func awaitProxyHeader(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ handler: ConnectionHandler
  ) -> Bool {
    let proxies: TrustedProxies = .registered(as: handler.settings.trustedProxies)
    let peer: SocketAddress? = driver.name(of: slot, peer: true)
    if let peer, !proxies.contains(peer) { return false }
    unsafe beginUnannounced(slot, state, handler.security)
    // It is gone already, and what it has sent may begin with a header.
    if peer == nil { unsafe drop(slot, state, .system(errno: ECONNRESET), .reset) }
    return true
  }

  func receivedProxyHeader(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ bytes: UnsafeRawBufferPointer
  ) {
    var all: [UInt8] = unsafe hot.pointee.proxied.beginnings.removeValue(forKey: slot) ?? []
    unsafe all.append(contentsOf: bytes)
    switch ProxyHeader.parse(all) {
    case .incomplete: unsafe hot.pointee.proxied.beginnings[slot] = all
    case .invalid: unsafe drop(slot, state, .system(errno: EPROTO), .reset)
    case .complete(let length, let addresses):
      unsafe hot.pointee.proxied.addresses[slot] = addresses
      // The header was incomplete without these bytes, so all that follows it is among them.
      let rest = unsafe UnsafeRawBufferPointer(rebasing: bytes.suffix(all.count - length))
      unsafe beginBehindHeader(slot, state, rest)
    }
  }

  private func beginBehindHeader(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ rest: UnsafeRawBufferPointer
  ) {
    let hasData: Bool = rest.count > 0
    if let security = unsafe state.pointee.handler?._withUnsafeGuaranteedRef({ $0.security }) {
      if let source = unsafe hot.pointee.proxied.addresses[slot]?.source, security.refused != nil {
        unsafe hot.pointee.secure.strangers[slot] = source
      }
      unsafe beginHandshake(slot, state, security)
      if hasData, unsafe state.pointee.phase == .securing {
        unsafe receivedInHandshake(slot, state, rest)
      }
      return
    }
    unsafe state.pointee.flags.remove(.unannounced)
    unsafe state.pointee.phase = .open
    unsafe state.pointee.progress = UInt32(truncatingIfNeeded: hot.pointee.tick)
    unsafe announce(slot, state)
    if hasData, unsafe state.pointee.phase == .open { unsafe deliver(slot, state, rest) }
  }
}
