/// A concurrent hash table of 64-bit values under names of 1...255 bytes, for any threads at once.
///
///     let table = NameTable(seed: random, memory: system)
///     if let other = table.insert(name, value) { ... taken already, by `other` ... }
///     table.find(name)
///     table.replace(name, expected: value, with: next)   // .done, .differs(now) or .absent
///     table.remove(name, expected: next)
///
/// **Threads**: any, for all calls. Readers write nothing, take no lock and wait for nobody; they
/// need not be announced to ``Epochs`` either, since the table's memory stays memory until the
/// table is gone. Writers hold one line of six entries for some ten nanoseconds, and wait only for
/// a writer of the same line. Each operation is linearizable.
///
/// **Cost**: O(1) expected; a look-up reads two cache lines, the line of the hash and the name's
/// own piece with its value. A name of up to 24 bytes lies in 32 bytes with its value, up to 56 in
/// a cache line, up to 120 in two, longer ones in five; with some 25 bytes for its share of the
/// lines, a name of 24 bytes costs about 33 beside itself. Grows while in use: 64 lines are split
/// by one writer in some 200 insertions, which takes it a few microseconds. It doesn't shrink: the
/// room of removed names is used for new ones, and all memory goes back with the table.
///
/// Names are bytes, compared as such; a name of another length is a mistake of the program. Values
/// are any words. Whatever a value refers to is the user's: what was stored with an insertion is
/// seen by who finds it. All calls read the name's bytes before they return and keep none.
///
/// The algorithm and its sources stand in ``HashLinesCore`` and ``NameTableCore``.
@safe
@frozen
public struct NameTable: HashTable, ~Copyable, Sendable {
  @usableFromInline let storage: HashStorage<NameLayout>
  @inlinable var core: NameTableCore<HardwareMemory> { NameTableCore(storage.lines) }
  @inlinable public var lines: HashLinesCore<HardwareMemory, NameLayout> { storage.lines }
  @inlinable public var counts: HashCounts { storage.counts }

  /// The longest name, in bytes.
  @inlinable public static var lengthMax: Int { 255 }

  /// An empty table.
  ///
  /// - Parameters:
  ///   - seed: random if names may come from outside: an attacker without it can't make them
  ///     collide.
  ///   - capacity: the number of names before it grows; an estimate, 0 for the smallest (48 KiB).
  ///   - memory: where it gets its memory; ``HashMemory/plain`` is for small tables, the engine's
  ///     `HashMemory.smallPages` for all others.
  public init(seed: UInt64, capacity: Int = 0, memory: HashMemory = .plain) {
    storage = HashStorage(
      NameLayout(seed: seed), lines: Self.linesEnough(capacity), from: memory)
  }

  /// The number of lines for this number of names, with less than three of six slots in use.
  /// ``IDTable`` explains why.
  @inlinable @inline(__always)
  public static func linesEnough(_ names: Int) -> Int { names &* 11 / 32 }

  // MARK: Looking up

  /// The value under `name`, nil when there is none.
  @inlinable @inline(__always)
  public func find(_ name: UnsafeRawBufferPointer) -> UInt64? {
    find(unsafe key(name))
  }

  /// Looks up many names at once: `body` is called for each in order, with its place and its value.
  /// In a table that is larger than a core's caches, the lines of sixteen names are asked for
  /// before the first one is looked at. Each look-up is linearizable by itself.
  @inlinable
  public func find(
    _ names: UnsafeBufferPointer<UnsafeRawBufferPointer>,
    _ body: (_ place: Int, _ value: UInt64?) -> Void
  ) {
    unsafe withUnsafeTemporaryAllocation(of: NameKey.self, capacity: Self.batch) { keys in
      var start = 0
      while start < names.count {
        let count = min(Self.batch, names.count &- start)
        for place in 0..<count { unsafe keys[place] = key(names[start &+ place]) }
        unsafe find(UnsafeBufferPointer(rebasing: keys[..<count])) { body(start &+ $0, $1) }
        start &+= count
      }
    }
  }

  // MARK: Changing

  /// Inserts a name unless it's there: nil when inserted, else the value of the entry that is there
  /// and stays.
  @inlinable
  public func insert(_ name: UnsafeRawBufferPointer, _ value: UInt64) -> UInt64? {
    insert(unsafe key(name), value)
  }

  /// Exchanges the value under `name` if it's `expected`.
  @inlinable
  public func replace(
    _ name: UnsafeRawBufferPointer, expected: UInt64, with value: UInt64
  ) -> HashChange {
    replace(unsafe key(name), expected: expected, with: value)
  }

  /// Removes the entry under `name` if its value is `expected`.
  @inlinable
  public func remove(_ name: UnsafeRawBufferPointer, expected: UInt64) -> HashChange {
    remove(unsafe key(name), expected: expected)
  }

  /// Removes the entry under `name`; the answer is its value, nil when there was none.
  @inlinable
  public func remove(_ name: UnsafeRawBufferPointer) -> UInt64? {
    remove(unsafe key(name))
  }

  // MARK: The whole

  /// Bytes of memory that have been used: lines, names with their values, and the table's own.
  public var memoryBytes: Int { storage.bytes }

  /// Calls `body` for the names and their values, in no order, until it answers false. The bytes
  /// are good until `body` returns.
  ///
  /// Nobody is stopped meanwhile. A name that is there from beginning to end is seen exactly once,
  /// whatever else is inserted or removed and however the table grows; one that comes or goes
  /// meanwhile is seen once or not at all. No name is seen twice. A value is one that the entry had
  /// at a time during the walk. `body` may use the table.
  public func forEach(_ body: (_ name: UnsafeRawBufferPointer, _ value: UInt64) -> Bool) {
    var entries: [UInt] = []
    var words: [UInt] = []
    core.lines.walk { index in
      var header: UInt?
      var patience = HashPatience()
      while header == nil {
        header = core.tryToRead(index, &entries, into: &words)
        if header == nil { patience.wait(core.lines.pool.source) }
      }
      let goesOn = unsafe words.withUnsafeBytes { bytes in
        var word = 0
        for entry in entries {
          let length = NameLayout.length(entry)
          let value = unsafe bytes.load(fromByteOffset: (word + 1) * 8, as: UInt64.self)
          let name = unsafe UnsafeRawBufferPointer(
            rebasing: bytes[((word + 2) * 8)...].prefix(length))
          if unsafe !body(name, value) { return false }
          word += 1 + NameRecord.words(length)
        }
        return true
      }
      return goesOn ? header.map(HashLine.depth) : nil
    }
  }
  public func forEachEntry(_ body: (NameKey, UInt64) -> Bool) {
    unsafe forEach { name, value in unsafe body(key(name), value) }
  }

  /// Any thread: a name of this hash whose value `matches`, as text. For diagnostics: it doesn't
  /// wait for a writer, and may miss a name whose line is being changed or split.
  package func name(hash: UInt, where matches: (UInt64) -> Bool) -> String? {
    var entries: [UInt] = []
    var words: [UInt] = []
    let depth = HashLine.depth(core.lines.line(for: hash, from: core.lines.home(hash)).header)
    let index = Int(hash & (1 << depth - 1))
    guard core.tryToRead(index, &entries, into: &words) != nil else { return nil }
    var word = 0
    for entry in entries {
      let length = NameLayout.length(entry)
      if NameLayout.mark(entry) == NameLayout.mark(hash, length), matches(UInt64(words[word + 1])) {
        return unsafe words[(word + 2)...].withUnsafeBytes {
          unsafe String(decoding: $0.prefix(length), as: UTF8.self)
        }
      }
      word += 1 + NameRecord.words(length)
    }
    return nil
  }
}
