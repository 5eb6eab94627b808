/// Messages that are sent at most once, and found no handler while the node was joining. A program
/// that sets its handlers when `join` has returned can't have meant to miss them.
struct EarlyMessages {
  struct Entry {
    let from: Int
    let bytes: [UInt8]
  }

  /// How long they are kept after the node has joined.
  static let keptMs: UInt64 = 5_000
  /// As much as a link keeps of an acknowledged channel.
  private static let bytesMax: Int = 4 << 20
  /// What a message costs beside its bytes.
  private static let headerBytes: Int = 64

  var isJoining: Bool = true
  private var byChannel: [UInt8: [Entry]] = [:]
  private var bytes: Int = 0

  var isEmpty: Bool { byChannel.isEmpty }

  /// Keeps a message if there is room, and if it is early or follows early ones. Returns false
  /// if such a message is dropped for lack of room.
  mutating func offer(_ message: UnsafeRawBufferPointer, from: Int, channel: UInt8) -> Bool {
    let cost: Int = message.count + Self.headerBytes
    guard isJoining || byChannel[channel] != nil else { return true }
    guard bytes + cost <= Self.bytesMax else { return false }
    bytes += cost
    byChannel[channel, default: []].append(Entry(from: from, bytes: unsafe Array(message)))
    return true
  }

  mutating func removeAll(on channel: UInt8) -> [Entry] {
    byChannel.removeValue(forKey: channel) ?? []
  }

  mutating func removeAll() { byChannel = [:] }
}
