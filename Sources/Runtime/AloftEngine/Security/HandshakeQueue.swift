/// Bytes of handshakes that wait for a later turn, and the time that handshakes had in this one.
///
/// Handshakes that have begun come first, because work has been spent on them. Of the others the
/// newest comes first: under overload the oldest are those whose clients are about to give up.
package struct HandshakeQueue {
  /// What handshakes get of one turn, in nanoseconds. The one that passes it is completed.
  package static let turnNanoseconds: UInt64 = 2_000_000
  /// Most bytes that are kept for one connection.
  static let keptBytesMax: Int = 64 << 10

  /// Nanoseconds of this turn.
  package var spent: UInt64 = 0
  /// Connections that wait.
  private(set) var count: Int = 0
  private var kept: [ConnectionID: [UInt8]] = [:]
  /// Both may name connections that wait no more.
  private var begun: [ConnectionID] = []
  private var fresh: [ConnectionID] = []

  var hasTime: Bool { spent < Self.turnNanoseconds }

  /// Returns how many bytes are kept for the connection now.
  mutating func keep(_ bytes: [UInt8], of id: ConnectionID, hasBegun: Bool) -> Int {
    if kept[id] == nil {
      if fresh.count > 2 * count + 64 { fresh = fresh.filter { [kept] in kept[$0] != nil } }
      if hasBegun { begun.append(id) } else { fresh.append(id) }
      count += 1
    }
    kept[id, default: []] += bytes
    return kept[id]?.count ?? 0
  }

  /// What was kept for a connection, which then waits no more.
  mutating func take(_ id: ConnectionID) -> [UInt8]? {
    guard count > 0, let bytes = kept.removeValue(forKey: id) else { return nil }
    count -= 1
    if count == 0 { (kept, begun, fresh) = ([:], [], []) }
    return bytes
  }

  /// Whose turn it is; its bytes are to be taken next.
  mutating func next() -> ConnectionID? {
    while let id = begun.isEmpty ? fresh.popLast() : begun.removeFirst() {
      if kept[id] != nil { return id }
    }
    return nil
  }
}
