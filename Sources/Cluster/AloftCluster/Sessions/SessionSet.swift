import AloftMembership
import AloftSession

/// A set of sessions with a small table for each slot, so that none is rehashed whole, and a slot's
/// sessions are moved without a visit to each.
struct SessionSet {
  private static var localShards: UInt64 { 4_096 }

  /// None is empty.
  private var shards: [UInt16: Set<SessionID>] = [:]

  var isEmpty: Bool { shards.isEmpty }

  private static func shard(of id: SessionID) -> UInt16 {
    id.isLocal ? UInt16(Slot.count) + UInt16(id.high % localShards) : id.place
  }

  func contains(_ id: SessionID) -> Bool { shards[Self.shard(of: id)]?.contains(id) == true }

  /// Returns false if it was there.
  mutating func insert(_ id: SessionID) -> Bool {
    shards[Self.shard(of: id), default: []].insert(id).inserted
  }

  /// Returns whether it was there.
  mutating func remove(_ id: SessionID) -> Bool {
    let shard: UInt16 = Self.shard(of: id)
    guard !isEmpty, shards[shard]?.remove(id) != nil else { return false }
    if shards[shard]?.isEmpty == true { shards[shard] = nil }
    return true
  }

  /// Removes any one.
  mutating func pop() -> SessionID? {
    guard let id: SessionID = shards.values.first?.first else { return nil }
    _ = remove(id)
    return id
  }

  mutating func move(_ slot: Slot, to other: inout SessionSet) {
    guard let ids: Set<SessionID> = shards.removeValue(forKey: slot.rawValue) else { return }
    other.shards[slot.rawValue] = other.shards[slot.rawValue]?.union(ids) ?? ids
  }
}
