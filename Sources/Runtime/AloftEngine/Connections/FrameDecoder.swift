import AloftQueue
import AloftSystem

/// Divides input into length-prefixed frames or lines. A whole message is passed to the handler in
/// place. A message that arrives in parts is assembled in a block of its own.
package struct FrameDecoder {
  typealias Input = Slice<UnsafeRawBufferPointer>

  struct Storage: ~Copyable {
    fileprivate var pool: PartialFramePool = .init()
  }

  /// The most bytes of frames that are passed together. They fit into one block of message memory.
  package static var batchBytesMax: Int { 32_704 }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.framingStorage }
    nonmutating _modify { yield &loop.framingStorage }
  }

  /// The connection's partial frame, which is created if it has none.
  @inline(__always)
  func partialFrame(of state: ConnectionState.Pointer) -> UnsafeMutablePointer<PartialFrame> {
    if let frame = unsafe state.pointee.frame { return unsafe frame }
    let frame: UnsafeMutablePointer<PartialFrame> = unsafe storage.pool.take()
    unsafe state.pointee.frame = unsafe frame
    return unsafe frame
  }

  func recycle(_ frame: UnsafeMutablePointer<PartialFrame>) { unsafe storage.pool.give(frame) }

  func decode(_ slot: UInt32, _ state: ConnectionState.Pointer, _ bytes: UnsafeRawBufferPointer) {
    var rest: Input = unsafe bytes[...]
    // A handler may close the connection, or set another handler, between two messages.
    while unsafe !rest.isEmpty && state.pointee.phase == .open {
      guard let handler = unsafe state.pointee.handler else { return }
      unsafe handler._withUnsafeGuaranteedRef { unsafe decode(slot, state, $0, &rest) }
    }
  }

  /// Decodes for as long as `handler` is the connection's.
  private func decode(
    _ slot: UInt32, _ state: ConnectionState.Pointer, _ handler: ConnectionHandler,
    _ rest: inout Input
  ) {
    let id: ConnectionID = unsafe loop.connections.id(slot, state)
    switch handler.settings.framing {
    case .lengthPrefixed(let limit): unsafe decodeFrames(id, state, handler, &rest, limit)
    case .lines(let limit): unsafe decodeLines(id, state, handler, &rest, limit)
    case .custom(let limit):
      unsafe CustomFrames(loop: loop, id: id, state: state, handler: handler, limit: limit)
        .receive(&rest)
    case .none:
      let bytes = unsafe UnsafeRawBufferPointer(rebasing: rest)
      unsafe rest = rest[rest.endIndex...]
      unsafe handler.received(id, bytes)
    }
  }

  private func reject(_ slot: UInt32, _ state: ConnectionState.Pointer, length: Int) {
    unsafe loop.connections.drop(slot, state, .frameTooLarge(length), .reset)
  }

  // MARK: Length-prefixed frames

  @inline(__always)
  private func decodeFrames(
    _ id: ConnectionID, _ state: ConnectionState.Pointer, _ handler: ConnectionHandler,
    _ rest: inout Input,
    _ limit: UInt32
  ) {
    while unsafe !rest.isEmpty && state.pointee.isOpen(with: handler) {
      if unsafe state.pointee.frame != nil || rest.count < 4 {
        unsafe assembleFrame(id, state, handler, &rest, limit)
        continue
      }
      if handler.settings.takesFrames, let frames = unsafe wholeFrames(rest, limit) {
        unsafe rest = unsafe rest.dropFirst(frames.count)
        unsafe handler.receivedFrames(id, frames)
        continue
      }
      let length: UInt32 = unsafe rest.loadUnaligned(as: UInt32.self).bigEndian
      guard length <= limit else { return unsafe reject(id.slot, state, length: Int(length)) }
      if unsafe rest.count - 4 >= Int(length) {
        let start: Int = unsafe rest.startIndex + 4
        let payload = unsafe UnsafeRawBufferPointer(rebasing: rest[start..<start + Int(length)])
        unsafe rest = unsafe rest.dropFirst(4 + Int(length))
        unsafe handler.received(id, payload)
      } else {
        unsafe assembleFrame(id, state, handler, &rest, limit)
      }
    }
  }

  /// The complete frames at the start of the input, up to `batchBytesMax`.
  private func wholeFrames(_ rest: Input, _ limit: UInt32) -> UnsafeRawBufferPointer? {
    let bytes = unsafe UnsafeRawBufferPointer(rebasing: rest.prefix(Self.batchBytesMax))
    var end: Int = 0
    while end + 4 <= bytes.count {
      let length = unsafe bytes.loadUnaligned(fromByteOffset: end, as: UInt32.self).bigEndian
      guard length <= limit, end + 4 + Int(length) <= bytes.count else { break }
      end += 4 + Int(length)
    }
    return end == 0 ? nil : unsafe UnsafeRawBufferPointer(rebasing: bytes[..<end])
  }

  /// Adds input to the partial frame, and delivers that frame once it is complete.
  private func assembleFrame(
    _ id: ConnectionID, _ state: ConnectionState.Pointer, _ handler: ConnectionHandler,
    _ rest: inout Input,
    _ limit: UInt32
  ) {
    let frame: UnsafeMutablePointer<PartialFrame> = unsafe partialFrame(of: state)
    guard unsafe frame.pointee.kind == .partial else {
      let held: Int = unsafe HeldFrames(loop, id.slot, state).take(.init(rebasing: rest))
      unsafe rest = rest.dropFirst(held)
      return
    }
    while unsafe frame.pointee.headerBytes < 4 {
      guard let byte: UInt8 = unsafe rest.popFirst() else { return }
      unsafe frame.pointee.header = unsafe frame.pointee.header << 8 | UInt32(byte)
      unsafe frame.pointee.headerBytes += 1
    }
    let length: UInt32 = unsafe frame.pointee.header
    guard length <= limit else { return unsafe reject(id.slot, state, length: Int(length)) }
    let payload = unsafe frame.pointee.payload ?? loop.messages.allocate(count: Int(length))
    unsafe frame.pointee.payload = payload
    let part: Int = unsafe min(rest.count, Int(length - frame.pointee.filled))
    if part > 0 {
      unsafe UnsafeMutableRawBufferPointer(
        start: payload.header.pointee.bytes + Int(frame.pointee.filled), count: part
      ).copyMemory(from: UnsafeRawBufferPointer(rebasing: rest.prefix(part)))
      unsafe rest = unsafe rest.dropFirst(part)
      unsafe frame.pointee.filled += UInt32(part)
    }
    guard unsafe frame.pointee.filled == length else { return }
    unsafe deliverAssembled(state) { unsafe handler.received(id, $0) }
  }

  /// Passes the connection's assembled message to `body`. The connection loses its partial frame
  /// first, because the handler may set another handler, which may begin a new frame.
  @inline(__always)
  private func deliverAssembled(
    _ state: ConnectionState.Pointer, _ body: (UnsafeRawBufferPointer) -> Void
  ) {
    guard let frame = unsafe state.pointee.frame.take() else { return }
    let payload: MessageBlock? = unsafe frame.pointee.payload
    let bytes = unsafe UnsafeRawBufferPointer(
      start: payload?.header.pointee.bytes, count: Int(frame.pointee.filled))
    loop.arena.withAssembled(payload) { unsafe body(bytes) }
    unsafe recycle(frame)
  }

  // MARK: Lines

  /// The offset of the first line feed.
  package static func lineFeed(in bytes: UnsafeRawBufferPointer) -> Int? {
    guard let start = bytes.baseAddress, let found = unsafe memchr(start, 0x0A, bytes.count)
    else { return nil }
    return unsafe UnsafeRawPointer(found) - start
  }

  private func decodeLines(
    _ id: ConnectionID, _ state: ConnectionState.Pointer, _ handler: ConnectionHandler,
    _ rest: inout Input,
    _ limit: UInt32
  ) {
    while unsafe !rest.isEmpty && state.pointee.isOpen(with: handler) {
      let bytes = unsafe UnsafeRawBufferPointer(rebasing: rest)
      let end: Int? = unsafe Self.lineFeed(in: bytes)
      let part = unsafe UnsafeRawBufferPointer(rebasing: bytes[..<(end ?? bytes.count)])
      if unsafe end != nil && state.pointee.frame == nil {
        unsafe rest = rest.dropFirst(part.count + 1)
        unsafe deliverLine(id, state, handler, part, limit)
      } else if unsafe state.pointee.frame?.pointee.kind ?? .partial != .partial {
        unsafe rest = rest.dropFirst(HeldFrames(loop, id.slot, state).take(bytes))
      } else {
        unsafe rest = rest.dropFirst(part.count + (end == nil ? 0 : 1))
        guard unsafe append(id.slot, state, part, limit), end != nil else { return }
        unsafe deliverAssembled(state) { unsafe deliverLine(id, state, handler, $0, limit) }
      }
    }
  }

  /// Delivers a line without its final carriage return.
  private func deliverLine(
    _ id: ConnectionID, _ state: ConnectionState.Pointer, _ handler: ConnectionHandler,
    _ line: UnsafeRawBufferPointer,
    _ limit: UInt32
  ) {
    let count: Int = unsafe line.last == 0x0D ? line.count - 1 : line.count
    guard count <= Int(limit) else { return unsafe reject(id.slot, state, length: count) }
    unsafe handler.received(id, UnsafeRawBufferPointer(rebasing: line[..<count]))
  }

  /// Adds bytes to a partial message of unknown length. Returns false if it exceeds the limit.
  func append(
    _ slot: UInt32, _ state: ConnectionState.Pointer, _ part: UnsafeRawBufferPointer,
    _ limit: UInt32
  ) -> Bool {
    let frame: UnsafeMutablePointer<PartialFrame> = unsafe partialFrame(of: state)
    unsafe frame.pointee.kind = .partial
    let filled = unsafe Int(frame.pointee.filled)
    // The last byte may be a carriage return, which doesn't count.
    guard filled + part.count <= Int(limit) + 1 else {
      unsafe reject(slot, state, length: filled + part.count)
      return false
    }
    guard let start = part.baseAddress, part.count > 0 else { return true }
    let capacity: Int = unsafe frame.pointee.payload?.byteCount ?? 0
    if filled + part.count > capacity {
      let larger = loop.messages.allocate(count: max(2 * capacity, filled + part.count, 256))
      if let old: MessageBlock = unsafe exchange(&frame.pointee.payload, with: larger) {
        unsafe larger.header.pointee.bytes.copyMemory(
          from: old.header.pointee.bytes, byteCount: filled)
        MessageBlock.release(old)
      }
    }
    let target = unsafe frame.pointee.payload.unsafelyUnwrapped.header.pointee.bytes + filled
    unsafe target.copyMemory(from: start, byteCount: part.count)
    unsafe frame.pointee.filled += UInt32(part.count)
    return true
  }

  /// Reports a line or a frame that the peer has left unfinished at its end.
  func endLastMessage(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    unsafe HeldFrames(loop, slot, state).removeMark()
    guard unsafe state.pointee.frame != nil else { return }
    let id: ConnectionID = unsafe loop.connections.id(slot, state)
    unsafe state.pointee.handler?._withUnsafeGuaranteedRef { handler in
      if case .lines(let limit) = handler.settings.framing,
        handler.settings.atEnd.contains(.allowsUnterminatedLine)
      {
        unsafe deliverAssembled(state) { unsafe deliverLine(id, state, handler, $0, limit) }
      } else if handler.settings.framing != .none {
        handler.endedWithinMessage(id)
      }
    }
  }
}
