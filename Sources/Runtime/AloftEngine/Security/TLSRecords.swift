import AloftQueue
import AloftSystem

/// Encrypts and decrypts the data of one loop's TLS connections. They share the loop's buffers, so
/// an idle connection holds none.
package struct TLSRecords {
  @safe
  struct Storage: ~Copyable {
    /// The channels by slot.
    fileprivate var channels: [(any SecureChannel)?] = []
    /// Both are created for the first channel.
    fileprivate var sink: Sink?
    fileprivate var memory: UnsafeMutableRawPointer?
    /// Consecutive writes on one connection are gathered, and become a single record.
    fileprivate var gatheredSlot: UInt32 = 0
    fileprivate var gatheredCount: Int = 0

    deinit { unsafe memory?.deallocate() }
  }

  /// Submits a long record at once from OpenSSL's memory, instead of copying it.
  @safe
  fileprivate final class Sink: SecureSink {
    let output: SecureOutput = .init()
    private let loop: Unmanaged<EventLoop>
    /// The connection whose data is being encrypted.
    @safe @exclusivity(unchecked) var slot: UInt32 = 0

    init(_ loop: EventLoop) { unsafe self.loop = .passUnretained(loop) }

    func send(record: UnsafeRawBufferPointer) {
      unsafe loop._withUnsafeGuaranteedRef { loop in
        guard let state = unsafe loop.connections.table.find(slot), let start = record.baseAddress,
          unsafe state.pointee.phase == .open
        else { return }
        loop.statistics.bytesWritten.add(UInt64(record.count))
        unsafe loop.output.addInPlace(slot, state, start, record.count)
        loop.output.submit()
      }
    }
  }

  /// The most plain text in one record (RFC 8446, section 5.1).
  private static var recordBytes: Int { 16 << 10 }
  /// The plain text that is decrypted at a time, which is as much as one read can bring.
  private static var inputBytes: Int { 64 << 10 }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.recordStorage }
    nonmutating _modify { yield &loop.recordStorage }
  }

  // MARK: Channels

  /// The buffer to which all channels append their encrypted output.
  var output: SecureOutput { sink.output }

  private var sink: Sink {
    if let sink: Sink = storage.sink { return sink }
    let sink = Sink(loop)
    storage.sink = sink
    unsafe storage.memory = .allocate(byteCount: Self.inputBytes + Self.recordBytes, alignment: 16)
    return sink
  }

  func channel(at slot: UInt32) -> (any SecureChannel)? {
    Int(slot) < storage.channels.count ? storage.channels[Int(slot)] : nil
  }

  /// The channel of an encrypted connection, until its `closed` returns.
  package func channel(of id: ConnectionID) -> (any SecureChannel)? {
    loop.connections.exists(id) ? channel(at: id.slot) : nil
  }

  func attach(_ channel: any SecureChannel, _ slot: UInt32, _ state: ConnectionState.Pointer) {
    let missing: Int = Int(slot) + 1 - storage.channels.count
    if missing > 0 { storage.channels.append(contentsOf: repeatElement(nil, count: missing)) }
    storage.channels[Int(slot)] = channel
    unsafe state.pointee.flags.insert(.secured)
  }

  func detach(_ slot: UInt32) { storage.channels[Int(slot)] = nil }

  // MARK: Input

  /// Passes input to the connection's channel, and the resulting plain text to its handler.
  func decrypt(_ slot: UInt32, _ state: ConnectionState.Pointer, _ bytes: UnsafeRawBufferPointer) {
    guard let channel: any SecureChannel = channel(at: slot) else { return }
    // Earlier writes precede the channel's own answers.
    encryptGathered()
    unsafe channel.receive(bytes)
    // If the connection closes meanwhile, the channel must not keep the rest of the input.
    defer { unsafe channel.receive(UnsafeRawBufferPointer(start: nil, count: 0)) }
    if unsafe state.pointee.phase == .securing {
      unsafe loop.handshakes.advance(slot, state, channel)
    }
    unsafe state.pointee.activity = loop.tickBits
    let plain = unsafe UnsafeMutableRawBufferPointer(start: storage.memory, count: Self.inputBytes)
    while unsafe state.pointee.phase == .open && !state.pointee.flags.contains(.peerEnded) {
      encryptGathered()
      let (count, step) = unsafe channel.read(into: plain)
      unsafe sendOutput(slot, state)
      if count > 0, unsafe state.pointee.phase == .open {
        unsafe loop.reader.deliver(slot, state, UnsafeRawBufferPointer(rebasing: plain[..<count]))
      }
      switch step {
      case .done: continue
      case .needsMore: return
      case .ended: return unsafe loop.connectionEvents.peerEnded(slot, state)
      case .failed: return unsafe fail(slot, state)
      }
    }
  }

  /// The peer's side of the socket has ended without close_notify. An attacker may have truncated
  /// the stream, so neither the input nor the output may look complete.
  func socketEnded(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard unsafe !state.pointee.flags.contains(.peerEnded),
      unsafe state.pointee.phase == .open || state.pointee.phase == .securing
    else { return }
    channel(at: slot)?.socketEnded()
    unsafe HeldFrames(loop, slot, state).deliverUnanswered()
    let isCut: Bool =
      unsafe state.pointee.phase == .open && !state.pointee.flags.contains(.ending)
      && !state.pointee.isOutputComplete
    unsafe loop.connections.drop(slot, state, .system(errno: ECONNRESET), isCut ? .reset : .drop)
  }

  /// Closes a connection whose encryption has failed, behind the alert that gives the reason.
  func fail(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard unsafe state.pointee.phase == .securing || state.pointee.phase == .open else { return }
    unsafe state.pointee.phase = .closing
    unsafe state.pointee.setReason(.system(errno: EPROTO))
    unsafe loop.output.enqueueClose(slot, state)
  }

  // MARK: Output

  @inline(__always) var hasGathered: Bool { storage.gatheredCount > 0 }

  @inline(__always)
  func gatheredBytes(of slot: UInt32) -> Int {
    storage.gatheredSlot == slot ? storage.gatheredCount : 0
  }

  /// Adds plain text. A whole record is encrypted in place, and anything shorter is gathered.
  func add(_ slot: UInt32, _ state: ConnectionState.Pointer, _ bytes: UnsafeRawBufferPointer) {
    if storage.gatheredSlot != slot { encryptGathered() }
    guard var start = bytes.baseAddress, let memory = unsafe storage.memory else { return }
    var left: Int = bytes.count
    while left > 0 {
      let part: Int = min(left, Self.recordBytes - storage.gatheredCount)
      if part == Self.recordBytes {
        unsafe encrypt(slot, state, UnsafeRawBufferPointer(start: start, count: part))
      } else {
        let end: UnsafeMutableRawPointer = unsafe memory + Self.inputBytes + storage.gatheredCount
        unsafe end.copyMemory(from: start, byteCount: part)
        storage.gatheredSlot = slot
        storage.gatheredCount += part
        if storage.gatheredCount == Self.recordBytes { encryptGathered() }
      }
      unsafe start += part
      left -= part
    }
  }

  /// Makes a record of the gathered writes, unless their connection was reset meanwhile.
  func encryptGathered() {
    guard hasGathered, let memory = unsafe storage.memory else { return }
    let (slot, count) = (storage.gatheredSlot, exchange(&storage.gatheredCount, with: 0))
    guard let state = unsafe loop.connections.table.find(slot) else { return }
    unsafe encrypt(slot, state, .init(start: memory + Self.inputBytes, count: count))
  }

  private func encrypt(
    _ slot: UInt32, _ state: ConnectionState.Pointer, _ bytes: UnsafeRawBufferPointer
  ) {
    guard unsafe state.pointee.phase == .open, let channel = channel(at: slot) else { return }
    let sink: Sink = sink
    sink.slot = slot
    unsafe sink.output.sink = sink
    let isWritten: Bool = unsafe channel.write(bytes)
    unsafe sink.output.sink = nil
    unsafe sendOutput(slot, state)
    if !isWritten { unsafe fail(slot, state) }
  }

  /// Moves what a channel has produced for its peer to the output batch.
  func sendOutput(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    let bytes: UnsafeRawBufferPointer = unsafe output.take()
    guard let start = bytes.baseAddress, bytes.count > 0,
      unsafe state.pointee.phase == .open || state.pointee.phase == .securing
    else { return }
    loop.statistics.bytesWritten.add(UInt64(bytes.count))
    unsafe loop.output.addCopy(slot, state, start, bytes.count)
  }

  /// On an encrypted connection, sends the gathered writes and then close_notify, at most once.
  func finishWriting(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    guard unsafe state.pointee.flags.contains(.secured) else { return }
    encryptGathered()
    guard unsafe state.pointee.phase == .open && !state.pointee.flags.contains(.ending)
    else { return }
    channel(at: slot)?.finishWriting()
    unsafe sendOutput(slot, state)
  }
}
