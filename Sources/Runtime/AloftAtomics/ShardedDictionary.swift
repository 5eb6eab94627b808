/// A dictionary that may get millions of entries on an event loop. From a thousand on it has many
/// shards, which grow and shrink one at a time, and by which a walk can be spread over turns.
@usableFromInline
package struct ShardedDictionary<Key: Hashable, Value> {
  @inlinable static var shardCount: Int { 1_024 }
  @inlinable static var unshardedMax: Int { 1_024 }

  /// One, or all. A key stays in its shard once there are several.
  @usableFromInline package internal(set) var shards: [[Key: Value]] = [[:]]
  /// The number of entries.
  @usableFromInline package internal(set) var count: Int = 0

  /// An empty one.
  @inlinable package init() {}

  @inlinable func shard(of key: Key) -> Int {
    shards.count == 1 ? 0 : key.hashValue & (Self.shardCount - 1)
  }

  /// The key's value. Nil removes it.
  @inlinable package subscript(key: Key) -> Value? {
    get { shards[shard(of: key)][key] }
    set {
      guard let newValue else {
        removeValue(forKey: key)
        return
      }
      let former: Value? = shards[shard(of: key)].updateValue(newValue, forKey: key)
      if former == nil { count += 1 }
      if count > Self.unshardedMax, shards.count == 1 { split() }
    }
  }

  /// Returns the value that the key had.
  @discardableResult
  @inlinable package mutating func removeValue(forKey key: Key) -> Value? {
    let index: Int = shard(of: key)
    guard let value: Value = shards[index].removeValue(forKey: key) else { return nil }
    count -= 1
    // A dictionary never shrinks by itself.
    if shards.count > 1, shards[index].count < shards[index].capacity / 8 {
      shards[index] = Dictionary(uniqueKeysWithValues: shards[index].map { ($0, $1) })
    }
    return value
  }

  @inlinable mutating func split() {
    let all: [Key: Value] = shards[0]
    shards = Array(repeating: [:], count: Self.shardCount)
    for (key, value) in all { shards[shard(of: key)][key] = value }
  }
}

extension ShardedDictionary: Sendable where Key: Sendable, Value: Sendable {}
