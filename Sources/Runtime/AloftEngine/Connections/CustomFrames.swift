import AloftQueue
import AloftSystem

/// Divides one connection's input by its handler's `frameLength`. A frame that arrives whole is
/// handed on where it lies. Any other is kept like a line, with its length in `header` once that
/// is known, so a peer that only announces a long frame takes no memory.
@safe
struct CustomFrames {
  let loop: EventLoop
  let id: ConnectionID
  let state: UnsafeMutablePointer<ConnectionState>
  let handler: ConnectionHandler
  let limit: UInt32

  /// As long as the handler stays the connection's.
  @inline(never)
  func receive(_ rest: inout Slice<UnsafeRawBufferPointer>) {
    while unsafe !rest.isEmpty && state.pointee.isOpen(with: handler) {
      let input = unsafe UnsafeRawBufferPointer(rebasing: rest)
      let taken: Int =
        if let frame = unsafe state.pointee.frame {
          unsafe resume(frame, with: input)
        } else {
          unsafe begin(with: input)
        }
      unsafe rest = rest.dropFirst(taken)
    }
  }

  /// Returns how much of the input it has taken, as `resume` does.
  private func begin(with input: UnsafeRawBufferPointer) -> Int {
    guard let length: Int = unsafe measure(input) else { return 0 }
    if length > 0, length <= input.count {
      unsafe handler.received(id, UnsafeRawBufferPointer(rebasing: input[..<length]))
      return length
    }
    _ = unsafe loop.frames.append(id.slot, state, input, limit)
    unsafe state.pointee.frame?.pointee.header = UInt32(length)
    return input.count
  }

  private func resume(
    _ frame: UnsafeMutablePointer<PartialFrame>, with input: UnsafeRawBufferPointer
  ) -> Int {
    guard unsafe frame.pointee.kind == .partial else {
      return unsafe HeldFrames(loop, id.slot, state).take(input)
    }
    let before = unsafe Int(frame.pointee.filled)
    var length = unsafe Int(frame.pointee.header)
    let wanted: Int = max((length > 0 ? length : Int(limit) + 1) - before, 1)
    let part = unsafe UnsafeRawBufferPointer(rebasing: input.prefix(wanted))
    guard unsafe loop.frames.append(id.slot, state, part, limit) else { return 0 }
    let kept = unsafe UnsafeRawBufferPointer(
      start: frame.pointee.payload?.header.pointee.bytes, count: before + part.count)
    if length == 0 {
      guard let measured: Int = unsafe measure(kept) else { return 0 }
      length = measured
      unsafe frame.pointee.header = UInt32(length)
    }
    guard length > 0, length <= kept.count else { return part.count }
    // The handler may set another one, with frames of its own.
    unsafe state.pointee.frame = nil
    unsafe loop.arena.withAssembled(frame.pointee.payload) {
      unsafe handler.received(id, UnsafeRawBufferPointer(rebasing: kept[..<length]))
    }
    // Some protocols know the end of a frame only by the beginning of the next.
    if length < before {
      let next = unsafe UnsafeRawBufferPointer(rebasing: kept[length..<before])
      unsafe loop.frames.decode(id.slot, state, next)
    }
    unsafe loop.frames.recycle(frame)
    return max(length - before, 0)
  }

  /// The first frame's length, or 0 if that isn't known yet. Nil if the connection has ended.
  private func measure(_ input: UnsafeRawBufferPointer) -> Int? {
    let length: Int = unsafe handler.frameLength(id, input)
    let least: Int = length == 0 ? input.count : length
    if length < 0 {
      unsafe loop.connections.drop(id.slot, state, .system(errno: EPROTO), .reset)
    } else if least > limit {
      unsafe loop.connections.drop(id.slot, state, .frameTooLarge(least), .reset)
    }
    return unsafe state.pointee.phase == .open ? length : nil
  }
}
