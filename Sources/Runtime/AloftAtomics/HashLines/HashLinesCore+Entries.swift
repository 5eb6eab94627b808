/// Inserting an entry, exchanging its value and removing it: each operation once, nil where it has
/// to be tried again because another thread holds the line. Any thread.
extension HashLinesCore {
  /// nil inside when inserted, else the value of the entry that is there.
  @inlinable
  public func tryInsert(_ key: Layout.Key, _ value: UInt, _ hash: UInt) -> UInt?? {
    guard let held = lock(hash) else { return nil }
    if let place = first(held, { layout.isEntry($0, $1, of: key, in: pool) }) {
      let found = self.value(place.line, place.word)
      unlock(held)
      return .some(.some(found))
    }
    insert(held) { layout.store(key, value, $0, $1, in: pool) }
    return .some(nil)
  }

  @inlinable
  public func tryReplace(
    _ key: Layout.Key, _ expected: UInt, _ value: UInt, _ hash: UInt
  ) -> HashChange? {
    tryReplace(hash, expected, value) { layout.isEntry($0, $1, of: key, in: pool) }
  }

  /// `expected` nil takes the entry out whatever its value.
  @inlinable
  public func tryRemove(
    _ key: Layout.Key, _ expected: UInt?, _ hash: UInt
  ) -> (HashChange, UInt)? {
    tryRemove(hash, expected) { layout.isEntry($0, $1, of: key, in: pool) }
  }

  // MARK: Any entry of a hash

  /// The first entry in the line of `hash` that `isWanted` accepts.
  @inlinable @inline(__always)
  func tryReplace(
    _ hash: UInt, _ expected: UInt, _ value: UInt, where isWanted: (Memory, Int) -> Bool
  ) -> HashChange? {
    guard let held = lock(hash) else { return nil }
    defer { unlock(held) }
    guard let place = first(held, isWanted) else { return .absent }
    let target = layout.value(place.line, place.word, in: pool)
    let found = target.memory.loadRelaxed(target.word)
    if found != expected { return .differs(UInt64(found)) }
    target.memory.storeRelease(target.word, value)
    return .done
  }

  @inlinable @inline(__always)
  func tryRemove(
    _ hash: UInt, _ expected: UInt?, where isWanted: (Memory, Int) -> Bool
  ) -> (HashChange, UInt)? {
    guard let held = lock(hash) else { return nil }
    guard let place = first(held, isWanted) else {
      unlock(held)
      return (.absent, 0)
    }
    let found = value(place.line, place.word)
    if let expected, found != expected {
      unlock(held)
      return (.differs(UInt64(found)), found)
    }
    let entry = place.line.loadRelaxed(place.word)
    remove(held, place)
    layout.free(entry, to: pool)
    return (.done, found)
  }

  /// Whether an entry of a held line has this hash, as far as the entry knows, and a value that
  /// `body` accepts.
  @inlinable @inline(__always)
  func isEntry(_ line: Memory, _ word: Int, of hash: UInt, where body: (UInt) -> Bool) -> Bool {
    (layout.hash(line, word) ^ hash) & Layout.hashMask == 0 && body(value(line, word))
  }

  /// The value of an entry of a held line.
  @inlinable @inline(__always)
  func value(_ line: Memory, _ word: Int) -> UInt {
    let place = layout.value(line, word, in: pool)
    return place.memory.loadRelaxed(place.word)
  }
}
