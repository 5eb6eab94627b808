import AloftQueue
import Synchronization

/// Collects the operations of one iteration, submits them to the driver, and applies the results.
///
/// An operation points to bytes in the arena, in a message that the batch holds, or in the batch's
/// staging buffer. The driver copies what a socket doesn't take, so a slow peer pins no message.
package struct OutputBatch {
  @safe
  fileprivate struct Buffer: ~Copyable {
    let operations: UnsafeMutablePointer<Operation> = .allocate(capacity: operationsMax)
    let staging: UnsafeMutablePointer<UInt8> = .allocate(capacity: stagingBytes)
    /// One reference to each message that an operation points into.
    let held: UnsafeMutablePointer<MessageBlock> = .allocate(capacity: operationsMax)
    var heldCount: Int = 0
    var count: Int = 0
    var stagedCount: Int = 0
    var closeCount: Int = 0

    deinit {
      for index in 0..<heldCount { unsafe MessageBlock.release(held[index]) }
      unsafe held.deallocate()
      unsafe operations.deallocate()
      unsafe staging.deallocate()
    }

    @inline(__always)
    mutating func clear() {
      for index in 0..<heldCount { unsafe MessageBlock.release(held[index]) }
      (heldCount, count, stagedCount, closeCount) = (0, 0, 0, 0)
    }
  }

  struct Storage: ~Copyable {
    /// The buffer that is being filled, and the one that is being submitted.
    fileprivate var buffer: Buffer = .init()
    fileprivate var spare: Buffer = .init()
    /// Batches are numbered, so that the `pending` of a connection never has to be cleared.
    fileprivate var number: UInt32
    /// The slots of connections whose handlers are owed a call of `writable`.
    fileprivate var writable: [UInt32] = []

    init(firstNumber: UInt32) { number = firstNumber }

    @inline(__always) fileprivate mutating func swapBuffers() {
      swap(&buffer, &spare)
      number &+= 1
    }
  }

  fileprivate static var operationsMax: Int { 1_024 }
  /// Submitting may add one more operation, for the bytes that wait to be encrypted.
  private static var submittedAt: Int { operationsMax - 1 }
  fileprivate static var stagingBytes: Int { 128 << 10 }
  /// A message up to this size is copied if it follows other output for its connection. The kernel
  /// takes 20 to 60 ns longer for a separate segment, and the copy costs as much at 2,048 bytes.
  package static var stagedBytesMax: Int { 1_024 }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.outputStorage }
    nonmutating _modify { yield &loop.outputStorage }
  }

  @inline(__always) var hasOperations: Bool { storage.buffer.count > 0 || loop.records.hasGathered }
  var closeCount: Int { storage.buffer.closeCount }

  @inline(__always)
  func hasWrite(of state: ConnectionState.Pointer) -> Bool {
    unsafe state.pointee.batch == storage.number
  }

  /// A connection's bytes in the driver's queue and in this batch.
  @inline(__always)
  func unsentBytes(of state: ConnectionState.Pointer) -> Int {
    let queued = unsafe Int(state.pointee.queued)
    return unsafe hasWrite(of: state) ? queued &+ Int(state.pointee.pending) : queued
  }

  @inline(__always) var hasWritable: Bool { !storage.writable.isEmpty }
  func noteWritable(_ slot: UInt32) { storage.writable.append(slot) }
  func takeWritable() -> [UInt32] { exchange(&storage.writable, with: []) }

  // MARK: Adding

  /// Adds bytes, which are copied unless they are in the arena.
  @inline(__always)
  func add(_ slot: UInt32, _ state: ConnectionState.Pointer, _ bytes: UnsafeRawBufferPointer) {
    guard let start = bytes.baseAddress, bytes.count > 0 else { return }
    loop.statistics.bytesWritten.add(UInt64(bytes.count))
    if unsafe loop.arena.contains(start) {
      unsafe addInPlace(slot, state, start, bytes.count)
    } else {
      unsafe addCopy(slot, state, start, bytes.count)
    }
  }

  /// Adds the prefix of a frame.
  @inline(__always)
  func addLength(_ slot: UInt32, _ state: ConnectionState.Pointer, _ length: Int) {
    loop.statistics.bytesWritten.add(4)
    unsafe withUnsafePointer(to: UInt32(truncatingIfNeeded: length).bigEndian) {
      unsafe addCopy(slot, state, $0, 4)
    }
  }

  /// Adds a message, and takes over the caller's reference.
  @inline(__always)
  func add(_ slot: UInt32, _ state: ConnectionState.Pointer, _ block: MessageBlock) {
    let (start, count) = unsafe (UnsafeRawPointer(block.header.pointee.bytes), block.byteCount)
    loop.statistics.bytesWritten.add(UInt64(count))
    if unsafe count <= Self.stagedBytesMax && (count == 0 || hasWrite(of: state)) {
      loop.statistics.messagesStaged.add(1)
      if count > 0 { unsafe addCopy(slot, state, start, count) }
      return MessageBlock.release(block)
    }
    loop.statistics.messagesPointed.add(1)
    if storage.buffer.heldCount == Self.operationsMax { submit() }
    unsafe (storage.buffer.held + storage.buffer.heldCount).initialize(to: block)
    storage.buffer.heldCount &+= 1
    unsafe addInPlace(slot, state, start, count)
  }

  /// Adds bytes that stay valid until the batch is submitted.
  @inline(__always)
  func addInPlace(
    _ slot: UInt32, _ state: ConnectionState.Pointer, _ bytes: UnsafeRawPointer, _ count: Int
  ) {
    let start: UnsafePointer<UInt8> = unsafe bytes.assumingMemoryBound(to: UInt8.self)
    let length = UInt32(truncatingIfNeeded: count)
    let index: Int = storage.buffer.count
    if unsafe hasWrite(of: state) {
      let tail = unsafe storage.buffer.operations + Int(state.pointee.tail)
      unsafe state.pointee.pending &+= length
      if let end = unsafe tail.pointee.data, unsafe end + Int(tail.pointee.length) == start {
        unsafe tail.pointee.length &+= length
        return
      }
      unsafe tail.pointee.next = UInt32(truncatingIfNeeded: index)
      unsafe state.pointee.tail = UInt16(truncatingIfNeeded: index)
      unsafe append(Operation(.segment, slot: slot, data: start, length: length))
    } else {
      unsafe state.pointee.activity = loop.tickBits
      unsafe state.pointee.batch = storage.number
      unsafe state.pointee.pending = length
      unsafe state.pointee.tail = UInt16(truncatingIfNeeded: index)
      unsafe append(Operation(.write, slot: slot, data: start, length: length))
    }
    if storage.buffer.count >= Self.submittedAt { submit() }
  }

  /// Adds bytes that the caller may reuse. Those that don't fit the buffer are submitted at once.
  @inline(__always)
  func addCopy(
    _ slot: UInt32, _ state: ConnectionState.Pointer, _ start: UnsafeRawPointer, _ count: Int
  ) {
    if count > Self.stagingBytes {
      unsafe addInPlace(slot, state, start, count)
      return submit()
    }
    if storage.buffer.stagedCount &+ count > Self.stagingBytes { submit() }
    let copy = unsafe UnsafeMutableRawPointer(storage.buffer.staging + storage.buffer.stagedCount)
    unsafe copy.copyMemory(from: start, byteCount: count)
    storage.buffer.stagedCount &+= count
    unsafe addInPlace(slot, state, copy, count)
  }

  @inline(__always)
  private func append(_ operation: Operation) {
    assert(storage.buffer.count < Self.operationsMax, "a full batch wasn't submitted")
    unsafe (storage.buffer.operations + storage.buffer.count).initialize(to: operation)
    storage.buffer.count &+= 1
  }

  /// Adds an operation without data.
  func enqueue(_ kind: OperationKind, _ slot: UInt32, trailer: UInt8 = 0) {
    var operation = unsafe Operation(kind, slot: slot)
    operation.trailer = trailer
    append(operation)
    if storage.buffer.count >= Self.submittedAt { submit() }
    submitIfBetweenTurns()
  }

  /// Adds an orderly close, which the driver performs only if the connection's queue is empty.
  func enqueueClose(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    if unsafe state.pointee.queued == 0 { unsafe loop.closeReports.willClose(slot, state) }
    // TLS's close_notify takes up to 31 bytes, and any record before it makes that at least 45.
    let trailer: UInt8 = unsafe state.pointee.flags.contains(.secured) ? 32 : 1
    let id: ConnectionID = unsafe loop.connections.id(slot, state)
    if loop.isShuttingDown { loop.shutdown.drain.noteClose(of: id) }
    let isCounted: Bool = loop.isShuttingDown && loop.shutdown.drain.isCounted(id)
    storage.buffer.closeCount += 1
    enqueue(.close, slot, trailer: unsafe state.pointee.isInternal || isCounted ? 0 : trailer)
  }

  // MARK: Submitting

  /// Output from a host's own callback leaves at once, unless an iteration is about to follow.
  @inline(__always)
  func submitIfBetweenTurns() {
    if !loop.activity.isInTurn { submitForHost() }
  }

  @inline(never)
  private func submitForHost() {
    if !loop.driver.expectTurn() { submit() }
  }

  /// Passes the batch to the driver. This calls no handler, so a handler may cause it.
  func submit() {
    if loop.records.hasGathered { loop.records.encryptGathered() }
    let count: Int = storage.buffer.count
    guard count > 0 else { return }
    loop.readClockBetweenTurns()
    storage.swapBuffers()
    if storage.number == ConnectionState.noBatch { restartNumbers() }
    let operations = unsafe UnsafeMutableBufferPointer(
      start: storage.spare.operations, count: count)
    let results: Int = unsafe loop.driver.submit(storage.spare.operations, count: count)
    guard results > 0 || storage.spare.closeCount > 0 else { return storage.spare.clear() }
    // Applying a result may fill and submit another batch, so the results are copied first.
    let notable: [Operation] = unsafe operations.filter {
      $0.result != 0 || $0.kind == OperationKind.close.rawValue
    }
    storage.spare.clear()
    for operation in notable { apply(operation) }
  }

  /// After 2^32 batches, a quiet connection's old number would match a new batch, and its next
  /// write would be appended to the operation of another connection.
  @inline(never)
  private func restartNumbers() {
    storage.number = 1
    unsafe loop.connections.table.forEachSlot { unsafe $1.pointee.batch = ConnectionState.noBatch }
  }

  private func apply(_ operation: Operation) {
    let (slot, result): (UInt32, Int64) = (operation.slot, operation.result)
    switch OperationKind(rawValue: operation.kind) {
    case .write, .end:
      guard let state = unsafe loop.connections.table.find(slot) else { return }
      if result > 0 { return unsafe queueGrew(slot, state, by: UInt32(result)) }
      unsafe loop.connections.drop(slot, state, .system(errno: Int32(-result)), .reset)
    case .close:
      // With queued bytes the driver hasn't closed, and `progress` follows when they are sent.
      guard result == 0, let state = unsafe loop.connections.table.find(slot),
        unsafe state.pointee.phase == .closing
      else { return }
      unsafe state.pointee.phase = .dead
      unsafe loop.closeReports.add(slot, state)
    case .segment, .drop, .reset, .pause, .resume, nil: break
    }
  }

  private func queueGrew(_ slot: UInt32, _ state: ConnectionState.Pointer, by added: UInt32) {
    guard unsafe state.pointee.isAlive else { return }
    let wasEmpty: Bool = unsafe state.pointee.queued == 0
    unsafe state.pointee.queued += added
    // A handshake has one timeout for all of its steps.
    if unsafe state.pointee.phase == .securing { return }
    if wasEmpty {
      unsafe state.pointee.progress = loop.tickBits
      unsafe loop.timeouts.update(slot, state)
    }
    unsafe loop.reader.pauseAboveHighWater(slot, state)
  }
}
