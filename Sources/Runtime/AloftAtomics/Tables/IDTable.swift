/// A concurrent hash table of 64-bit values under 64-bit or 128-bit keys, for any threads at once.
///
///     let table = IDTable(seed: random, memory: system)
///     if let other = table.insert(7, value) { ... taken already, by `other` ... }
///     table.find(7)
///     table.replace(7, expected: value, with: next)   // .done, .differs(now) or .absent
///     table.remove(7, expected: next)
///
/// **Threads**: any, for all calls. Readers write nothing, take no lock and wait for nobody; they
/// need not be announced to ``Epochs`` either, since the table's memory stays memory until the
/// table is gone. Writers hold one line of three entries for some ten nanoseconds, and wait only
/// for a writer of the same line. Each operation is linearizable.
///
/// **Cost**: O(1) expected; a look-up reads one cache line, and another one for a key in thirty.
/// Grows while in use: 64 lines are split by one writer in some 80 insertions, which takes it a
/// few microseconds. It doesn't shrink: the room of removed entries is used for new ones, and all
/// memory goes back with the table. About 55 bytes an entry.
///
/// Values and keys are any words, 0 too. Whatever a value refers to is the user's: what was stored
/// with an insertion is seen by who finds it.
///
/// The algorithm and its sources stand in ``HashLinesCore``.
@safe
@frozen
public struct IDTableOf<Key: HashKey>: HashTable, ~Copyable, Sendable {
  @usableFromInline let storage: HashStorage<IDLayout<Key>>
  @inlinable var core: IDTableCore<HardwareMemory, Key> { IDTableCore(storage.lines) }
  @inlinable public var lines: HashLinesCore<HardwareMemory, IDLayout<Key>> { storage.lines }
  @inlinable public var counts: HashCounts { storage.counts }

  /// An empty table.
  ///
  /// - Parameters:
  ///   - seed: random if keys may come from outside: an attacker without it can't make them
  ///     collide.
  ///   - capacity: the number of entries before it grows; an estimate, 0 for the smallest (4 KiB).
  ///   - memory: where it gets its memory; ``HashMemory/plain`` is for small tables, the engine's
  ///     `HashMemory.smallPages` for all others.
  public init(seed: UInt64, capacity: Int = 0, memory: HashMemory = .plain) {
    storage = HashStorage(
      IDLayout<Key>(seed: seed), lines: Self.linesEnough(capacity), from: memory)
  }

  /// The number of lines for this number of entries, with two fifths of the slots in use. A look-up
  /// that needs a second line costs more than its cache miss, because the processor mispredicts the
  /// branch.
  @inlinable @inline(__always)
  public static func linesEnough(_ entries: Int) -> Int {
    entries &* 5 / (IDLayout<Key>.slots &* 2)
  }

  @inlinable @inline(__always)
  public func hash(_ key: Key) -> UInt { core.hash(key) }

  // MARK: Looking up

  /// The value under `key`, nil when there is none.
  @inlinable @inline(__always)
  public func find(_ key: Key) -> UInt64? {
    let hash = core.hash(key)
    while true {
      if let found = core.tryFind(key, hash) { return found.map { UInt64($0) } }
    }
  }

  /// Looks up many keys at once: `body` is called for each in order, with its place and its value.
  /// The lines of sixteen keys are asked for before the first one is looked at. That's worth a
  /// sixth of the time in a table larger than the caches, and costs as much in a small one, since
  /// the processor overlaps single calls by itself. Each look-up is linearizable by itself.
  @inlinable
  public func find(
    _ keys: UnsafeBufferPointer<Key>, _ body: (_ place: Int, _ value: UInt64?) -> Void
  ) {
    // A core keeps about as many loads under way.
    let batch = 16
    unsafe withUnsafeTemporaryAllocation(of: (UInt, Int).self, capacity: batch) { ways in
      var start = 0
      while start < keys.count {
        let count = min(batch, keys.count &- start)
        for place in 0..<count {
          let hash = unsafe core.hash(keys[start &+ place])
          let home = core.lines.home(hash)
          unsafe ways[place] = (hash, home)
          Prefetch.line(of: core.lines.lines[home])
        }
        for place in 0..<count {
          let key = unsafe keys[start &+ place]
          let (hash, home) = unsafe ways[place]
          let found =
            if let found = core.tryFind(key, hash, home) { found.map { UInt64($0) } } else {
              find(key)
            }
          body(start &+ place, found)
        }
        start &+= count
      }
    }
  }

  // MARK: The whole

  /// Bytes of memory that have been used: lines, further lines, and the table's own.
  public var memoryBytes: Int { storage.bytes }

  /// Calls `body` for the entries, in no order, until it answers false.
  ///
  /// Nobody is stopped meanwhile. An entry that is there from beginning to end is seen exactly
  /// once, whatever else is inserted or removed and however the table grows; one that comes or
  /// goes meanwhile is seen once or not at all. No key is seen twice. A value is one that the entry
  /// had at a time during the walk. `body` may use the table.
  public func forEach(_ body: (_ key: Key, _ value: UInt64) -> Bool) {
    let width = IDLayout<Key>.slotWords
    var words: [UInt] = []
    core.lines.walk { index in
      var header: UInt?
      var patience = HashPatience()
      while header == nil {
        words.removeAll(keepingCapacity: true)
        header = core.lines.tryToRead(index, into: &words)
        if header == nil { patience.wait(core.lines.pool.source) }
      }
      for start in stride(from: 0, to: words.count, by: width) {
        let key = unsafe words.withUnsafeMutableBytes { bytes in
          let line = unsafe HardwareMemory(base: bytes.baseAddress.unsafelyUnwrapped)
          return Key(line, start)
        }
        if !body(key, UInt64(words[start + width - 1])) { return nil }
      }
      return header.map(HashLine.depth)
    }
  }

  public func forEachEntry(_ body: (Key, UInt64) -> Bool) { forEach(body) }
}

/// Keys of 64 bits.
public typealias IDTable = IDTableOf<UInt64>
/// Keys of 128 bits: two entries to a line, some 80 bytes an entry.
public typealias WideIDTable = IDTableOf<WideID>
