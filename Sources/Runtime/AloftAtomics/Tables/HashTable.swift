/// What the tables of names and of numbers have in common. Any thread, for all calls.
public protocol HashTable: ~Copyable {
  associatedtype Key
  associatedtype Layout: HashLayout where Layout.Key == Key

  var lines: HashLinesCore<HardwareMemory, Layout> { get }
  var counts: HashCounts { get }
  /// The number of lines for this number of entries.
  static func linesEnough(_ entries: Int) -> Int

  func hash(_ key: Key) -> UInt
  /// The value under `key`, nil when there is none.
  func find(_ key: Key) -> UInt64?
  /// Calls `body` for all entries, without stopping other threads, until it returns false.
  func forEachEntry(_ body: (Key, UInt64) -> Bool)

  // Requirements too, so that each table has its own compiled form of them.
  func insert(_ key: Key, _ value: UInt64) -> UInt64?
  func replace(_ key: Key, expected: UInt64, with value: UInt64) -> HashChange
  func remove(_ key: Key, expected: UInt64) -> HashChange
  func replace(hash: UInt, expected: UInt64, with value: UInt64) -> Bool
  func remove(hash: UInt, value: UInt64) -> Bool
  func value(hash: UInt, where body: (UInt64) -> Bool) -> UInt64?
}

extension HashTable where Self: ~Copyable {
  /// How many entries there are: exact when nobody is writing.
  @inlinable
  public var count: Int { counts.sum }

  /// Inserts an entry unless there is one under `key`: nil when inserted, else the value of the
  /// entry that is there and stays.
  @inlinable @inline(__always)
  public func insert(_ key: Key, _ value: UInt64) -> UInt64? {
    let lines = lines
    let hash = hash(key)
    let found = lines.retrying { lines.tryInsert(key, UInt(value), hash) }
    if let found { return UInt64(found) }
    if counts.add(1) & (HashCounts.interval &- 1) == 0 { makeRoom() }
    return nil
  }

  /// Exchanges the value under `key` if it's `expected`.
  @inlinable @inline(__always)
  public func replace(_ key: Key, expected: UInt64, with value: UInt64) -> HashChange {
    let lines = lines
    let hash = hash(key)
    return lines.retrying { lines.tryReplace(key, UInt(expected), UInt(value), hash) }
  }

  /// Removes the entry under `key` if its value is `expected`.
  @inlinable
  public func remove(_ key: Key, expected: UInt64) -> HashChange {
    remove(key, UInt(expected)).0
  }

  /// Removes the entry under `key`; the answer is its value, nil when there was none.
  @inlinable
  public func remove(_ key: Key) -> UInt64? {
    let (change, value) = remove(key, nil)
    return change == .done ? UInt64(value) : nil
  }

  @inlinable @inline(__always)
  func remove(_ key: Key, _ expected: UInt?) -> (HashChange, UInt) {
    let lines = lines
    let hash = hash(key)
    let result = lines.retrying { lines.tryRemove(key, expected, hash) }
    if result.0 == .done { _ = counts.add(-1) }
    return result
  }

  @inlinable @inline(never)
  func makeRoom() {
    lines.grow(enough: Self.linesEnough(counts.sum))
  }
}

// What a reverse index asks of a table, that keeps 8 bytes of a key and not the key: its hash, or
// the key itself when it has no more. The value, which is the owner, makes up for what the hash
// leaves open.
extension HashTable where Self: ~Copyable {
  /// Exchanges the value of an entry of this hash; false when there is none.
  @inlinable
  public func replace(hash: UInt, expected: UInt64, with value: UInt64) -> Bool {
    let lines = lines
    let change = lines.retrying {
      lines.tryReplace(hash, UInt(expected), UInt(value)) {
        lines.isEntry($0, $1, of: hash) { $0 == UInt(expected) }
      }
    }
    return change == .done
  }

  /// Takes out an entry of this hash and value; false when there is none.
  @inlinable
  public func remove(hash: UInt, value: UInt64) -> Bool {
    let lines = lines
    let (change, _) = lines.retrying {
      lines.tryRemove(hash, nil) { lines.isEntry($0, $1, of: hash) { $0 == UInt(value) } }
    }
    if change == .done { _ = counts.add(-1) }
    return change == .done
  }

  /// The first value of this hash that `body` accepts. A writer of the same line waits meanwhile,
  /// so `body` is short.
  @inlinable
  public func value(hash: UInt, where body: (UInt64) -> Bool) -> UInt64? {
    let lines = lines
    let held = lines.retrying { lines.lock(hash) }
    defer { lines.unlock(held) }
    let place = lines.first(held) { lines.isEntry($0, $1, of: hash) { body(UInt64($0)) } }
    return place.map { UInt64(lines.value($0.line, $0.word)) }
  }
}
