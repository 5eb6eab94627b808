/// Encodes a member's messages, and entries only once if several members get them in a row.
struct BroadcastEncoder {
  /// A leader never changes its log within its term, so these determine the entries.
  private struct Key: Equatable {
    let term: UInt64
    let previous: UInt64
    let count: Int
    let committed: UInt64
  }

  private var key: Key?
  private var bytes: [UInt8] = []

  /// The same bytes as ``RaftCodec/encode(_:term:)`` returns.
  mutating func encode(_ message: RaftMessage, term: UInt64) -> [UInt8] {
    guard case .append(let previous, _, let entries, let committed, let confirmed) = message else {
      return RaftCodec.encode(message, term: term)
    }
    let next = Key(term: term, previous: previous, count: entries.count, committed: committed)
    if next != key {
      key = next
      bytes = RaftCodec.encode(message, term: term)
    } else if bytes.number(UInt64.self, at: RaftCodec.confirmedOffset) != confirmed {
      bytes.put(confirmed, at: RaftCodec.confirmedOffset)
    }
    assert(bytes == RaftCodec.encode(message, term: term), "a member gets another's entries")
    return bytes
  }
}
