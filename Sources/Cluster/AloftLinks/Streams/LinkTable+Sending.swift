import AloftEngine
package import AloftMembership
package import AloftQueue

/// Sending.
///
/// The path of a small message: its record is written into the peer's staging block, which goes to
/// the connection when the turn ends or the block is full, and from there to the socket without
/// another copy. So a message is copied once in the process, and needs no allocation.
extension LinkTable {
  /// Records up to this many bytes are gathered in the staging block; larger ones are blocks of
  /// their own.
  static let gatheredMax = 16 << 10
  /// The size of the staging block: that of the pool's largest block.
  static let stagingBytes = MessagePool.pooledBytesMax

  /// Sends a message. The bytes can be reused when this returns.
  package func send(
    to id: NodeID, stream: UInt16, kind: UInt8, _ bytes: UnsafeRawBufferPointer
  ) -> LinkSendResult {
    guard let state = unsafe byID[Int(id.rawValue)] else { return .noLink }
    guard unsafe admits(state, stream) else { return unsafe park(state, stream, kind, bytes) }
    return unsafe put(state, .message, stream, kind, (0, 0), bytes)
  }

  /// False for the program's streams once either side has begun to stop.
  @inline(__always)
  func admits(_ state: UnsafeMutablePointer<PeerState>, _ stream: UInt16) -> Bool {
    unsafe state.pointee.admission == .open || !options.isOfProgram(stream)
  }

  /// Keeps an acknowledged message for the peer's next process, if there may be one.
  @inline(never)
  private func park(
    _ state: UnsafeMutablePointer<PeerState>, _ number: UInt16, _ kind: UInt8,
    _ bytes: UnsafeRawBufferPointer, adopting whole: MessageBlock? = nil
  ) -> LinkSendResult {
    guard unsafe state.pointee.admission == .parking, LinkStream.isAcknowledged(number),
      let parked: ParkedMessages = unsafe state.pointee.peer?.takeUnretainedValue().parked
    else { return .noLink }
    guard bytes.count <= options.messageMax else { return .tooLarge }
    let queued: Int = parked.bytes(on: number)
    guard queued == 0 || queued + bytes.count <= options.unacknowledgedMax else {
      return unsafe refuse(state, number, state.pointee.out.find(number))
    }
    let waiting = unsafe Waiting(whole ?? Self.copy(.message, (0, 0), bytes))
    waiting.name(.message, kind: kind, sequence: 0)
    parked.append(waiting, to: number)
    unsafe counts.pointee.messagesSent += 1
    return .accepted
  }

  /// Sends a message that is in a block of its own (`largeMessage`). Takes ownership of the block
  /// only if it is accepted. So the loop doesn't copy large messages.
  package func send(
    to id: NodeID, stream: UInt16, kind: UInt8, adopting block: MessageBlock
  ) -> LinkSendResult {
    guard let state = unsafe byID[Int(id.rawValue)] else { return .noLink }
    let bytes = unsafe UnsafeRawBufferPointer(
      start: block.header.pointee.bytes, count: Int(block.header.pointee.count))
    guard unsafe admits(state, stream) else {
      return unsafe park(state, stream, kind, bytes, adopting: block)
    }
    return unsafe putSlowly(state, .message, stream, kind, (0, 0), bytes, adopting: block)
  }

  /// Any thread: a copy of a message that is too large to be copied on the loop; nil for smaller
  /// ones.
  package static func largeMessage(_ bytes: UnsafeRawBufferPointer) -> MessageBlock? {
    guard bytes.count > largeMin, let source = bytes.baseAddress else { return nil }
    let block = MessageBlock.allocate(count: bytes.count)
    unsafe block.header.pointee.bytes.copyMemory(from: source, byteCount: bytes.count)
    return block
  }

  /// A loop copies fewer bytes than that in less time than it takes to pass it a job.
  private static let largeMin = 256 << 10

  /// The same, for a peer that may not have a number yet.
  package func send(
    to peer: LinkPeer, stream: UInt16, kind: UInt8, _ bytes: UnsafeRawBufferPointer
  ) -> LinkSendResult {
    unsafe put(peer.state, .message, stream, kind, (0, 0), bytes)
  }

  /// Sends to every peer with a link; returns the number of peers for which it was accepted.
  package func broadcast(
    stream: UInt16, kind: UInt8, _ bytes: UnsafeRawBufferPointer
  ) -> Int {
    var taken = 0
    for case let peer? in peers where peer.isUp {
      if unsafe put(peer.state, .message, stream, kind, (0, 0), bytes) == .accepted { taken += 1 }
    }
    return taken
  }

  /// Sends as much of a stream of bytes as there is credit for, as messages; returns the number of
  /// bytes. When not all were sent, `writable` follows. Nil without a link.
  package func write(
    to peer: LinkPeer, stream: UInt16, kind: UInt8, _ bytes: UnsafeRawBufferPointer
  ) -> Int? {
    guard peer.isUp, unsafe admits(peer.state, stream) else { return nil }
    var taken = 0
    while taken < bytes.count {
      let whole = unsafe peer.state.pointee.wholeMax - RecordHeader.bytes
      let part = min(bytes.count - taken, whole)
      let piece = unsafe UnsafeRawBufferPointer(rebasing: bytes[taken..<taken + part])
      guard unsafe put(peer.state, .message, stream, kind, (0, 0), piece) == .accepted else {
        break
      }
      taken += part
    }
    return taken
  }

  /// Sends a record of a stream: directly into the staging block if nothing waits before it.
  @inline(__always)
  func put(
    _ state: UnsafeMutablePointer<PeerState>, _ type: RecordType, _ number: UInt16, _ kind: UInt8,
    _ words: (UInt64, UInt64), _ bytes: UnsafeRawBufferPointer
  ) -> LinkSendResult {
    let length = type.extensionBytes &+ bytes.count
    let size = RecordHeader.bytes &+ length
    let stream = unsafe state.pointee.out.find(number)
    guard
      unsafe size <= state.pointee.wholeMax && stream.pointee.isClear
        && stream.pointee.credit >= size,
      !LinkStream.isAcknowledged(number),
      unsafe state.pointee.staged &+ size <= state.pointee.stagingMax || hasRoom(state, size)
    else { return unsafe putSlowly(state, type, number, kind, words, bytes) }
    let start =
      unsafe state.pointee.staging.unsafelyUnwrapped.header.pointee.bytes
      + state.pointee.staged
    unsafe RecordHeader(
      type, length: length, kind: kind, stream: number, word: stream.pointee.sequence
    ).store(to: start)
    if type != .message { unsafe Self.store(words, type, to: start + RecordHeader.bytes) }
    if let source = bytes.baseAddress {
      unsafe (start + (size &- bytes.count)).copyMemory(from: source, byteCount: bytes.count)
    }
    unsafe state.pointee.staged &+= size
    unsafe stream.pointee.sequence &+= 1
    unsafe stream.pointee.credit &-= size
    unsafe stream.pointee.sent &+= UInt64(size)
    unsafe counts.pointee.messagesSent &+= 1
    if unsafe !state.pointee.isDirty { unsafe makeDirty(state) }
    return .accepted
  }

  static func store(
    _ words: (UInt64, UInt64), _ type: RecordType, to memory: UnsafeMutableRawPointer
  ) {
    guard type.extensionBytes > 0 else { return }
    unsafe memory.storeBytes(of: words.0.littleEndian, as: UInt64.self)
    guard type.extensionBytes > 8 else { return }
    unsafe memory.storeBytes(of: words.1.littleEndian, toByteOffset: 8, as: UInt64.self)
  }

  /// Whether the staging block has room, after a full one was replaced if necessary.
  @inline(never)
  func hasRoom(_ state: UnsafeMutablePointer<PeerState>, _ size: Int) -> Bool {
    guard unsafe state.pointee.isUp && !state.pointee.isBlocked else { return false }
    if unsafe state.pointee.staged > 0 {
      unsafe flushStaging(state)
      // Much has been gathered in one turn: the peer can begin to process it.
      if let proxy { unsafe proxy.handOver(state, atOnce: true) } else { loop.writer.flush() }
      if unsafe state.pointee.isBlocked || !state.pointee.isUp { return false }
    }
    if unsafe state.pointee.staging == nil {
      unsafe state.pointee.staging = MessageBlock.allocate(count: Self.stagingBytes)
    }
    unsafe state.pointee.stagingMax = Self.stagingBytes
    return true
  }

  /// Sends a message that is large or acknowledged, or for which others wait.
  @inline(never)
  private func putSlowly(
    _ state: UnsafeMutablePointer<PeerState>, _ type: RecordType, _ number: UInt16, _ kind: UInt8,
    _ words: (UInt64, UInt64), _ bytes: UnsafeRawBufferPointer,
    adopting whole: MessageBlock? = nil
  ) -> LinkSendResult {
    let isAcknowledged = LinkStream.isAcknowledged(number)
    guard unsafe state.pointee.isUp || isAcknowledged else { return .noLink }
    let messageMax = unsafe state.pointee.isUp ? state.pointee.messageMax : options.messageMax
    guard bytes.count <= messageMax else { return .tooLarge }
    let stream = unsafe state.pointee.out.find(number)
    let length = type.extensionBytes + bytes.count
    guard unsafe mayWait(state, number, stream, type, length) else {
      return unsafe refuse(state, number, stream)
    }
    unsafe enqueue(state, type, number, kind, whole ?? Self.copy(type, words, bytes))
    return .accepted
  }

  /// Adds a record to those that wait on its stream, however many they are.
  func enqueue(
    _ state: UnsafeMutablePointer<PeerState>, _ type: RecordType, _ number: UInt16, _ kind: UInt8,
    _ block: MessageBlock
  ) {
    let stream = unsafe state.pointee.out.find(number)
    let waiting = Waiting(block)
    unsafe waiting.name(type, kind: kind, sequence: stream.pointee.sequence)
    unsafe stream.pointee.sequence &+= 1
    unsafe counts.pointee.messagesSent += 1
    unsafe stream.pointee.append(waiting)
    if unsafe state.pointee.isUp { unsafe activate(state, number, stream) }
  }

  static func copy(
    _ type: RecordType, _ words: (UInt64, UInt64), _ bytes: UnsafeRawBufferPointer
  ) -> MessageBlock {
    let block = MessageBlock.allocate(count: type.extensionBytes + bytes.count)
    let memory = unsafe block.header.pointee.bytes
    unsafe store(words, type, to: memory)
    if let source = bytes.baseAddress {
      unsafe (memory + type.extensionBytes).copyMemory(from: source, byteCount: bytes.count)
    }
    return block
  }

  /// Whether a message may wait as a block: on an acknowledged stream up to a limit; behind others
  /// up to the credit; and alone if it is too large to be gathered. A small one without credit is
  /// refused. An answer always waits, because the handler may not be able to keep it.
  private func mayWait(
    _ state: UnsafeMutablePointer<PeerState>, _ number: UInt16,
    _ stream: UnsafeMutablePointer<OutStream>, _ type: RecordType, _ length: Int
  ) -> Bool {
    let isAcknowledged = LinkStream.isAcknowledged(number)
    let isAnswer = type == .reply || type == .failure
    let queued = unsafe Int(stream.pointee.queuedBytes)
    let bound =
      if isAcknowledged {
        options.unacknowledgedMax
      } else if isAnswer, number == options.answersStream {
        options.answersWaitingMax
      } else if type == .call, options.messageStreams.contains(where: { $0.contains(number) }) {
        options.postsWaitingMax
      } else {
        type == .post ? options.postsWaitingMax : options.creditBytes
      }
    if queued == 0 {
      return unsafe isAcknowledged || isAnswer || number == options.receiptsStream
        || RecordHeader.bytes + length > state.pointee.wholeMax
    }
    return queued + length <= bound
  }
}
