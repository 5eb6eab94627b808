/// Six entries of one word to a line: `piece << 32 | hash's digits 8...31 | length`.
@frozen
public struct NameLayout: HashLayout {
  @usableFromInline let function: HashFunction

  init(seed: UInt64) { function = HashFunction(seed: seed) }

  @inlinable public static var slotWords: Int { 1 }
  /// A line has 8 digits at least, for the entry knows no lower ones.
  @inlinable public static var firstBits: Int { 8 }
  @inlinable
  public func hash<Memory: AtomicMemory>(_ line: Memory, _ word: Int) -> UInt {
    line.loadRelaxed(word) & Self.hashMask
  }
  @inlinable public static var hashMask: UInt { 0xffff_ff00 }

  @inlinable @inline(__always)
  public func isEntry<Memory: AtomicMemory>(
    _ line: Memory, _ word: Int, of key: NameKey, in pool: HashPool<Memory>
  ) -> Bool {
    let entry = line.loadRelaxed(word)
    return Self.mark(entry) == Self.mark(key.hash, key.words.length)
      && NameRecord.isSame(pool[Self.piece(entry)], key.words)
  }
  @inlinable @inline(__always)
  public func store<Memory: AtomicMemory>(
    _ key: NameKey, _ value: UInt, _ line: Memory, _ word: Int, in pool: HashPool<Memory>
  ) {
    let name = key.words
    let piece = pool.take(HashPool<Memory>.kind(words: NameRecord.words(name.length)))
    let record = pool[piece]
    record.storeRelease(NameRecord.value, value)
    for index in 0..<name.count {
      record.storeRelease(NameRecord.name &+ index, UInt(name[index]))
    }
    line.storeRelease(word, piece &<< 32 | Self.mark(key.hash, name.length))
  }
  @inlinable @inline(__always)
  public func value<Memory: AtomicMemory>(
    _ line: Memory, _ word: Int, in pool: HashPool<Memory>
  ) -> (memory: Memory, word: Int) {
    (pool[Self.piece(line.loadRelaxed(word))], NameRecord.value)
  }
  @inlinable @inline(__always)
  public func free<Memory: AtomicMemory>(_ entry: UInt, to pool: HashPool<Memory>) {
    pool.give(
      Self.piece(entry), HashPool<Memory>.kind(words: NameRecord.words(Self.length(entry))))
  }

  // MARK: Entries

  /// What the entry of a name has in its lower half.
  @inlinable @inline(__always)
  static func mark(_ hash: UInt, _ length: Int) -> UInt {
    hash & hashMask | UInt(bitPattern: length)
  }
  @inlinable @inline(__always)
  static func mark(_ entry: UInt) -> UInt { entry & 0xffff_ffff }
  @inlinable @inline(__always)
  static func piece(_ entry: UInt) -> UInt { entry &>> 32 }
  @inlinable @inline(__always)
  static func length(_ entry: UInt) -> Int { Int(bitPattern: entry & 0xff) }
}

/// A name's piece of memory: a word for the value, then the name in words, the last one filled up
/// with zeroes. The name never changes until the piece is given back; the value does.
@usableFromInline
enum NameRecord {
  @inlinable static var value: Int { 0 }
  @inlinable static var name: Int { 1 }
  /// Words of names of this length.
  @inlinable @inline(__always)
  static func words(_ length: Int) -> Int { name &+ (length &+ 7) &>> 3 }

  @inlinable @inline(__always)
  static func isSame<Memory: AtomicMemory>(_ record: Memory, _ name: NameWords) -> Bool {
    var index = 0
    let full = name.count &- 1
    while index < full {
      if record.loadAcquire(Self.name &+ index) != UInt(name.full(index)) { return false }
      index &+= 1
    }
    return record.loadAcquire(Self.name &+ full) == UInt(name.last)
  }

  /// The same for a short name.
  @inlinable @inline(__always)
  static func isSame<Memory: AtomicMemory>(
    _ record: Memory, _ words: ShortName, length: Int
  ) -> Bool {
    @inline(__always) func has(_ index: Int, _ word: UInt64) -> Bool {
      record.loadAcquire(name &+ index) == UInt(UInt64(littleEndian: word))
    }
    return has(0, words.0) && (length <= 8 || has(1, words.1))
      && (length <= 16 || has(2, words.2)) && (length <= 24 || has(3, words.3))
  }
}

/// How ``NameTable`` finds a name in the lines of ``HashLinesCore``, which has the operations that
/// change them: nil where it has to be tried again because another thread has changed the line.
///
/// An entry leads to a piece that holds the name and its value. A piece is written before the
/// entry, and given back after the header that doesn't name the entry any more. So a reader may
/// come to a piece that is another name's by now, or something else: all of its words are stored
/// with release and loaded with acquire, so the header, which the reader checks last, shows it.
@frozen
public struct NameTableCore<Memory: AtomicMemory> {
  public typealias Lines = HashLinesCore<Memory, NameLayout>
  public let lines: Lines

  public init(root: Memory, seed: UInt64, source: HashMemory) {
    self.init(Lines(root: root, layout: NameLayout(seed: seed), source: source))
  }

  @inlinable @inline(__always)
  init(_ lines: Lines) { self.lines = lines }

  @inlinable @inline(__always)
  public func hash(_ name: NameWords) -> UInt { lines.layout.function.hash(name) }

  // MARK: Readers

  /// Any thread; writes nothing. The value, nil when absent.
  @inlinable @inline(__always)
  public func tryFind(_ name: NameWords, _ hash: UInt) -> UInt?? {
    let home = lines.home(hash)
    if let value = findHere(name, hash, home) { return .some(.some(value)) }
    return tryFindAnywhere(name, hash, home)
  }

  /// The value, if it is found in the first line and at the first look: what nearly all look-ups
  /// come to. Else nil says nothing.
  @inlinable @inline(__always)
  func findHere(_ name: NameWords, _ hash: UInt, _ home: Int) -> UInt? {
    findHere(NameLayout.mark(hash, name.length), home) { NameRecord.isSame($0, name) }
  }

  @inlinable @inline(__always)
  func findHere(_ mark: UInt, _ home: Int, isSame: (_ record: Memory) -> Bool) -> UInt? {
    let line = lines.lines[home]
    let header = line.loadAcquire(HashLine.header)
    var matches = Self.matches(mark, line, header)
    while matches != 0 {
      let slot = matches.trailingZeroBitCount
      // Words of a first line are entries, old ones at worst: they lead to memory.
      let record = lines.pool[NameLayout.piece(line.loadAcquire(NameLayout.word(slot)))]
      if isSame(record) {
        let value = record.loadAcquire(NameRecord.value)
        return Lines.isUnchanged(line, since: header) ? value : nil
      }
      matches &= matches &- 1
    }
    return nil
  }

  /// Bit n is set if slot n is in use and has this mark. The loads are relaxed: load a slot again,
  /// with acquire, before its piece is used.
  @inlinable @inline(__always)
  static func matches(_ mark: UInt, _ line: Memory, _ header: UInt) -> UInt {
    line.matchLowHalves(HashLine.slots, UInt32(truncatingIfNeeded: mark))
      & (header &>> HashLine.slotShift)
  }

  /// The piece of the first entry with this mark in the first line, to be prefetched.
  @inlinable @inline(__always)
  func likelyRecord(_ mark: UInt, _ home: Int) -> Memory? {
    let line = lines.lines[home]
    let matches = Self.matches(mark, line, line.loadAcquire(HashLine.header))
    if matches == 0 { return nil }
    let slot = matches.trailingZeroBitCount
    return lines.pool[NameLayout.piece(line.loadAcquire(NameLayout.word(slot)))]
  }

  /// Looks in all lines, from any one on.
  @inlinable @inline(never)
  func tryFindAnywhere(_ name: NameWords, _ hash: UInt, _ start: Int) -> UInt?? {
    let (first, header) = lines.line(for: hash, from: start)
    let mark = NameLayout.mark(hash, name.length)
    var line = first
    var bits = header
    while true {
      for slot in 0..<NameLayout.slots where HashLine.holds(bits, slot) {
        let entry = line.loadAcquire(NameLayout.word(slot))
        if NameLayout.mark(entry) != mark { continue }
        // Before it's followed: the line may be something else by now, and this no entry.
        if !Lines.isUnchanged(first, since: header) { return nil }
        let record = lines.pool[NameLayout.piece(entry)]
        if NameRecord.isSame(record, name) {
          let value = record.loadAcquire(NameRecord.value)
          return Lines.isUnchanged(first, since: header) ? .some(.some(value)) : nil
        }
      }
      let link = line.loadAcquire(HashLine.link)
      if !Lines.isUnchanged(first, since: header) { return nil }
      if link == 0 { return .some(nil) }
      line = lines.pool[link]
      bits = line.loadAcquire(HashLine.header)
    }
  }

  // MARK: The whole

  /// Reads a line's entries, names and values: each entry's word, its value and its name's words.
  /// The answer is the header, or nil when a writer has changed the line meanwhile.
  public func tryToRead(
    _ index: Int, _ entries: inout [UInt], into words: inout [UInt]
  ) -> UInt? {
    entries.removeAll(keepingCapacity: true)
    words.removeAll(keepingCapacity: true)
    guard let header = lines.tryToRead(index, into: &entries) else { return nil }
    for entry in entries {
      let record = lines.pool[NameLayout.piece(entry)]
      words.append(entry)
      for word in 0..<NameRecord.words(NameLayout.length(entry)) {
        words.append(record.loadAcquire(word))
      }
    }
    return Lines.isUnchanged(lines.lines[index], since: header) ? header : nil
  }
}

extension NameTableCore: Sendable where Memory: Sendable {}
