import AloftAtomics
import AloftSystem

/// The beginning and the end of encrypted connections. Handlers hear of one when its handshake is
/// complete, and see plain bytes from then on.
extension EventLoop {
  /// Whether another accepted connection may begin its handshake. If not it is reset, and its
  /// handler told, once until there is room again.
  func hasRoomForHandshake(
    _ slot: UInt32, listener: UInt16, _ handler: ConnectionHandler, _ security: ConnectionSecurity
  ) -> Bool {
    if unsafe hot.pointee.secure.handshakes < security.handshakesMax { return true }
    unsafe enqueue(Operation(.reset, slot: slot))
    unsafe refused(Event(.refused, tag: listener, status: -EBUSY))
    return false
  }

  /// Keeps an accepted connection from its handler, for the handshake's time-out at most.
  func beginUnannounced(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ security: ConnectionSecurity?
  ) {
    unsafe state.pointee.flags.insert(.unannounced)
    unsafe state.pointee.phase = .securing
    unsafe watchTime(slot, state)
    guard let security else { return }
    unsafe hot.pointee.secure.handshakes += 1
    // The socket forgets it when the peer resets the connection.
    if security.refused != nil {
      unsafe hot.pointee.secure.strangers[slot] = driver.name(of: slot, peer: true)
    }
  }

  /// Gives an accepted connection its channel.
  func beginHandshake(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ security: ConnectionSecurity
  ) {
    let channel: any SecureChannel
    do throws(AloftError) {
      channel = try security.makeChannel(nil, unsafe hot.pointee.secure.output)
    } catch {
      unsafe drop(slot, state, .system(errno: ENOMEM), .reset)
      return
    }
    unsafe hot.pointee.secure.insert(slot, channel)
    unsafe state.pointee.flags.insert(.secured)
  }

  /// Goes on with the handshake, also to begin it.
  func shakeHands(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ channel: any SecureChannel
  ) {
    let start: UInt64 = driver.now()
    let step = channel.shakeHands()
    let duration: UInt64 = driver.now().saturatingMinus(start)
    unsafe hot.pointee.secure.waiting.spent &+= duration
    if unsafe hot.pointee.secure.output.count > 0 {
      unsafe state.pointee.flags.insert(.handshakeBegun)
    }
    unsafe sendSecured(slot, state)
    unsafe hot.pointee.secure.output.trim()
    guard unsafe state.pointee.phase == .securing else { return }
    switch step {
    case .needsMore: break
    case .ended, .failed: unsafe failSecured(slot, state)
    case .done:
      if unsafe state.pointee.flags.contains(.unannounced) {
        unsafe state.pointee.flags.remove(.unannounced)
        unsafe hot.pointee.secure.handshakes -= 1
        unsafe hot.pointee.secure.strangers.removeValue(forKey: slot)
      }
      unsafe state.pointee.phase = .open
      unsafe state.pointee.progress = UInt32(truncatingIfNeeded: hot.pointee.tick)
      unsafe announce(slot, state)
    }
  }

  /// The encryption is at an end. The peer gets the alert that says why, and then the end.
  func failSecured(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    guard unsafe state.pointee.phase == .securing || state.pointee.phase == .open else { return }
    unsafe state.pointee.phase = .closing
    unsafe state.pointee.setReason(.system(errno: EPROTO))
    unsafe enqueueClose(Operation(.close, slot: slot))
  }

  /// An accepted connection has ended that no handler has heard of.
  func endUnannounced(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    guard let security = unsafe state.pointee.handler?._withUnsafeGuaranteedRef({ $0.security })
    else { return }
    unsafe hot.pointee.secure.handshakes -= 1
    let peer = unsafe hot.pointee.secure.strangers.removeValue(forKey: slot)
    guard let refused = security.refused else { return }
    let reason = unsafe state.pointee.closeReason
    if reason == .system(errno: EPROTO), unsafe !state.pointee.flags.contains(.secured) {
      return refused(peer, "the peer is a trusted proxy, and sent no valid PROXY header")
    }
    refused(peer, unsafe hot.pointee.secure[slot]?.problem ?? Self.text(reason, security))
  }

  private static func text(_ reason: CloseReason, _ security: ConnectionSecurity) -> String {
    switch reason {
    case .system(let errno): describeErrno(errno)
    case .connectTimeout: "the handshake took longer than \(security.handshakeTimeout) ms"
    case .writeStalled: "the peer took nothing of what was sent"
    default: "the event loop was shut down"
    }
  }

  /// Why the encryption of a connection has failed, in words; nil if it hasn't. Until `closed`
  /// returns.
  package func securityProblem(of id: ConnectionID) -> String? {
    guard let state = unsafe find(id), unsafe state.pointee.flags.contains(.secured) else {
      return nil
    }
    return unsafe hot.pointee.secure[id.slot]?.problem
  }

  /// Until `closed` returns; nil for a plain connection.
  package func secureChannel(of id: ConnectionID) -> (any SecureChannel)? {
    guard let state = unsafe find(id), unsafe state.pointee.flags.contains(.secured) else {
      return nil
    }
    return unsafe hot.pointee.secure[id.slot]
  }

  /// The peer's side of the socket has ended. Without a word of it within the encryption somebody
  /// between the two may have cut the stream, and it must not look complete.
  func socketEnded(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    guard unsafe !state.pointee.flags.contains(.peerEnded),
      unsafe state.pointee.phase == .open || state.pointee.phase == .securing
    else { return }
    unsafe hot.pointee.secure[slot]?.socketEnded()
    unsafe HeldFrames(self, slot, state).deliverUnanswered()
    // Nor must this side's output, to a peer that doesn't insist on close_notify either.
    let isCut: Bool = unsafe state.pointee.phase == .open && !state.pointee.flags.contains(.ending)
    let isComplete: Bool =
      unsafe state.pointee.handler?._withUnsafeGuaranteedRef { $0.isOutputComplete } == true
    unsafe drop(slot, state, .system(errno: ECONNRESET), isCut && !isComplete ? .reset : .drop)
  }
}
