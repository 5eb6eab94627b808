/// The encryption of one connection: bytes in, bytes out. It sees no socket and no clock, and is
/// called on the connection's loop alone. What it has for the peer it appends to the `SecureOutput`
/// that it was made with; the engine sends that after each call.
package protocol SecureChannel: AnyObject {
  /// Takes what has come from the peer, and uses it up by `shakeHands` and `read`: the memory is
  /// the caller's again when these have said that they need more.
  func receive(_ bytes: UnsafeRawBufferPointer)
  func shakeHands() -> SecureStep
  /// Decrypts into `memory`; returns how many bytes, and what follows them.
  func read(into memory: UnsafeMutableRawBufferPointer) -> (count: Int, then: SecureStep)
  /// Encrypts one record of at most 16 KiB; false when the connection is broken.
  func write(_ bytes: UnsafeRawBufferPointer) -> Bool
  /// Tells the peer that nothing more follows.
  func finishWriting()
  /// The peer's socket has ended, and the peer hadn't said so: sets `problem`.
  func socketEnded()
  /// Why the connection has failed, in words; nil as long as it hasn't.
  var problem: String? { get }
}

/// What a `SecureChannel` has got to.
package enum SecureStep {
  /// It has used all that was received.
  case needsMore
  /// The handshake is complete, or there is more to read.
  case done
  /// The peer has said that it sends no more.
  case ended
  /// `problem` says why; an alert for the peer may be in the output.
  case failed
}

/// Sends records from where they lie, which is OpenSSL's memory.
package protocol SecureSink: AnyObject {
  /// Takes all of it before it returns.
  func send(record: UnsafeRawBufferPointer)
}

/// Encrypted bytes on their way from channels to their user: the engine, which has one for each
/// loop, or links. It is emptied after each call.
@safe
package final class SecureOutput {
  private var memory: UnsafeMutableRawPointer
  private var capacity: Int
  private let usualBytes: Int
  package private(set) var count = 0
  /// Gets long records at once, so that they aren't copied. Set by the engine while it encrypts.
  package unowned(unsafe) var sink: (any SecureSink)?
  /// To copy fewer bytes takes less time than to send them by themselves.
  private static let copiedMax = 4 << 10

  /// - Parameter usualBytes: what it keeps. The default is a record and what belongs to it; long
  ///   certificate chains need more for a moment.
  package init(usualBytes: Int = 20 << 10) {
    self.usualBytes = usualBytes
    capacity = usualBytes
    unsafe memory = .allocate(byteCount: usualBytes, alignment: 16)
  }

  deinit { unsafe memory.deallocate() }

  package func append(_ bytes: UnsafeRawBufferPointer) {
    guard let start = bytes.baseAddress else { return }
    if bytes.count > Self.copiedMax, count == 0, let sink = unsafe sink {
      return unsafe sink.send(record: bytes)
    }
    if count + bytes.count > capacity { resize(max(capacity * 2, count + bytes.count)) }
    unsafe (memory + count).copyMemory(from: start, byteCount: bytes.count)
    count += bytes.count
  }

  /// Valid until the next call.
  package func take() -> UnsafeRawBufferPointer {
    defer { count = 0 }
    return unsafe UnsafeRawBufferPointer(start: memory, count: count)
  }

  /// Gives back what was needed for a moment.
  package func trim() { if capacity > usualBytes, count == 0 { resize(usualBytes) } }

  private func resize(_ bytes: Int) {
    let fresh = UnsafeMutableRawPointer.allocate(byteCount: bytes, alignment: 16)
    unsafe fresh.copyMemory(from: memory, byteCount: count)
    unsafe memory.deallocate()
    unsafe memory = fresh
    capacity = bytes
  }
}
