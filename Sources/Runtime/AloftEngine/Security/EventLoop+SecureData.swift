import AloftQueue

/// Bytes of encrypted connections. Plain connections come here by no way: their path has one branch
/// for it, and where they write none.
extension EventLoop: SecureSink {
  /// What has come for a connection that isn't a plain open one.
  @inline(never)
  func receivedSecured(_ event: Event) {
    guard let state = unsafe hot.pointee.table.find(event.slot),
      unsafe state.pointee.phase == .open || state.pointee.phase == .securing
    else { return }
    statistics.receives.add(1)
    statistics.bytesReceived.add(UInt64(event.length))
    let bytes = unsafe UnsafeRawBufferPointer(start: event.data, count: Int(event.length))
    if unsafe state.pointee.phase == .open {
      unsafe decrypt(event.slot, state, bytes)
    } else if unsafe state.pointee.flags.contains(.secured) {
      unsafe receivedInHandshake(event.slot, state, bytes)
    } else {
      unsafe receivedProxyHeader(event.slot, state, bytes)
    }
  }

  /// Hands bytes to the connection's channel, and what that makes of them to its handler.
  func decrypt(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ bytes: UnsafeRawBufferPointer
  ) {
    guard let channel = unsafe hot.pointee.secure[slot] else { return }
    // What was written before comes before what the channel answers.
    encryptGathered()
    unsafe channel.receive(bytes)
    // What is left when the connection closes half-way is nobody's.
    defer { unsafe channel.receive(UnsafeRawBufferPointer(start: nil, count: 0)) }
    if unsafe state.pointee.phase == .securing { unsafe shakeHands(slot, state, channel) }
    unsafe state.pointee.activity = UInt32(truncatingIfNeeded: hot.pointee.tick)
    while unsafe state.pointee.phase == .open && !state.pointee.flags.contains(.peerEnded) {
      encryptGathered()
      let (count, step) = unsafe channel.read(into: hot.pointee.secure.input)
      unsafe sendSecured(slot, state)
      if count > 0, unsafe state.pointee.phase == .open {
        let plain = unsafe hot.pointee.secure.input[..<count]
        unsafe deliver(slot, state, UnsafeRawBufferPointer(rebasing: plain))
      }
      switch step {
      case .done: continue
      case .needsMore: return
      case .ended: return unsafe peerEnded(slot, state)
      case .failed: return unsafe failSecured(slot, state)
      }
    }
  }

  /// A write on a connection that isn't a plain open one.
  @inline(never)
  func writeSecured(
    _ id: ConnectionID, _ bytes: UnsafeRawBufferPointer, asFrame: Bool = false
  ) -> WriteResult {
    guard let state = unsafe find(id), unsafe state.pointee.phase == .open,
      unsafe state.pointee.flags.contains(.secured),
      unsafe !state.pointee.flags.contains(.sealed),
      unsafe !state.pointee.flags.contains(.ending), let handler = unsafe state.pointee.handler
    else {
      shutdown.noteRefusedWrite(to: id)
      return .closed
    }
    let limit = unsafe Int(handler._withUnsafeGuaranteedRef { $0.uncheckedBytesMax })
    let count = bytes.count + (asFrame ? 4 : 0)
    if queuedBytes(id) + count > limit, unsafe !makeRoom(for: count, id.slot, state) {
      return unsafe refusal(state)
    }
    if asFrame {
      var length = UInt32(truncatingIfNeeded: bytes.count).bigEndian
      unsafe withUnsafeBytes(of: &length) { unsafe gatherPlain(id.slot, state, $0) }
    }
    unsafe gatherPlain(id.slot, state, bytes)
    if !activity.isInTurn { writtenBetweenTurns() }
    return .accepted
  }

  /// The same with a message, whose reference is taken over if it is accepted.
  func writeSecured(
    _ id: ConnectionID, adopting block: MessageBlock, asFrame: Bool = false
  ) -> WriteResult {
    let bytes = unsafe UnsafeRawBufferPointer(
      start: block.header.pointee.bytes, count: Int(block.header.pointee.count))
    let result = unsafe writeSecured(id, bytes, asFrame: asFrame)
    if result == .accepted { MessageBlock.release(block) }
    return result
  }

  func gatherPlain(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ bytes: UnsafeRawBufferPointer
  ) {
    if unsafe hot.pointee.secure.gatheredSlot != slot { encryptGathered() }
    var rest = unsafe bytes[...]
    while unsafe !rest.isEmpty {
      let record = unsafe UnsafeRawBufferPointer(rebasing: rest.prefix(SecureRoom.recordBytes))
      if unsafe hot.pointee.secure.gathered == 0 && record.count == SecureRoom.recordBytes {
        unsafe encrypt(slot, state, record)
        unsafe rest = rest.dropFirst(record.count)
      } else {
        let part = unsafe hot.pointee.secure.gather(slot, record)
        unsafe rest = rest.dropFirst(part)
        if unsafe hot.pointee.secure.gathered == SecureRoom.recordBytes { encryptGathered() }
      }
    }
  }

  /// Makes a record of what has been written on one connection.
  func encryptGathered() {
    guard unsafe hot.pointee.secure.gathered > 0 else { return }
    let slot = unsafe hot.pointee.secure.gatheredSlot
    let bytes = unsafe hot.pointee.secure.takeGathered()
    // It may have been reset since.
    guard let state = unsafe hot.pointee.table.find(slot), unsafe state.pointee.phase == .open
    else { return }
    unsafe encrypt(slot, state, bytes)
  }

  private func encrypt(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ bytes: UnsafeRawBufferPointer
  ) {
    guard unsafe state.pointee.phase == .open, let channel = unsafe hot.pointee.secure[slot] else {
      return
    }
    let output = unsafe hot.pointee.secure.output
    unsafe hot.pointee.secure.encryptedSlot = slot
    unsafe output.sink = self
    let isWritten = unsafe channel.write(bytes)
    unsafe output.sink = nil
    unsafe sendSecured(slot, state)
    if !isWritten { unsafe failSecured(slot, state) }
  }

  /// A long record of the connection whose bytes are being encrypted. It goes out in the middle of
  /// a turn, as a write does that is too long to be copied.
  package func send(record: UnsafeRawBufferPointer) {
    let slot = unsafe hot.pointee.secure.encryptedSlot
    guard let state = unsafe hot.pointee.table.find(slot), unsafe state.pointee.phase == .open,
      let start = record.baseAddress
    else { return }
    statistics.bytesWritten.add(UInt64(record.count))
    unsafe gather(slot, state, start.assumingMemoryBound(to: UInt8.self), record.count)
    submit()
  }

  /// Sends what a channel has for its peer.
  func sendSecured(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    let bytes = unsafe hot.pointee.secure.output.take()
    guard let start = bytes.baseAddress, bytes.count > 0,
      unsafe state.pointee.phase == .open || state.pointee.phase == .securing
    else { return }
    statistics.bytesWritten.add(UInt64(bytes.count))
    unsafe stage(slot, state, start.assumingMemoryBound(to: UInt8.self), bytes.count)
  }

  /// Sends what was written, and tells the peer that it was all; once.
  func finishSecured(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    encryptGathered()
    guard unsafe state.pointee.phase == .open && !state.pointee.flags.contains(.ending),
      let channel = unsafe hot.pointee.secure[slot]
    else { return }
    channel.finishWriting()
    unsafe sendSecured(slot, state)
  }
}
