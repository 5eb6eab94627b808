/// What a loop has for its encrypted connections: their channels, and memory that they share. An
/// idle connection holds none of it.
@safe
package struct SecureRoom: ~Copyable {
  /// Plain text of one TLS record (RFC 8446, 5.1).
  static let recordBytes = 16 << 10
  /// Plain text taken out at a time: as much as one receive can have brought.
  private static let inputBytes = 64 << 10

  /// By slot; empty until the first is encrypted.
  private var channels: [(any SecureChannel)?] = []
  /// Handshakes of accepted connections that are under way.
  var handshakes = 0
  package var waiting: HandshakeQueue = HandshakeQueue()
  /// Addresses of accepted peers by slot, until their handshakes end, if somebody wants to know.
  var strangers: [UInt32: SocketAddress] = [:]
  private var made: SecureOutput?
  private var memory: UnsafeMutableRawPointer?
  /// Writes of this turn on one connection, which become one record instead of many.
  private(set) var gatheredSlot: UInt32 = 0
  private(set) var gathered = 0
  /// Whose bytes are being encrypted.
  var encryptedSlot: UInt32 = 0

  init() {}

  deinit { unsafe memory?.deallocate() }

  subscript(_ slot: UInt32) -> (any SecureChannel)? {
    Int(slot) < channels.count ? channels[Int(slot)] : nil
  }

  /// The memory is there from the first channel on.
  var output: SecureOutput {
    mutating get {
      if let made { return made }
      let output = SecureOutput()
      made = output
      unsafe memory = .allocate(byteCount: Self.inputBytes + Self.recordBytes, alignment: 16)
      return output
    }
  }

  var input: UnsafeMutableRawBufferPointer {
    unsafe UnsafeMutableRawBufferPointer(start: memory, count: Self.inputBytes)
  }

  mutating func insert(_ slot: UInt32, _ channel: any SecureChannel) {
    let missing = Int(slot) + 1 - channels.count
    if missing > 0 {
      channels.reserveCapacity(max(64, Int(slot) + 1))
      channels.append(contentsOf: repeatElement(nil, count: missing))
    }
    channels[Int(slot)] = channel
  }

  mutating func remove(_ slot: UInt32) {
    if Int(slot) < channels.count { channels[Int(slot)] = nil }
  }

  /// Adds plain text as far as it fits the record under way; returns how much that is.
  mutating func gather(_ slot: UInt32, _ bytes: UnsafeRawBufferPointer) -> Int {
    let part = min(bytes.count, Self.recordBytes - gathered)
    guard part > 0, let start = bytes.baseAddress, let memory = unsafe memory else { return 0 }
    unsafe (memory + Self.inputBytes + gathered).copyMemory(from: start, byteCount: part)
    gatheredSlot = slot
    gathered += part
    return part
  }

  /// Valid until the next is gathered.
  mutating func takeGathered() -> UnsafeRawBufferPointer {
    defer { gathered = 0 }
    let start = unsafe memory.map { unsafe $0 + Self.inputBytes }
    return unsafe UnsafeRawBufferPointer(start: start, count: gathered)
  }
}
