package import AloftQueue

/// Writes whose results a program may ignore. No peer gets later bytes after it has missed some,
/// unless the program has `writable` to repeat them, or has chosen `skipsWhenFull`.
extension EventLoop {
  /// The largest message that may exceed the queue's limit behind other output.
  static var excessBytesMax: Int { 1 << 30 }

  /// Returns the result for the program. After `wouldBlock`, the connection may be reset.
  @inline(never)
  func preventGap(
    after result: WriteResult, _ id: ConnectionID, _ bytes: UnsafeRawBufferPointer, asFrame: Bool
  ) -> WriteResult {
    guard result == .wouldBlock, let state = unsafe find(id),
      let handler: ConnectionHandler = handler(of: id), !canRetry(handler),
      !handler.settings.skipsWhenFull
    else { return result }
    // Up to the high-water mark the handler is given requests, so their answers must be taken.
    let mark: UInt32 = min(handler.settings.highWater, handler.settings.queuedMax)
    guard bytes.count <= Self.excessBytesMax else { return refuseWrite(to: id) }
    guard queuedBytes(id) <= mark else {
      if !asFrame, unsafe reserveIfPosted(bytes, for: id) { return .accepted }
      return refuseWrite(to: id)
    }
    if asFrame {
      var length: UInt32 = UInt32(bytes.count).bigEndian
      unsafe withUnsafeBytes(of: &length) { unsafe addUnchecked(id.slot, state, $0) }
    }
    unsafe addUnchecked(id.slot, state, bytes)
    if !activity.isInTurn { writtenBetweenTurns() }
    return .accepted
  }

  /// The same for a message, whose reference is taken over if it is accepted.
  @inline(never)
  package func preventGap(
    after result: WriteResult, _ id: ConnectionID, adopting block: MessageBlock, asFrame: Bool
  ) -> WriteResult {
    let bytes = unsafe UnsafeRawBufferPointer(
      start: block.header.pointee.bytes, count: block.byteCount)
    let last: WriteResult = unsafe preventGap(after: result, id, bytes, asFrame: asFrame)
    guard last == .accepted else { return last }
    // Bytes that lie in the arena aren't copied before this.
    submit()
    MessageBlock.release(block)
    return last
  }

  /// A write has found no room: resets the connection, unless the program sees to that.
  package func refuseWrite(to id: ConnectionID) -> WriteResult {
    if handler(of: id).map(canRetry) == false { resetUnlessSkipping(id) }
    return isOpen(id) ? .wouldBlock : .closed
  }

  /// Whether the program learns that the present write has found no room, and when to retry it.
  private func canRetry(_ handler: ConnectionHandler) -> Bool {
    handler.hasWritable && posts.activity != .write
  }

  /// Puts a copy of posted output behind the full queue, if its sender was promised room. A
  /// WebSocket frame or an HTTP chunk is made only on the loop, so no message exists before this.
  private func reserveIfPosted(_ bytes: UnsafeRawBufferPointer, for id: ConnectionID) -> Bool {
    guard posts.activity == .write else { return false }
    let block: MessageBlock = unsafe Self.newMessage(copying: bytes)
    defer { MessageBlock.release(block) }
    return outputReserve.keep(block, for: id, isBroadcast: false)
  }

  private func addUnchecked(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ bytes: UnsafeRawBufferPointer
  ) {
    if unsafe state.pointee.flags.contains(.secured) {
      unsafe gatherPlain(slot, state, bytes)
    } else {
      unsafe add(slot, state, bytes)
    }
  }
}
