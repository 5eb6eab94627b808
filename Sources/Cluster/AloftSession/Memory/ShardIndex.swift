internal import AloftAtomics

/// Finds numbers by hash. It has many shards with a small table each, so that growing never takes
/// long. An entry has 8 bytes, 32 bits of the hash and the number; the caller compares the keys of
/// entries with the same hash.
///
/// A look-up reads a line of the shards' heads, which is mostly in a cache, and one line of the
/// entries.
@safe
package struct ShardIndex: ~Copyable {
  @safe
  private struct Head {
    var entries: UnsafeMutablePointer<UInt64>?
    var count: UInt32
    var capacity: UInt32
  }

  private let heads: UnsafeMutablePointer<Head>
  let shards: Int

  init(shards: Int) {
    self.shards = shards
    unsafe heads = .allocate(capacity: shards)
    unsafe heads.initialize(
      repeating: Head(entries: nil, count: 0, capacity: 0), count: shards)
  }

  deinit { unsafe heads.deallocate() }

  @inline(__always)
  func count(_ shard: Int) -> Int { unsafe Int(heads[shard].count) }

  /// Returns 0 when no entry `matches`. Numbers are above 0.
  @inline(__always)
  func find(_ shard: Int, _ hash: UInt32, _ matches: (UInt32) -> Bool) -> UInt32 {
    let head = unsafe heads[shard]
    guard let entries = unsafe head.entries else { return 0 }
    let mask = head.capacity &- 1
    var place = hash & mask
    while true {
      let entry = unsafe entries[Int(place)]
      if entry == 0 { return 0 }
      if UInt32(truncatingIfNeeded: entry &>> 32) == hash {
        let number = UInt32(truncatingIfNeeded: entry)
        if matches(number) { return number }
      }
      place = (place &+ 1) & mask
    }
  }

  /// Asks for the place where a look-up begins.
  @inline(__always)
  func prefetch(_ shard: Int, _ hash: UInt32) {
    let head = unsafe heads[shard]
    guard let entries = unsafe head.entries else { return }
    unsafe Prefetch.line(at: entries + Int(hash & (head.capacity &- 1)))
  }

  @inline(__always)
  mutating func insert(_ shard: Int, _ hash: UInt32, _ number: UInt32, _ slabs: inout ByteSlabs) {
    // At most three quarters full.
    if unsafe heads[shard].count &* 4 >= heads[shard].capacity &* 3 {
      resize(shard, to: max(8, 2 * Int(unsafe heads[shard].capacity)), &slabs)
    }
    unsafe heads[shard].count &+= 1
    unsafe Self.put(UInt64(hash) &<< 32 | UInt64(number), heads[shard])
  }

  @inline(__always)
  private static func put(_ entry: UInt64, _ head: Head) {
    guard let entries = unsafe head.entries else { return }
    let mask = head.capacity &- 1
    var place = UInt32(truncatingIfNeeded: entry &>> 32) & mask
    while unsafe entries[Int(place)] != 0 { place = (place &+ 1) & mask }
    unsafe entries[Int(place)] = entry
  }

  /// Shrinks a shard's table, or moves it out of a sparse page. Returns the entries that it had
  /// room for, as a measure of the work.
  mutating func compact(_ shard: Int, _ slabs: inout ByteSlabs) -> Int {
    let capacity = Int(unsafe heads[shard].capacity)
    var wanted: Int = capacity
    while wanted > 8, count(shard) < wanted / 4 { wanted /= 2 }
    if wanted < capacity { resize(shard, to: wanted, &slabs) }
    var block = unsafe UnsafeMutableRawPointer(heads[shard].entries)
    _ = unsafe slabs.evacuate(&block, wanted * 8)
    unsafe heads[shard].entries = block?.bindMemory(to: UInt64.self, capacity: wanted)
    return capacity
  }

  /// Gives an entry another number. It keeps its place, so the order of a shard doesn't change.
  func renumber(_ shard: Int, _ hash: UInt32, from old: UInt32, to new: UInt32) {
    let head = unsafe heads[shard]
    guard let entries = unsafe head.entries else { preconditionFailure("an empty shard") }
    var place: UInt32 = hash & (head.capacity &- 1)
    while unsafe UInt32(truncatingIfNeeded: entries[Int(place)]) != old {
      precondition(unsafe entries[Int(place)] != 0, "a record isn't in its index")
      place = (place &+ 1) & (head.capacity &- 1)
    }
    unsafe entries[Int(place)] = UInt64(hash) &<< 32 | UInt64(new)
  }

  @inline(never)
  private mutating func resize(_ shard: Int, to capacity: Int, _ slabs: inout ByteSlabs) {
    let old = unsafe heads[shard]
    let memory = unsafe slabs.take(capacity * 8).bindMemory(to: UInt64.self, capacity: capacity)
    unsafe memory.initialize(repeating: 0, count: capacity)
    unsafe heads[shard].entries = memory
    unsafe heads[shard].capacity = UInt32(capacity)
    guard let entries = unsafe old.entries else { return }
    for place in 0..<Int(old.capacity) {
      let entry = unsafe entries[place]
      if entry != 0 { unsafe Self.put(entry, heads[shard]) }
    }
    unsafe slabs.give(UnsafeMutableRawPointer(entries), Int(old.capacity) * 8)
  }

  /// Removes the entry with this number, which must exist.
  mutating func remove(_ shard: Int, _ hash: UInt32, _ number: UInt32, _ slabs: inout ByteSlabs) {
    let head = unsafe heads[shard]
    guard let entries = unsafe head.entries else { return }
    let mask = head.capacity &- 1
    let wanted = UInt64(hash) &<< 32 | UInt64(number)
    var gap = hash & mask
    while unsafe entries[Int(gap)] != wanted {
      if unsafe entries[Int(gap)] == 0 { return }
      gap = (gap &+ 1) & mask
    }
    // Entries behind it move up as far as possible (Knuth, volume 3, algorithm 6.4 R).
    var place = gap
    while true {
      place = (place &+ 1) & mask
      let entry = unsafe entries[Int(place)]
      if entry == 0 { break }
      let home = UInt32(truncatingIfNeeded: entry &>> 32) & mask
      if (place &- home) & mask >= (place &- gap) & mask {
        unsafe entries[Int(gap)] = entry
        gap = place
      }
    }
    unsafe entries[Int(gap)] = 0
    unsafe heads[shard].count &-= 1
    if unsafe heads[shard].count == 0 {
      unsafe slabs.give(UnsafeMutableRawPointer(entries), Int(head.capacity) * 8)
      unsafe heads[shard] = unsafe Head(entries: nil, count: 0, capacity: 0)
    }
  }

  /// Calls `body` with all numbers of a shard, in no order.
  package func forEach(_ shard: Int, _ body: (UInt32) -> Void) {
    let head = unsafe heads[shard]
    guard let entries = unsafe head.entries else { return }
    for place in 0..<Int(head.capacity) {
      let entry = unsafe entries[place]
      if entry != 0 { body(UInt32(truncatingIfNeeded: entry)) }
    }
  }
}
