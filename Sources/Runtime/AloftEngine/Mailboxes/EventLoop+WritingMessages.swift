package import AloftQueue

/// Messages as output: sent from where they lie.
///
/// An operation points to a message's bytes, and the batch keeps a reference until the driver has
/// carried it out. What the socket does not take then, the driver copies to the connection's queue,
/// which `queuedMax` bounds: no message is held for a slow peer.
extension EventLoop {
  /// A message up to this size that follows others to the same connection in the same turn is
  /// copied behind them: the system takes 20 to 60 ns longer over a piece of its own, up to here
  /// (at 2,048 bytes it is even).
  package static let stagedMax = 1_024

  /// Any thread: writes or posts a message, and takes over the caller's reference if it is
  /// accepted, else not. The caller may ignore the result: see `preventGap`.
  @inline(__always)
  package static func write(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult {
    guard let owner = unsafe LoopTable.owner(of: id) else {
      return PostedCall.write(.write(block), to: id)
    }
    return unsafe owner._withUnsafeGuaranteedRef { $0.writeForProgram(id, adopting: block) }
  }

  /// The same with a frame. See `writeFrame(_:adopting:)`.
  @inline(__always)
  package static func writeFrame(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult {
    guard let owner = unsafe LoopTable.owner(of: id) else {
      return PostedCall.writeFrame(adopting: block, to: id)
    }
    return unsafe owner._withUnsafeGuaranteedRef { $0.writeFrameForProgram(id, adopting: block) }
  }

  @inline(__always)
  package func writeForProgram(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult {
    let result: WriteResult = write(id, adopting: block)
    if result == .accepted { return result }
    return preventGap(after: result, id, adopting: block, asFrame: false)
  }

  @inline(__always)
  package func writeFrameForProgram(
    _ id: ConnectionID, adopting block: MessageBlock
  ) -> WriteResult {
    let result: WriteResult = writeFrame(id, adopting: block)
    if result == .accepted { return result }
    return preventGap(after: result, id, adopting: block, asFrame: true)
  }

  /// Writes a message on this loop. The caller sees to a refusal.
  package func write(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult {
    posts.performCallsOfCurrentTask(on: id)
    guard let state = unsafe find(id), unsafe state.pointee.phase == .open,
      unsafe state.pointee.flags.isDisjoint(with: .hindersWrites),
      let handler = unsafe state.pointee.handler
    else { return writeSecured(id, adopting: block) }
    let limit = unsafe handler._withUnsafeGuaranteedRef { $0.uncheckedBytesMax }
    let count = unsafe Int(block.header.pointee.count)
    guard unsafe hasRoom(for: count, id.slot, state, limit: Int(limit)) else {
      return unsafe refusal(state)
    }
    unsafe add(id.slot, state, block)
    if !activity.isInTurn { writtenBetweenTurns() }
    return .accepted
  }

  /// A frame: four bytes of length, big-endian, and the message; both or neither.
  package func writeFrame(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult {
    posts.performCallsOfCurrentTask(on: id)
    guard let state = unsafe find(id), unsafe state.pointee.phase == .open,
      unsafe state.pointee.flags.isDisjoint(with: .hindersWrites),
      let handler = unsafe state.pointee.handler
    else { return writeSecured(id, adopting: block, asFrame: true) }
    let limit = unsafe handler._withUnsafeGuaranteedRef { $0.uncheckedBytesMax }
    let count = unsafe block.header.pointee.count
    guard unsafe hasRoom(for: Int(count) + 4, id.slot, state, limit: Int(limit)) else {
      return unsafe refusal(state)
    }
    var length = count.bigEndian
    statistics.bytesWritten.add(4)
    unsafe withUnsafeBytes(of: &length) {
      unsafe stage(
        id.slot, state, $0.baseAddress.unsafelyUnwrapped.assumingMemoryBound(to: UInt8.self), 4)
    }
    unsafe add(id.slot, state, block)
    if !activity.isInTurn { writtenBetweenTurns() }
    return .accepted
  }

  /// The message, given up: for callers who have no use for one that was not accepted.
  package func write(_ id: ConnectionID, _ message: consuming Message) -> WriteResult {
    let block = message.take()
    let result = write(id, adopting: block)
    if result != .accepted { MessageBlock.release(block) }
    return result
  }

  @inline(__always)
  func add(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ block: MessageBlock
  ) {
    let count = unsafe Int(block.header.pointee.count)
    let start = unsafe UnsafePointer(block.header.pointee.bytes.assumingMemoryBound(to: UInt8.self))
    statistics.bytesWritten.add(UInt64(count))
    if unsafe count <= Self.stagedMax && (count == 0 || isFollowing(state)) {
      statistics.messagesStaged.add(1)
      if count > 0 { unsafe stage(slot, state, start, count) }
      MessageBlock.release(block)
      return
    }
    statistics.messagesPointed.add(1)
    if unsafe hot.pointee.batch.heldCount == OperationBatch.operationsMax { submit() }
    unsafe hot.pointee.batch.held[hot.pointee.batch.heldCount] = block
    unsafe hot.pointee.batch.heldCount &+= 1
    unsafe gather(slot, state, start, count)
  }

  /// Whether this turn has something for the connection already.
  @inline(__always)
  private func isFollowing(_ state: UnsafeMutablePointer<ConnectionState>) -> Bool {
    unsafe state.pointee.batch == hot.pointee.batchNumber
  }
}
