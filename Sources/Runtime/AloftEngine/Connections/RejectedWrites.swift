package import AloftQueue
import AloftSystem
import Synchronization

/// Keeps a peer from getting later output after it has missed some.
///
/// If nobody will repeat a rejected write, it is queued above the limit, or its connection is
/// reset. A program opts out by implementing `writable`, or with `skipsWhenFull`.
package struct RejectedWrites {
  /// Any thread may use this storage.
  struct Storage: ~Copyable {
    /// The connections that have missed a message, because the loop's backlog was full.
    fileprivate let missed: Mutex<Set<ConnectionID>> = .init([])
    fileprivate let hasMissed: Atomic<Bool> = .init(false)
    fileprivate let hasJob: Atomic<Bool> = .init(false)
  }

  /// The largest message that may exceed the queue's limit behind other output.
  static var excessBytesMax: Int { 1 << 30 }

  let loop: EventLoop

  // MARK: The program's own writes

  /// Returns the result for the program. After `wouldBlock`, the connection may have been reset.
  @inline(never)
  func preventGap(
    after result: WriteResult, _ id: ConnectionID, _ bytes: UnsafeRawBufferPointer, asFrame: Bool
  ) -> WriteResult {
    guard result == .wouldBlock, let state = unsafe loop.connections.find(id),
      let handler: ConnectionHandler = loop.connections.handler(of: id), !canRetry(handler),
      !handler.settings.skipsWhenFull
    else { return result }
    // The handler gets requests up to the high-water mark, so their responses must be accepted.
    let mark: UInt32 = min(handler.settings.highWater, handler.settings.queuedMax)
    guard bytes.count <= Self.excessBytesMax else { return reject(writeTo: id) }
    guard loop.writer.queuedBytes(id) <= mark else {
      return unsafe !asFrame && reserveIfPosted(bytes, for: id) ? .accepted : reject(writeTo: id)
    }
    unsafe loop.writer.writeUnchecked(id.slot, state, bytes, asFrame: asFrame)
    return .accepted
  }

  /// Does the same for a message, and takes over the reference if it is accepted.
  @inline(never)
  package func preventGap(
    after result: WriteResult, _ id: ConnectionID, adopting block: MessageBlock, asFrame: Bool
  ) -> WriteResult {
    let last: WriteResult = unsafe preventGap(after: result, id, block.payload, asFrame: asFrame)
    guard last == .accepted else { return last }
    // Bytes in the arena aren't copied before they are submitted.
    loop.output.submit()
    MessageBlock.release(block)
    return last
  }

  /// Resets a connection whose queue is full, unless the program will handle that.
  package func reject(writeTo id: ConnectionID) -> WriteResult {
    if loop.connections.handler(of: id).map(canRetry) == false { resetUnlessSkipping(id) }
    return loop.connections.isOpen(id) ? .wouldBlock : .closed
  }

  /// Whether the program learns that the present write was rejected, and when to retry it.
  private func canRetry(_ handler: ConnectionHandler) -> Bool {
    handler.hasWritable && loop.posts.activity != .write
  }

  /// Puts a copy of posted output behind the full queue, if its sender was promised capacity. A
  /// WebSocket frame or an HTTP chunk is made only on the loop, so no message exists before this.
  private func reserveIfPosted(_ bytes: UnsafeRawBufferPointer, for id: ConnectionID) -> Bool {
    guard loop.posts.activity == .write else { return false }
    let block: MessageBlock = unsafe MessageMemory.newMessage(copying: bytes)
    defer { MessageBlock.release(block) }
    return loop.outputReserve.keep(block, for: id, isBroadcast: false)
  }

  // MARK: Messages whose senders don't learn the result

  /// Returns whether the message is written. Takes over the reference in any case.
  func writeOrReset(_ id: ConnectionID, adopting block: MessageBlock, isBroadcast: Bool) -> Bool {
    resetMissed()
    var result: WriteResult = loop.writer.write(id, adopting: block)
    if result == .closed {
      result = loop.shutdown.drain(of: id).writeIfLeaving(id, adopting: block)
    }
    if result == .accepted { return true }
    defer { MessageBlock.release(block) }
    return result == .wouldBlock && keepOrReset(id, block, isBroadcast: isBroadcast)
  }

  /// Returns whether a message that the queue has rejected will be written after all.
  @inline(never)
  func keepOrReset(_ id: ConnectionID, _ block: MessageBlock, isBroadcast: Bool) -> Bool {
    guard loop.connections.settings(of: id)?.skipsWhenFull == false else { return false }
    if loop.outputReserve.keep(block, for: id, isBroadcast: isBroadcast) { return true }
    reset(id, errno: ENOBUFS)
    return false
  }

  /// `errno` is `ENOBUFS` for the connection's full queue, and `EOVERFLOW` for the loop's backlog.
  func resetUnlessSkipping(_ id: ConnectionID, errno: Int32 = ENOBUFS) {
    if loop.connections.settings(of: id)?.skipsWhenFull == false { reset(id, errno: errno) }
  }

  func reset(_ id: ConnectionID, errno: Int32) {
    guard let state = unsafe loop.connections.find(id) else { return }
    unsafe loop.connections.drop(id.slot, state, .system(errno: errno), .reset)
  }

  /// Notes that the backlog had no capacity for a message to these connections. They are reset
  /// before any further output from other threads reaches them. Any thread may call this.
  func noteMissed(_ connections: [ConnectionID]) {
    guard !connections.isEmpty else { return }
    loop.rejectedWriteStorage.missed.withLock { missed in
      missed.formUnion(connections)
      loop.rejectedWriteStorage.hasMissed.store(true, ordering: .relaxed)
    }
    if loop.rejectedWriteStorage.hasJob.exchange(true, ordering: .acquiringAndReleasing) { return }
    loop.executeUnrefused { [unowned loop] in
      _ = loop.rejectedWriteStorage.hasJob.exchange(false, ordering: .acquiringAndReleasing)
      loop.rejectedWrites.resetMissed()
    }
  }

  func resetMissed() {
    guard loop.rejectedWriteStorage.hasMissed.load(ordering: .relaxed) else { return }
    let all: Set<ConnectionID> = loop.rejectedWriteStorage.missed.withLock { missed in
      loop.rejectedWriteStorage.hasMissed.store(false, ordering: .relaxed)
      return exchange(&missed, with: [])
    }
    for id in all { resetUnlessSkipping(id, errno: EOVERFLOW) }
  }
}
