import AloftQueue

/// Keeps one connection's frames from its handler while its output is above the high-water mark.
///
/// One read may bring thousands of requests, whose answers would overfill the queue before a pause
/// of reading had any effect. Reading stays paused for as long as frames are held.
@safe
struct HeldFrames {
  let loop: EventLoop
  let slot: UInt32
  let state: UnsafeMutablePointer<ConnectionState>

  init(_ loop: EventLoop, _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    self.loop = loop
    self.slot = slot
    unsafe self.state = state
  }

  private var kind: PartialFrame.Kind? { unsafe state.pointee.frame?.pointee.kind }

  /// Whether any input is held.
  var isHolding: Bool { kind == .held || kind == .released }

  /// After a write beyond the high-water mark: has the next frame come to `take`.
  func mark() {
    guard unsafe state.pointee.frame == nil else { return }
    unsafe state.pointee.frame = loop.hot.pointee.frames.take()
    unsafe state.pointee.frame?.pointee.kind = .mark
  }

  /// For input behind a mark, or behind held input. Returns how much of it is held: all or nothing.
  @inline(never)
  func take(_ input: UnsafeRawBufferPointer) -> Int {
    if kind == .mark {
      removeMark()
      guard unsafe loop.pauseIfBehind(slot, state) else { return 0 }
    }
    let next: PartialFrame.Kind = kind ?? .held
    // The driver reads no more, so this is bounded by one read.
    _ = unsafe loop.keepLine(slot, state, input, .max - 1)
    unsafe state.pointee.frame?.pointee.kind = next
    return input.count
  }

  func removeMark() {
    guard kind == .mark, let mark = unsafe state.pointee.frame.take() else { return }
    unsafe loop.hot.pointee.frames.give(mark)
  }

  /// The output has room again. The frames follow `writable`, by a job.
  func release() {
    guard kind == .held else { return }
    unsafe state.pointee.frame?.pointee.kind = .released
    let id: ConnectionID = unsafe loop.id(slot, state.pointee.generation)
    loop.executeUnrefused { [unowned loop] in
      loop.deliverWritable()
      guard loop.isOpen(id), let state = unsafe loop.find(id) else { return }
      unsafe HeldFrames(loop, id.slot, state).deliver()
    }
  }

  /// The peer has reset the connection. What arrived before is delivered, and can't be answered.
  func deliverUnanswered() {
    guard isHolding, unsafe state.pointee.phase == .open else { return }
    unsafe state.pointee.flags.insert(.sealed)
    deliver()
  }

  private func deliver() {
    guard isHolding, let held = unsafe state.pointee.frame.take() else { return }
    unsafe loop.endPauseByOutput(slot, state)
    // `writable` may have filled the queue again.
    if unsafe !state.pointee.flags.contains(.sealed) { mark() }
    let start = unsafe held.pointee.payload?.header.pointee.bytes
    let input = unsafe UnsafeRawBufferPointer(start: start, count: Int(held.pointee.filled))
    unsafe loop.deliver(slot, state, input)
    unsafe loop.hot.pointee.frames.give(held)
    if unsafe state.pointee.flags.contains(.peerEnded) { unsafe loop.peerEnded(slot, state) }
  }
}

extension ConnectionSettings {
  /// A handler that takes frames together has a backlog of its own, and writes that wait.
  var holdsFramesBack: Bool { framing != .none && !takesFrames }
}

extension EventLoop {
  /// Returns whether queued output pauses the connection's reads, counting this turn's writes.
  func pauseIfBehind(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) -> Bool {
    let name: ConnectionID = unsafe id(slot, state.pointee.generation)
    guard let mark: UInt32 = unsafe highWater(of: state) else { return false }
    if queuedBytes(name) > mark { submit() }
    guard isOpen(name) else { return false }
    unsafe pauseAboveHighWater(slot, state)
    return unsafe state.pointee.flags.contains(.pausedByOutput)
  }

  /// The same for a handler that divides its input itself. After true, `writable` follows.
  package func pauseIfBehind(_ id: ConnectionID) -> Bool {
    guard let state = unsafe find(id), unsafe pauseIfBehind(id.slot, state) else { return false }
    unsafe state.pointee.flags.insert(.blocked)
    return true
  }

  func pauseAboveHighWater(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    guard let mark: UInt32 = unsafe highWater(of: state), unsafe state.pointee.queued > mark,
      unsafe !state.pointee.flags.contains(.pausedByOutput)
    else { return }
    if unsafe !state.pointee.isPaused { unsafe enqueue(Operation(.pause, slot: slot)) }
    unsafe state.pointee.flags.insert(.pausedByOutput)
  }

  /// Nil for a connection that its output never pauses.
  private func highWater(of state: UnsafeMutablePointer<ConnectionState>) -> UInt32? {
    let isOutgoing: Bool = unsafe state.pointee.flags.contains(.outgoing)
    return unsafe state.pointee.handler?._withUnsafeGuaranteedRef {
      isOutgoing && $0.settings.readsOnIfOutgoing ? nil : $0.settings.highWater
    }
  }
}
