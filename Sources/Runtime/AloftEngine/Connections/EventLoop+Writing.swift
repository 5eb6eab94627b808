import AloftSystem
import Synchronization

/// Output: gathered during the turn, handed to the driver at its end.
extension EventLoop {
  /// Any thread: `writeForProgram(_:_:)` on the connection's loop, and a post elsewhere.
  @inline(__always)
  package static func write(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) -> WriteResult {
    unsafe LoopTable.write(id, bytes)
  }

  /// The loop behind an ID, for its own thread; nil when the loop is gone.
  package static func owner(of id: ConnectionID) -> EventLoop? {
    unsafe unretainedOwner(of: id)?.takeUnretainedValue()
  }

  /// The same, unretained: for what happens with each message.
  @inline(__always)
  package static func unretainedOwner(of id: ConnectionID) -> Unmanaged<EventLoop>? {
    if let owner = unsafe LoopTable.owner(of: id) { return unsafe owner }
    checkGone(id)
    return nil
  }

  /// A stale ID of a loop that is gone is no mistake; a live loop's ID on another thread is.
  static func checkGone(_ id: ConnectionID) {
    if LoopTable.isOfRunningLoop(id) {
      fatalError(
        "a connection was used off its event loop, by a call that needs its state. Other threads "
          + "may write, close, reset, pause and respond. For all else use EventLoop.execute or run")
    }
  }

  static func checkGone(_ id: TimerID) {
    if LoopTable.isOfRunningLoop(id) {
      fatalError("timer used off its event loop: use EventLoop.execute")
    }
  }

  /// The state behind an ID, unless it is stale.
  @inline(__always)
  func find(_ id: ConnectionID) -> UnsafeMutablePointer<ConnectionState>? {
    guard let state = unsafe hot.pointee.table.find(id.slot),
      unsafe state.pointee.generation == id.generation
    else { return nil }
    return unsafe state
  }

  /// Takes all of `bytes` or nothing. They are copied unless they lie in the driver's arena, so the
  /// caller may reuse its memory at once. The caller sees to a refusal.
  package func write(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) -> WriteResult {
    unsafe write(id, bytes) { $0 }
  }

  /// The same for a caller that may ignore the result: see `preventGap`.
  package func writeForProgram(_ id: ConnectionID, _ bytes: UnsafeRawBufferPointer) -> WriteResult {
    unsafe write(id, bytes) { unsafe preventGap(after: $0, id, bytes, asFrame: false) }
  }

  /// - Parameter checked: gets the results of all but plain, accepted writes.
  @inline(__always)
  private func write(
    _ id: ConnectionID, _ bytes: UnsafeRawBufferPointer, checked: (WriteResult) -> WriteResult
  ) -> WriteResult {
    posts.performCallsOfCurrentTask(on: id)
    guard let state = unsafe find(id), unsafe state.pointee.phase == .open,
      unsafe state.pointee.flags.isDisjoint(with: .hindersWrites),
      let handler = unsafe state.pointee.handler
    else { return unsafe checked(writeSecured(id, bytes)) }
    let limit = unsafe handler._withUnsafeGuaranteedRef { $0.uncheckedBytesMax }
    guard unsafe hasRoom(for: bytes.count, id.slot, state, limit: Int(limit)) else {
      return unsafe checked(refusal(state))
    }
    unsafe add(id.slot, state, bytes)
    if !activity.isInTurn { writtenBetweenTurns() }
    return .accepted
  }

  @inline(__always)
  func add(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ bytes: UnsafeRawBufferPointer
  ) {
    guard let start = bytes.baseAddress, bytes.count > 0 else { return }
    statistics.bytesWritten.add(UInt64(bytes.count))
    if unsafe hot.pointee.arena.contains(start) {
      unsafe gather(slot, state, start.assumingMemoryBound(to: UInt8.self), bytes.count)
    } else {
      unsafe stage(slot, state, start.assumingMemoryBound(to: UInt8.self), bytes.count)
    }
  }

  /// Looking for room may have shown that the connection is broken.
  func refusal(_ state: UnsafeMutablePointer<ConnectionState>) -> WriteResult {
    unsafe state.pointee.phase == .open ? .wouldBlock : .closed
  }

  /// A frame: four bytes of length, big-endian, and the payload; both or neither.
  package func writeFrame(_ id: ConnectionID, _ payload: UnsafeRawBufferPointer) -> WriteResult {
    unsafe writeFrame(id, payload) { $0 }
  }

  /// The same for a caller that may ignore the result: see `preventGap`.
  package func writeFrameForProgram(
    _ id: ConnectionID, _ payload: UnsafeRawBufferPointer
  ) -> WriteResult {
    unsafe writeFrame(id, payload) { unsafe preventGap(after: $0, id, payload, asFrame: true) }
  }

  @inline(__always)
  private func writeFrame(
    _ id: ConnectionID, _ payload: UnsafeRawBufferPointer, checked: (WriteResult) -> WriteResult
  ) -> WriteResult {
    posts.performCallsOfCurrentTask(on: id)
    guard let state = unsafe find(id), unsafe state.pointee.phase == .open,
      unsafe state.pointee.flags.isDisjoint(with: .hindersWrites),
      let handler = unsafe state.pointee.handler
    else { return unsafe checked(writeSecured(id, payload, asFrame: true)) }
    let limit = unsafe handler._withUnsafeGuaranteedRef { $0.uncheckedBytesMax }
    guard unsafe hasRoom(for: payload.count + 4, id.slot, state, limit: Int(limit)) else {
      return unsafe checked(refusal(state))
    }
    // There is room for both; to ask again in between could refuse the second.
    var length = UInt32(truncatingIfNeeded: payload.count).bigEndian
    unsafe withUnsafeBytes(of: &length) { unsafe add(id.slot, state, $0) }
    unsafe add(id.slot, state, payload)
    if !activity.isInTurn { writtenBetweenTurns() }
    return .accepted
  }

  /// By a host's own callback. What the driver will not see to in this round of the host's loop
  /// goes out at once, for the host may do something else before the next.
  @inline(never)
  func writtenBetweenTurns() {
    if !driver.expectTurn() { submit() }
  }

  /// - Parameter limit: the handler's `uncheckedBytesMax`.
  @inline(__always)
  func hasRoom(
    for count: Int, _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, limit: Int
  ) -> Bool {
    var pending = unsafe Int(state.pointee.queued)
    if unsafe state.pointee.batch == hot.pointee.batchNumber {
      pending &+= unsafe Int(state.pointee.pending)
    }
    if pending &+ count <= limit { return true }
    return unsafe makeRoom(for: count, slot, state)
  }

  /// Most bytes that one write can have: queues count in 32 bits, and allocate in whole pages.
  static let writeMax = Int(UInt32.max) - (64 << 10)

  /// What this turn has gathered may find room in the socket: asks the driver before refusing.
  @inline(never)
  func makeRoom(
    for count: Int, _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>
  ) -> Bool {
    let name: ConnectionID = unsafe id(slot, state.pointee.generation)
    guard let settings: ConnectionSettings = settings(of: name) else { return false }
    let limit: Int = Int(settings.queuedMax)
    if settings.holdsFramesBack { unsafe HeldFrames(self, slot, state).mark() }
    if queuedBytes(name) + count <= limit { return true }
    if count > Self.writeMax {
      // There will never be room, and a part of it would be worse than nothing.
      unsafe drop(slot, state, .system(errno: EMSGSIZE), .reset)
      return false
    }
    if unsafe state.pointee.flags.contains(.secured) { encryptGathered() }
    if unsafe state.pointee.batch == hot.pointee.batchNumber { submit() }
    // One message above the limit goes out when nothing waits before it.
    let queued = unsafe Int(state.pointee.queued)
    if unsafe state.pointee.phase == .open && (queued == 0 || queued + count <= limit) {
      return true
    }
    unsafe state.pointee.flags.insert(.blocked)
    return false
  }

  /// Adds bytes that stay where they are until the batch is submitted.
  @inline(__always)
  func gather(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>,
    _ start: UnsafePointer<UInt8>, _ count: Int
  ) {
    let length = UInt32(truncatingIfNeeded: count)
    if unsafe state.pointee.batch == hot.pointee.batchNumber {
      let tail = unsafe hot.pointee.batch.operations + Int(state.pointee.tail)
      unsafe state.pointee.pending &+= length
      if let end = unsafe tail.pointee.data, unsafe end + Int(tail.pointee.length) == start {
        unsafe tail.pointee.length &+= length
        return
      }
      unsafe tail.pointee.next = UInt32(truncatingIfNeeded: hot.pointee.batch.count)
      unsafe state.pointee.tail = UInt16(truncatingIfNeeded: hot.pointee.batch.count)
      unsafe append(Operation(.segment, slot: slot, data: start, length: length))
    } else {
      unsafe state.pointee.activity = UInt32(truncatingIfNeeded: hot.pointee.tick)
      unsafe state.pointee.batch = unsafe hot.pointee.batchNumber
      unsafe state.pointee.pending = length
      unsafe state.pointee.tail = UInt16(truncatingIfNeeded: hot.pointee.batch.count)
      unsafe append(Operation(.write, slot: slot, data: start, length: length))
    }
    if unsafe hot.pointee.batch.count >= OperationBatch.submittedAt { submit() }
  }

  /// Adds a copy.
  @inline(__always)
  func stage(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>,
    _ start: UnsafePointer<UInt8>, _ count: Int
  ) {
    if count > OperationBatch.stagingBytes {
      unsafe gather(slot, state, start, count)
      submit()  // The bytes are the caller's, whose they are again when this returns.
      return
    }
    if unsafe hot.pointee.batch.staged &+ count > OperationBatch.stagingBytes { submit() }
    let copy = unsafe hot.pointee.batch.staging + hot.pointee.batch.staged
    unsafe UnsafeMutableRawPointer(copy).copyMemory(from: start, byteCount: count)
    unsafe hot.pointee.batch.staged &+= count
    unsafe gather(slot, state, copy, count)
  }

  @inline(__always)
  private func append(_ operation: Operation) {
    assert(unsafe hot.pointee.batch.count < OperationBatch.operationsMax, "a full batch was kept")
    unsafe (hot.pointee.batch.operations + hot.pointee.batch.count).initialize(to: operation)
    unsafe hot.pointee.batch.count &+= 1
  }

  func enqueue(_ operation: Operation) {
    append(operation)
    if unsafe hot.pointee.batch.count >= OperationBatch.submittedAt { submit() }
    if !activity.isInTurn { writtenBetweenTurns() }
  }

  func enqueueClose(_ operation: Operation) {
    var operation = operation
    if let state = unsafe hot.pointee.table.find(operation.slot) {
      if unsafe state.pointee.queued == 0 { unsafe willEnd(operation.slot, state) }
      // TLS's close_notify takes up to 31 bytes, and any record before it makes that at least 45.
      let trailer: UInt8 = unsafe state.pointee.flags.contains(.secured) ? 32 : 1
      let name: ConnectionID = unsafe id(operation.slot, state.pointee.generation)
      if isShuttingDown { shutdown.drain.noteClose(of: name) }
      let isCounted: Bool = isShuttingDown && shutdown.drain.isCounted(name)
      operation.trailer = unsafe state.pointee.isInternal || isCounted ? 0 : trailer
    }
    unsafe hot.pointee.batch.closes += 1
    enqueue(operation)
  }

  /// Hands the batch to the driver and notes what came of it. Calls no handler: those hear of it
  /// from `settle`, so this may happen in the midst of one's call.
  func submit() {
    if unsafe hot.pointee.secure.gathered > 0 { encryptGathered() }
    let count = unsafe hot.pointee.batch.count
    guard count > 0 else { return }
    readClockBetweenTurns()
    unsafe swap(&hot.pointee.batch, &hot.pointee.spare)
    unsafe hot.pointee.batchNumber &+= 1
    if unsafe hot.pointee.batchNumber == ConnectionState.noBatch { numberBatchesAnew() }
    let results = unsafe driver.submit(hot.pointee.spare.operations, count: count)
    unsafe hot.pointee.spare.releaseHeld()
    if unsafe results > 0 || hot.pointee.spare.closes > 0 {
      let operations = unsafe UnsafeBufferPointer(
        start: hot.pointee.spare.operations, count: count)
      // What is noted may start another batch, and even submit it: what matters is kept aside.
      let notable = unsafe operations.filter {
        $0.result != 0 || $0.kind == OperationKind.close.rawValue
      }
      unsafe hot.pointee.spare.clear()
      for operation in notable { note(operation) }
    } else {
      unsafe hot.pointee.spare.clear()
    }
  }

  /// After 2^32 batches. A connection that has been quiet since a number was last used would be
  /// taken for one that has written in this batch, and its bytes put behind another's.
  @inline(never)
  private func numberBatchesAnew() {
    unsafe hot.pointee.batchNumber = 1
    unsafe hot.pointee.table.forEach { _, state in
      unsafe state.pointee.batch = ConnectionState.noBatch
    }
  }

  private func note(_ operation: Operation) {
    let slot = operation.slot
    switch OperationKind(rawValue: operation.kind) {
    case .write, .end:
      guard operation.result != 0, let state = unsafe hot.pointee.table.find(slot) else { return }
      if operation.result < 0 {
        unsafe drop(slot, state, .system(errno: Int32(-operation.result)), .reset)
      } else {
        unsafe queueGrew(slot, state, UInt32(operation.result))
      }
    case .close:
      guard let state = unsafe hot.pointee.table.find(slot) else { return }
      // With bytes queued the driver has not closed; `progress` comes when they are gone.
      if unsafe operation.result == 0 && state.pointee.phase == .closing {
        unsafe state.pointee.phase = .dead
        unsafe releaseNames(slot, state)
        unsafe hot.pointee.finished.append(slot)
      }
    case .segment, .drop, .reset, .pause, .resume, nil:
      break
    }
  }

  private func queueGrew(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ added: UInt32
  ) {
    guard unsafe state.pointee.phase != .free && state.pointee.phase != .dead else { return }
    let before = unsafe state.pointee.queued
    let queued = before + added
    unsafe state.pointee.queued = queued
    // A handshake has one time-out for all of it.
    if unsafe state.pointee.phase == .securing { return }
    if before == 0 {
      unsafe state.pointee.progress = UInt32(truncatingIfNeeded: hot.pointee.tick)
      unsafe watchTime(slot, state)
    }
    unsafe pauseAboveHighWater(slot, state)
  }
}
