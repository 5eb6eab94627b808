/// Handshakes get a bounded part of each turn, so that a crowd of new clients doesn't hold up open
/// connections, timers and jobs.
extension EventLoop {
  /// Goes on with a handshake now if the turn has time for it, else keeps the bytes.
  func receivedInHandshake(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ bytes: UnsafeRawBufferPointer
  ) {
    if unsafe hot.pointee.secure.waiting.count == 0 && hot.pointee.secure.waiting.hasTime {
      return unsafe decrypt(slot, state, bytes)
    }
    let name: ConnectionID = unsafe id(slot, state.pointee.generation)
    let hasBegun: Bool = unsafe state.pointee.flags.contains(.handshakeBegun)
    let copy: [UInt8] = unsafe [UInt8](bytes)
    let kept: Int = unsafe hot.pointee.secure.waiting.keep(copy, of: name, hasBegun: hasBegun)
    if kept > HandshakeQueue.keptBytesMax { serveHandshake(name) }
  }

  /// Once in each turn in which handshakes have had time or wait for it.
  @inline(never)
  func serveHandshakes() {
    while unsafe hot.pointee.secure.waiting.hasTime,
      let name = unsafe hot.pointee.secure.waiting.next()
    {
      serveHandshake(name)
    }
    unsafe hot.pointee.secure.waiting.spent = 0
  }

  /// The socket has ended or failed. What a peer sent before may complete a handshake that has
  /// begun, and be followed by data; for any other the work would be in vain.
  func serveLastOfHandshake(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    guard unsafe state.pointee.flags.contains(.handshakeBegun) else { return }
    unsafe serveHandshake(id(slot, state.pointee.generation))
  }

  private func serveHandshake(_ name: ConnectionID) {
    guard let bytes = unsafe hot.pointee.secure.waiting.take(name), let state = unsafe find(name),
      unsafe state.pointee.phase == .securing
    else { return }
    unsafe bytes.withUnsafeBytes { unsafe decrypt(name.slot, state, $0) }
  }
}
