import AloftQueue
import AloftSystem

/// Lines of text. One that arrives whole is handed on where it lies; one that arrives in parts is
/// put together in memory that grows with it.
extension EventLoop {
  /// As long as the handler stays the connection's.
  func receivedLines(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ handler: ConnectionHandler,
    _ rest: inout Slice<UnsafeRawBufferPointer>, _ limit: UInt32
  ) {
    let this = unsafe state.pointee.handler?.toOpaque()
    while unsafe !rest.isEmpty && state.pointee.phase == .open
      && state.pointee.handler?.toOpaque() == this
    {
      let bytes = unsafe UnsafeRawBufferPointer(rebasing: rest)
      let end = unsafe Self.lineFeed(in: bytes)
      let part = unsafe UnsafeRawBufferPointer(rebasing: bytes[..<(end ?? bytes.count)])
      if unsafe end != nil && state.pointee.frame == nil {
        unsafe rest = rest.dropFirst(part.count + 1)
        unsafe deliverLine(slot, state, handler, part, limit)
        continue
      }
      if unsafe state.pointee.frame?.pointee.kind ?? .partial != .partial {
        unsafe rest = rest.dropFirst(HeldFrames(self, slot, state).take(bytes))
        continue
      }
      unsafe rest = rest.dropFirst(part.count + (end == nil ? 0 : 1))
      guard unsafe keepLine(slot, state, part, limit) else { return }
      if end != nil { unsafe deliverKeptLine(slot, state, handler, limit) }
    }
  }

  package static func lineFeed(in bytes: UnsafeRawBufferPointer) -> Int? {
    guard let start = bytes.baseAddress, let found = unsafe memchr(start, 0x0A, bytes.count) else {
      return nil
    }
    return unsafe UnsafeRawPointer(found) - start
  }

  /// Without the CR that may stand before its end.
  private func deliverLine(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ handler: ConnectionHandler,
    _ line: UnsafeRawBufferPointer, _ limit: UInt32
  ) {
    let count = unsafe line.last == 0x0D ? line.count - 1 : line.count
    guard count <= Int(limit) else {
      unsafe drop(slot, state, .frameTooLarge(count), .reset)
      return
    }
    unsafe handler.received(
      id(slot, state.pointee.generation), UnsafeRawBufferPointer(rebasing: line[..<count]))
  }

  /// Adds to a line of which only a part has arrived; false if it is too long.
  func keepLine(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ part: UnsafeRawBufferPointer,
    _ limit: UInt32
  ) -> Bool {
    let frame = unsafe state.pointee.frame ?? hot.pointee.frames.take()
    unsafe state.pointee.frame = unsafe frame
    unsafe frame.pointee.kind = .partial
    let filled = unsafe Int(frame.pointee.filled)
    // The last byte may be a CR, which doesn't count.
    guard filled + part.count <= Int(limit) + 1 else {
      unsafe drop(slot, state, .frameTooLarge(filled + part.count), .reset)
      return false
    }
    guard let start = part.baseAddress, part.count > 0 else { return true }
    let room = unsafe frame.pointee.payload.map { unsafe Int($0.header.pointee.count) } ?? 0
    if filled + part.count > room {
      let larger = messages.allocate(count: max(2 * room, filled + part.count, 256))
      if let old = unsafe frame.pointee.payload {
        unsafe larger.header.pointee.bytes.copyMemory(
          from: old.header.pointee.bytes, byteCount: filled)
        MessageBlock.release(old)
      }
      unsafe frame.pointee.payload = larger
    }
    let target = unsafe frame.pointee.payload.unsafelyUnwrapped.header.pointee.bytes + filled
    unsafe target.copyMemory(from: start, byteCount: part.count)
    unsafe frame.pointee.filled += UInt32(part.count)
    return true
  }

  private func deliverKeptLine(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>, _ handler: ConnectionHandler,
    _ limit: UInt32
  ) {
    guard let frame = unsafe state.pointee.frame else { return }
    // The handler may set another one, with frames of its own.
    unsafe state.pointee.frame = nil
    let start = unsafe frame.pointee.payload?.header.pointee.bytes
    let line = unsafe UnsafeRawBufferPointer(start: start, count: Int(frame.pointee.filled))
    unsafe hot.pointee.frameTold = frame.pointee.payload
    unsafe deliverLine(slot, state, handler, line, limit)
    unsafe hot.pointee.frameTold = nil
    unsafe hot.pointee.frames.give(frame)
  }

  /// The peer has finished: tells the handler of a line or a frame that it has left unfinished.
  func endLastMessage(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    unsafe HeldFrames(self, slot, state).removeMark()
    guard unsafe state.pointee.frame != nil, let handler = unsafe state.pointee.handler else {
      return
    }
    unsafe handler._withUnsafeGuaranteedRef {
      if case .lines(let limit) = $0.settings.framing,
        $0.settings.atEnd.contains(.allowsUnterminatedLine)
      {
        unsafe deliverKeptLine(slot, state, $0, limit)
      } else if $0.settings.framing != .none {
        unsafe $0.endedWithinMessage(id(slot, state.pointee.generation))
      }
    }
  }
}
