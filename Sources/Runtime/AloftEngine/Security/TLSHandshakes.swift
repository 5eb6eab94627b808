import AloftAtomics
import AloftSystem

/// The TLS handshakes of one loop. A handler learns of a connection when its handshake is complete.
///
/// Handshakes get a bounded part of each iteration, so that a crowd of new clients doesn't delay
/// open connections, timers and jobs.
package struct TLSHandshakes {
  struct Storage {
    fileprivate var queue: HandshakeQueue = .init()
    fileprivate var acceptedCount: Int = 0
    /// The clients' addresses by slot, if the program wants to know of failed handshakes.
    fileprivate var clients: [UInt32: SocketAddress] = [:]
  }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.handshakeStorage }
    nonmutating _modify { yield &loop.handshakeStorage }
  }

  /// The number of accepted connections whose handshakes are under way.
  var acceptedCount: Int { storage.acceptedCount }
  @inline(__always) var hasWaiting: Bool { storage.queue.count > 0 }
  @inline(__always) var needsService: Bool { storage.queue.spent > 0 || hasWaiting }

  // MARK: Beginning

  /// Withholds an accepted connection from its handler, at most for the handshake's timeout.
  func withhold(_ slot: UInt32, _ state: ConnectionState.Pointer, _ security: ConnectionSecurity?) {
    unsafe state.pointee.flags.insert(.unannounced)
    unsafe state.pointee.phase = .securing
    unsafe loop.timeouts.update(slot, state)
    guard let security else { return }
    storage.acceptedCount += 1
    // A socket forgets its peer's address when that peer resets the connection.
    if security.refused != nil { storage.clients[slot] = loop.driver.name(of: slot, peer: true) }
  }

  /// Gives a withheld connection its channel. `client` is the address from a PROXY header.
  func accept(
    _ slot: UInt32, _ state: ConnectionState.Pointer, _ security: ConnectionSecurity,
    client: SocketAddress? = nil
  ) {
    if let client, security.refused != nil { storage.clients[slot] = client }
    guard let channel = try? security.makeChannel(nil, loop.records.output)
    else { return unsafe loop.connections.drop(slot, state, .system(errno: ENOMEM), .reset) }
    unsafe loop.records.attach(channel, slot, state)
  }

  /// Begins the handshake of an outgoing connection whose socket has connected.
  func connect(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    unsafe state.pointee.phase = .securing
    // A connect timeout covers the handshake too, and has already begun.
    if unsafe state.pointee.settings?.connectTimeout == 0 {
      unsafe state.pointee.progress = loop.tickBits
    }
    unsafe loop.timeouts.update(slot, state)
    loop.records.encryptGathered()
    if let channel = loop.records.channel(at: slot) { unsafe advance(slot, state, channel) }
  }

  // MARK: Steps

  /// Continues a handshake now if the iteration has time for it, and otherwise queues the bytes.
  func received(_ slot: UInt32, _ state: ConnectionState.Pointer, _ bytes: UnsafeRawBufferPointer) {
    if !hasWaiting, storage.queue.hasTime { return unsafe loop.records.decrypt(slot, state, bytes) }
    let id: ConnectionID = unsafe loop.connections.id(slot, state)
    let hasBegun: Bool = unsafe state.pointee.flags.contains(.handshakeBegun)
    let kept: Int = unsafe storage.queue.keep([UInt8](bytes), of: id, hasBegun: hasBegun)
    if kept > HandshakeQueue.keptBytesMax { serve(id) }
  }

  /// Serves queued handshakes for the rest of this iteration's share, and resets that share.
  @inline(never)
  func serveWaiting() {
    while storage.queue.hasTime, let id: ConnectionID = storage.queue.next() { serve(id) }
    storage.queue.spent = 0
  }

  /// Called when a socket has ended or failed. The queued bytes may complete a handshake that has
  /// begun, and be followed by data. For any other handshake the work would be wasted.
  func serveBeforeEnd(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard unsafe state.pointee.flags.contains(.handshakeBegun) else { return }
    unsafe serve(loop.connections.id(slot, state))
  }

  private func serve(_ id: ConnectionID) {
    guard let bytes: [UInt8] = storage.queue.take(id), let state = unsafe loop.connections.find(id),
      unsafe state.pointee.phase == .securing
    else { return }
    unsafe bytes.withUnsafeBytes { unsafe loop.records.decrypt(id.slot, state, $0) }
  }

  /// Counts nanoseconds towards the handshakes' share of this iteration.
  package func spend(_ duration: UInt64) { storage.queue.spent &+= duration }

  /// Takes the next step of a handshake, with the input that its channel has.
  func advance(_ slot: UInt32, _ state: ConnectionState.Pointer, _ channel: any SecureChannel) {
    let start: UInt64 = loop.driver.now()
    let step: SecureStep = channel.shakeHands()
    spend(loop.driver.now().saturatingMinus(start))
    if loop.records.output.count > 0 { unsafe state.pointee.flags.insert(.handshakeBegun) }
    unsafe loop.records.sendOutput(slot, state)
    loop.records.output.trim()
    guard unsafe state.pointee.phase == .securing else { return }
    switch step {
    case .needsMore: break
    case .ended, .failed: unsafe loop.records.fail(slot, state)
    case .done:
      if unsafe state.pointee.flags.contains(.unannounced) { _ = endAccepted(slot) }
      unsafe loop.connectionEvents.open(slot, state)
    }
  }

  // MARK: Ending

  func remove(_ id: ConnectionID) { _ = storage.queue.take(id) }

  /// Returns the client's address, if it was saved.
  private func endAccepted(_ slot: UInt32) -> SocketAddress? {
    storage.acceptedCount -= 1
    assert(storage.acceptedCount >= 0, "a handshake has ended twice")
    return storage.clients.removeValue(forKey: slot)
  }

  /// Reports the end of a withheld connection, of which its handler has never learnt.
  func reportFailure(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard let security: ConnectionSecurity = unsafe state.pointee.security else { return }
    let client: SocketAddress? = endAccepted(slot)
    guard let refused = security.refused else { return }
    let text: String =
      switch unsafe state.pointee.closeReason {
      case .system(EPROTO) where unsafe !state.pointee.flags.contains(.secured):
        "the peer is a trusted proxy, and sent no valid PROXY header"
      case .system(let errno): describeErrno(errno)
      case .connectTimeout: "the handshake took longer than \(security.handshakeTimeout) ms"
      case .writeStalled: "the peer took nothing of what was sent"
      default: "the event loop was shut down"
      }
    refused(client, loop.records.channel(at: slot)?.problem ?? text)
  }
}
