package import AloftQueue
import AloftSystem
import Synchronization

/// Accepts writes on one loop's connections, up to their queues' limits, for the `OutputBatch`.
///
/// A write takes all of its bytes or none. A frame is a big-endian length of four bytes, followed
/// by the payload. A write that adopts a block takes over the caller's reference if it is accepted.
/// The caller of `write` or `writeFrame` handles a rejection. The variants `ForProgram` are for
/// callers that may ignore it, and use `RejectedWrites`.
@usableFromInline
package struct ConnectionWriter {
  /// The most bytes of one write, because queues count in 32 bits and allocate whole pages.
  private static var writeBytesMax: Int { Int(UInt32.max) - (64 << 10) }

  @usableFromInline let loop: EventLoop

  @inlinable init(loop: EventLoop) { self.loop = loop }

  // MARK: Bytes, which the caller may reuse at once

  package func write(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) -> WriteResult {
    unsafe write(id, bytes, asFrame: false) { $0 }
  }

  package func writeFrame(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) -> WriteResult {
    unsafe write(id, bytes, asFrame: true) { $0 }
  }

  package func writeForProgram(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) -> WriteResult {
    unsafe write(id, bytes, asFrame: false) {
      unsafe loop.rejectedWrites.preventGap(after: $0, id, bytes, asFrame: false)
    }
  }

  package func writeFrameForProgram(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer)
    -> WriteResult
  {
    unsafe write(id, bytes, asFrame: true) {
      unsafe loop.rejectedWrites.preventGap(after: $0, id, bytes, asFrame: true)
    }
  }

  /// `checked` gets every result except that of an accepted write on a plain connection.
  @inline(__always)
  private func write(
    _ id: ConnectionID, _ bytes: UnsafeRawBufferPointer, asFrame: Bool,
    checked: (WriteResult) -> WriteResult
  ) -> WriteResult {
    guard let (state, limit) = unsafe findPlain(id)
    else { return unsafe checked(writeEncrypted(id, bytes, asFrame: asFrame)) }
    guard unsafe hasCapacity(for: bytes.count + (asFrame ? 4 : 0), id.slot, state, limit)
    else { return unsafe checked(rejection(state)) }
    if asFrame { unsafe loop.output.addLength(id.slot, state, bytes.count) }
    unsafe loop.output.add(id.slot, state, bytes)
    loop.output.submitIfBetweenTurns()
    return .accepted
  }

  /// Writes three parts as one, so that a protocol needn't copy a large body to surround it.
  package func write(
    _ id: ConnectionID, head: UnsafeRawBufferPointer, body: UnsafeRawBufferPointer,
    end: UnsafeRawBufferPointer
  ) -> WriteResult {
    loop.posts.performCallsOfCurrentTask(on: id)
    return unsafe withCapacity(for: head.count + body.count + end.count, on: id) { state in
      let parts: InlineArray<3, UnsafeRawBufferPointer> = unsafe [head, body, end]
      // Sending a part may show that the connection is broken.
      for index in unsafe parts.indices where unsafe state.pointee.phase == .open {
        unsafe writeUnchecked(id.slot, state, parts[index], asFrame: false)
      }
    }
  }

  // MARK: Messages, which are sent without a copy

  package func write(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult {
    write(id, adopting: block, asFrame: false)
  }

  package func writeFrame(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult {
    write(id, adopting: block, asFrame: true)
  }

  @inline(__always)
  package func writeForProgram(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult {
    let result: WriteResult = write(id, adopting: block)
    if result == .accepted { return result }
    return loop.rejectedWrites.preventGap(after: result, id, adopting: block, asFrame: false)
  }

  @inline(__always)
  package func writeFrameForProgram(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult
  {
    let result: WriteResult = writeFrame(id, adopting: block)
    if result == .accepted { return result }
    return loop.rejectedWrites.preventGap(after: result, id, adopting: block, asFrame: true)
  }

  /// Writes a message, and releases it if it isn't accepted.
  package func write(_ id: ConnectionID, _ message: consuming Message) -> WriteResult {
    let block: MessageBlock = message.take()
    let result: WriteResult = write(id, adopting: block)
    if result != .accepted { MessageBlock.release(block) }
    return result
  }

  @inline(__always)
  private func write(_ id: ConnectionID, adopting block: MessageBlock, asFrame: Bool) -> WriteResult
  {
    guard let (state, limit) = unsafe findPlain(id) else {
      let result: WriteResult = unsafe writeEncrypted(id, block.payload, asFrame: asFrame)
      if result == .accepted { MessageBlock.release(block) }
      return result
    }
    guard unsafe hasCapacity(for: block.byteCount + (asFrame ? 4 : 0), id.slot, state, limit)
    else { return unsafe rejection(state) }
    if asFrame { unsafe loop.output.addLength(id.slot, state, block.byteCount) }
    unsafe loop.output.add(id.slot, state, block)
    loop.output.submitIfBetweenTurns()
    return .accepted
  }

  // MARK: Checks

  /// Returns an open, unencrypted connection that accepts writes, with the amount of queued output
  /// up to which they need no further check. The running task's posted calls come first.
  @inline(__always)
  private func findPlain(_ id: ConnectionID) -> (ConnectionState.Pointer, limit: Int)? {
    loop.posts.performCallsOfCurrentTask(on: id)
    guard let state = unsafe loop.connections.find(id), unsafe state.pointee.phase == .open,
      unsafe state.pointee.flags.isDisjoint(with: .hindersWrites),
      let handler = unsafe state.pointee.handler
    else { return nil }
    return unsafe (state, Int(handler._withUnsafeGuaranteedRef { $0.uncheckedBytesMax }))
  }

  /// Handles a write on any connection that `findPlain` doesn't return.
  @inline(never)
  private func writeEncrypted(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer, asFrame: Bool)
    -> WriteResult
  {
    unsafe withCapacity(for: bytes.count + (asFrame ? 4 : 0), on: id) {
      unsafe writeUnchecked(id.slot, $0, bytes, asFrame: asFrame)
    }
  }

  /// Calls `write` if the connection accepts `count` more bytes.
  @inline(__always)
  private func withCapacity(
    for count: Int, on id: ConnectionID, write: (ConnectionState.Pointer) -> Void
  ) -> WriteResult {
    guard let state = unsafe loop.connections.find(id), unsafe state.pointee.phase == .open,
      unsafe state.pointee.flags.intersection(.hindersWrites).isSubset(of: .secured),
      let handler = unsafe state.pointee.handler
    else {
      loop.shutdown.noteRefusedWrite(to: id)
      return .closed
    }
    let limit = unsafe Int(handler._withUnsafeGuaranteedRef { $0.uncheckedBytesMax })
    if queuedBytes(id) + count > limit, unsafe !makeCapacity(for: count, id.slot, state) {
      return unsafe rejection(state)
    }
    unsafe write(state)
    return .accepted
  }

  /// Writes on an open connection, whatever its queue's limit is.
  func writeUnchecked(
    _ slot: UInt32, _ state: ConnectionState.Pointer, _ bytes: UnsafeRawBufferPointer, asFrame: Bool
  ) {
    if unsafe state.pointee.flags.contains(.secured) {
      let length: UInt32 = UInt32(truncatingIfNeeded: bytes.count).bigEndian
      if asFrame { unsafe withUnsafeBytes(of: length) { unsafe loop.records.add(slot, state, $0) } }
      unsafe loop.records.add(slot, state, bytes)
    } else {
      if asFrame { unsafe loop.output.addLength(slot, state, bytes.count) }
      unsafe loop.output.add(slot, state, bytes)
    }
    loop.output.submitIfBetweenTurns()
  }

  /// The search for capacity may have shown that the connection is broken.
  private func rejection(_ state: ConnectionState.Pointer) -> WriteResult {
    unsafe state.pointee.phase == .open ? .wouldBlock : .closed
  }

  @inline(__always)
  private func hasCapacity(
    for count: Int, _ slot: UInt32, _ state: ConnectionState.Pointer, _ limit: Int
  ) -> Bool {
    unsafe loop.output.unsentBytes(of: state) &+ count <= limit
      || makeCapacity(for: count, slot, state)
  }

  /// The socket may take this iteration's output, so that is submitted before a write is rejected.
  @inline(never)
  private func makeCapacity(for count: Int, _ slot: UInt32, _ state: ConnectionState.Pointer)
    -> Bool
  {
    guard let settings: ConnectionSettings = unsafe state.pointee.settings else { return false }
    let limit = Int(settings.queuedMax)
    if settings.holdsFramesBack { unsafe HeldFrames(loop, slot, state).mark() }
    if unsafe queuedBytes(loop.connections.id(slot, state)) + count <= limit { return true }
    if count > Self.writeBytesMax {
      // The write can never be accepted, and a part of it would be worse than nothing.
      unsafe loop.connections.drop(slot, state, .system(errno: EMSGSIZE), .reset)
      return false
    }
    if unsafe state.pointee.flags.contains(.secured) { loop.records.encryptGathered() }
    if unsafe loop.output.hasWrite(of: state) { loop.output.submit() }
    // An empty queue accepts one message above its limit.
    let queued = unsafe Int(state.pointee.queued)
    if unsafe state.pointee.phase == .open, queued == 0 || queued + count <= limit { return true }
    unsafe state.pointee.flags.insert(.blocked)
    return false
  }

  /// The number of accepted bytes that the kernel hasn't taken yet.
  package func queuedBytes(_ id: ConnectionID) -> Int {
    guard let state = unsafe loop.connections.find(id) else { return 0 }
    return unsafe loop.output.unsentBytes(of: state) + loop.records.gatheredBytes(of: id.slot)
  }

  // MARK: Output that another thread sends

  /// Submits the output, and returns whether the kernel has all of a connection's. If it hasn't,
  /// the handler's `writable` follows when the queue has shrunk.
  package func flush(_ id: ConnectionID) -> Bool {
    loop.output.submit()
    guard let state = unsafe loop.connections.find(id), unsafe state.pointee.phase == .open
    else { return false }
    if unsafe state.pointee.queued > 0 { unsafe state.pointee.flags.insert(.blocked) }
    return unsafe state.pointee.queued == 0
  }

  /// Another descriptor of the socket of an unencrypted connection whose queue is empty.
  package func duplicateSocket(of id: ConnectionID) -> Int32? {
    guard unsafe findPlain(id) != nil, queuedBytes(id) == 0 else { return nil }
    return loop.driver.duplicateSocket(of: id.slot)
  }

  /// Counts bytes that were sent on such a descriptor, which also restarts the idle timeout.
  package func noteSent(_ count: Int, on id: ConnectionID) {
    loop.statistics.bytesWritten.add(UInt64(count))
    unsafe loop.connections.find(id)?.pointee.activity = loop.tickBits
  }

  // MARK: The end of the output

  /// Submits all output now, so that a peer needn't wait for the rest of a long iteration.
  package func flush() {
    loop.preconditionOnLoop()
    loop.output.submit()
  }

  /// Makes all later writes return `closed`. Reading and closing work as before.
  package func seal(_ id: ConnectionID) {
    unsafe loop.connections.find(id)?.pointee.flags.insert(.sealed)
  }

  /// Sends the queued output, and then shuts down the sending side. Input is still read.
  package func finishWriting(_ id: ConnectionID) {
    loop.posts.performCallsOfAllTasks(on: id)
    guard let state = unsafe loop.connections.find(id), unsafe state.pointee.phase == .open,
      unsafe !state.pointee.flags.contains(.ending)
    else { return }
    if unsafe state.pointee.flags.contains(.peerEnded)
      && !HeldFrames(loop, id.slot, state).isHolding
    {
      return unsafe loop.connections.close(id.slot, state, .peer)
    }
    if loop.hasReservedOutput, loop.outputReserve.postpone(.finishWriting, of: id) {
      return seal(id)
    }
    unsafe loop.records.finishWriting(id.slot, state)
    guard unsafe state.pointee.phase == .open else { return }
    // The shutdown may only follow an empty queue, so this iteration's writes are tried first.
    if unsafe loop.output.hasWrite(of: state) { loop.output.submit() }
    unsafe state.pointee.flags.insert(.ending)
    if unsafe state.pointee.queued == 0 { loop.output.enqueue(.end, id.slot) }
  }
}

/// The program's writes from any thread: direct on the connection's loop, and posted elsewhere.
extension ConnectionWriter {
  @inline(__always)
  package static func write(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) -> WriteResult {
    guard let owner = unsafe LoopTable.owner(of: id)
    else { return unsafe PostedCall.write(copying: bytes, to: id, asFrame: false) }
    return unsafe owner._withUnsafeGuaranteedRef { unsafe $0.writer.writeForProgram(id, bytes) }
  }

  package static func writeFrame(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) -> WriteResult
  {
    guard let owner = unsafe LoopTable.owner(of: id)
    else { return unsafe PostedCall.write(copying: bytes, to: id, asFrame: true) }
    return unsafe owner._withUnsafeGuaranteedRef {
      unsafe $0.writer.writeFrameForProgram(id, bytes)
    }
  }

  @inline(__always)
  package static func write(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult {
    guard let owner = unsafe LoopTable.owner(of: id)
    else { return PostedCall.write(.write(block), to: id) }
    return unsafe owner._withUnsafeGuaranteedRef { $0.writer.writeForProgram(id, adopting: block) }
  }

  @inline(__always)
  package static func writeFrame(_ id: ConnectionID, adopting block: MessageBlock) -> WriteResult {
    guard let owner = unsafe LoopTable.owner(of: id)
    else { return PostedCall.writeFrame(adopting: block, to: id) }
    return unsafe owner._withUnsafeGuaranteedRef {
      $0.writer.writeFrameForProgram(id, adopting: block)
    }
  }
}

extension MessageBlock {
  @inline(__always)
  var payload: UnsafeRawBufferPointer {
    unsafe UnsafeRawBufferPointer(start: header.pointee.bytes, count: byteCount)
  }
}
