/// A key of ``IDTable`` or ``WideIDTable``: one word or two.
public protocol HashKey: Sendable, Equatable {
  static var words: Int { get }
  func hash(_ function: HashFunction) -> UInt
  init<Memory: AtomicMemory>(_ line: Memory, _ word: Int)
  func store<Memory: AtomicMemory>(_ line: Memory, _ word: Int)
}

extension UInt64: HashKey {
  @inlinable public static var words: Int { 1 }
  @inlinable @inline(__always)
  public func hash(_ function: HashFunction) -> UInt { function.hash(self) }
  @inlinable @inline(__always)
  public init<Memory: AtomicMemory>(_ line: Memory, _ word: Int) {
    self = UInt64(line.loadAcquire(word))
  }
  @inlinable @inline(__always)
  public func store<Memory: AtomicMemory>(_ line: Memory, _ word: Int) {
    line.storeRelease(word, UInt(self))
  }
}

/// A key of 128 bits.
@frozen
public struct WideID: HashKey, Hashable {
  public var high: UInt64
  public var low: UInt64

  @inlinable
  public init(high: UInt64, low: UInt64) {
    self.high = high
    self.low = low
  }

  @inlinable public static var words: Int { 2 }
  @inlinable @inline(__always)
  public func hash(_ function: HashFunction) -> UInt { function.hash(high, low) }
  @inlinable @inline(__always)
  public init<Memory: AtomicMemory>(_ line: Memory, _ word: Int) {
    high = UInt64(line.loadAcquire(word))
    low = UInt64(line.loadAcquire(word &+ 1))
  }
  @inlinable @inline(__always)
  public func store<Memory: AtomicMemory>(_ line: Memory, _ word: Int) {
    line.storeRelease(word, UInt(high))
    line.storeRelease(word &+ 1, UInt(low))
  }
}

/// Three entries of a key and a value to a line, or two of a wide key.
@frozen
public struct IDLayout<Key: HashKey>: HashLayout {
  @usableFromInline let function: HashFunction

  init(seed: UInt64) { function = HashFunction(seed: seed) }

  @inlinable public static var slotWords: Int { Key.words &+ 1 }
  @inlinable public static var firstBits: Int { 6 }
  @inlinable
  public func hash<Memory: AtomicMemory>(_ line: Memory, _ word: Int) -> UInt {
    Key(line, word).hash(function)
  }
  @inlinable public static var hashMask: UInt { ~0 }

  @inlinable @inline(__always)
  public func isEntry<Memory: AtomicMemory>(
    _ line: Memory, _ word: Int, of key: Key, in pool: HashPool<Memory>
  ) -> Bool {
    Key(line, word) == key
  }
  @inlinable @inline(__always)
  public func store<Memory: AtomicMemory>(
    _ key: Key, _ value: UInt, _ line: Memory, _ word: Int, in pool: HashPool<Memory>
  ) {
    key.store(line, word)
    line.storeRelease(word &+ Key.words, value)
  }
  @inlinable @inline(__always)
  public func value<Memory: AtomicMemory>(
    _ line: Memory, _ word: Int, in pool: HashPool<Memory>
  ) -> (memory: Memory, word: Int) {
    (line, word &+ Key.words)
  }
  @inlinable @inline(__always)
  public func free<Memory: AtomicMemory>(_ entry: UInt, to pool: HashPool<Memory>) {}
}

/// What became of a ``IDTable/replace(_:expected:with:)`` or a removal.
@frozen
public enum HashChange: Equatable, Sendable {
  case done
  /// Nothing was changed: the entry's value is another one, this.
  case differs(UInt64)
  /// There is no such entry.
  case absent
}

/// How ``IDTable`` and ``WideIDTable`` find a key in the lines of ``HashLinesCore``, which has the
/// operations that change them: nil where it has to be tried again because another thread has
/// changed the line.
@frozen
public struct IDTableCore<Memory: AtomicMemory, Key: HashKey> {
  public typealias Lines = HashLinesCore<Memory, IDLayout<Key>>
  public let lines: Lines

  public init(root: Memory, seed: UInt64, source: HashMemory) {
    self.init(Lines(root: root, layout: IDLayout(seed: seed), source: source))
  }

  @inlinable @inline(__always)
  init(_ lines: Lines) { self.lines = lines }

  @inlinable @inline(__always)
  public func hash(_ key: Key) -> UInt { key.hash(lines.layout.function) }

  // MARK: Readers

  /// Any thread; writes nothing. The value, nil when absent.
  @inlinable @inline(__always)
  public func tryFind(_ key: Key, _ hash: UInt) -> UInt?? {
    tryFind(key, hash, lines.home(hash))
  }

  @inlinable @inline(__always)
  public func tryFind(_ key: Key, _ hash: UInt, _ index: Int) -> UInt?? {
    let line = lines.lines[index]
    let header = line.loadAcquire(HashLine.header)
    let matches = Self.matches(key, line, header)
    if matches != 0 {
      let value = Self.value(line, matches)
      return Lines.isUnchanged(line, since: header) ? .some(.some(value)) : nil
    }
    let link = line.loadAcquire(HashLine.link)
    if link != 0 || header & HashLine.born == 0 || !Lines.covers(header, index, hash) {
      return tryFindOnward(key, hash, index)
    }
    return Lines.isUnchanged(line, since: header) ? .some(nil) : nil
  }

  /// The slots whose key this is, at most one: no branch depends on which.
  @inlinable @inline(__always)
  static func matches(_ key: Key, _ line: Memory, _ bits: UInt) -> UInt {
    var matches: UInt = 0
    for slot in 0..<IDLayout<Key>.slots {
      let isEqual = Key(line, IDLayout<Key>.word(slot)) == key
      matches |= isEqual ? HashLine.bit(slot) : 0
    }
    return matches & bits
  }

  /// The value of the slot that matches.
  @inlinable @inline(__always)
  static func value(_ line: Memory, _ matches: UInt) -> UInt {
    let slot = matches.trailingZeroBitCount &- Int(bitPattern: HashLine.slotShift)
    return line.loadAcquire(IDLayout<Key>.word(slot) &+ Key.words)
  }

  /// The same where the line isn't the right one, or isn't the whole chain.
  @inlinable @inline(never)
  func tryFindOnward(_ key: Key, _ hash: UInt, _ start: Int) -> UInt?? {
    let (first, header) = lines.line(for: hash, from: start)
    var line = first
    var bits = header
    while true {
      let matches = Self.matches(key, line, bits)
      if matches != 0 {
        let value = Self.value(line, matches)
        return Lines.isUnchanged(first, since: header) ? .some(.some(value)) : nil
      }
      let link = line.loadAcquire(HashLine.link)
      // Before the link is followed: it may be of another line by now.
      if !Lines.isUnchanged(first, since: header) { return nil }
      if link == 0 { return .some(nil) }
      line = lines.pool[link]
      bits = line.loadAcquire(HashLine.header)
    }
  }
}

extension IDTableCore: Sendable where Memory: Sendable {}
