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
    unsafe loop.frames.partialFrame(of: state).pointee.kind = .mark
  }

  /// For input behind a mark, or behind held input. Returns how much of it is held: all or nothing.
  @inline(never)
  func take(_ input: UnsafeRawBufferPointer) -> Int {
    if kind == .mark {
      removeMark()
      guard unsafe loop.reader.pauseIfBehind(slot, state) else { return 0 }
    }
    let next: PartialFrame.Kind = kind ?? .held
    // The driver reads no more, so this is bounded by one read.
    _ = unsafe loop.frames.append(slot, state, input, .max - 1)
    unsafe state.pointee.frame?.pointee.kind = next
    return input.count
  }

  func removeMark() {
    guard kind == .mark, let mark = unsafe state.pointee.frame.take() else { return }
    unsafe loop.frames.recycle(mark)
  }

  /// The output has room again. The frames follow `writable`, by a job.
  func release() {
    guard kind == .held else { return }
    unsafe state.pointee.frame?.pointee.kind = .released
    let id: ConnectionID = unsafe loop.connections.id(slot, state)
    loop.executeUnrefused { [unowned loop] in
      loop.connectionEvents.deliverWritable()
      guard loop.connections.isOpen(id), let state = unsafe loop.connections.find(id)
      else { return }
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
    unsafe loop.reader.endPauseByOutput(slot, state)
    // `writable` may have filled the queue again.
    if unsafe !state.pointee.flags.contains(.sealed) { mark() }
    let start = unsafe held.pointee.payload?.header.pointee.bytes
    let input = unsafe UnsafeRawBufferPointer(start: start, count: Int(held.pointee.filled))
    unsafe loop.reader.deliver(slot, state, input)
    unsafe loop.frames.recycle(held)
    if unsafe state.pointee.flags.contains(.peerEnded) {
      unsafe loop.connectionEvents.peerEnded(slot, state)
    }
  }
}

extension ConnectionSettings {
  /// A handler that takes frames together has a backlog of its own, and writes that wait.
  var holdsFramesBack: Bool { framing != .none && !takesFrames }
}
