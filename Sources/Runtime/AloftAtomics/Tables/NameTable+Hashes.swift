// Look-ups of names whose hash is known already.

extension NameTableCore where Memory == HardwareMemory {
  /// Any thread. The value, nil when there is none.
  @inlinable @inline(__always)
  func find(_ key: NameKey, _ home: Int) -> UInt64? {
    if let value = findHere(key.words, key.hash, home) { return UInt64(value) }
    return findSlowly(key.words, key.hash, home)
  }

  /// Any thread. Asks for the lines of `count` names, and then for their records, so that the waits
  /// for memory overlap. A small table is in the core's own caches anyway.
  @inlinable @inline(__always)
  func prefetch(count: Int, _ name: (_ place: Int) -> (hash: UInt, length: Int)) {
    guard lines.lineCount > 2_048 else { return }
    for place in 0..<count { Prefetch.line(of: lines.lines[lines.home(name(place).hash)]) }
    for place in 0..<count {
      let (hash, length) = name(place)
      let mark: UInt = NameLayout.mark(hash, length)
      if let record = likelyRecord(mark, lines.home(hash)) { Prefetch.line(of: record) }
    }
  }

  /// Here and not inlined, because other modules would run it unspecialised.
  @usableFromInline @inline(never)
  func findSlowly(_ name: NameWords, _ hash: UInt, _ home: Int) -> UInt64? {
    while true {
      if let found = tryFindAnywhere(name, hash, home) { return found.map { UInt64($0) } }
    }
  }
}

extension HashFunction {
  /// Any thread. What a table of this function's seed says of a name of 1...255 bytes.
  public func hash(_ name: UnsafeRawBufferPointer) -> UInt { hash(unsafe NameWords(name)) }
}

extension NameTable {
  /// Any thread. A name with its hash. 1...255 bytes.
  @inlinable @inline(__always)
  public func key(_ bytes: UnsafeRawBufferPointer) -> NameKey {
    let words = unsafe NameWords(bytes)
    return NameKey(words: words, hash: core.hash(words))
  }

  @inlinable @inline(__always)
  public func hash(_ key: NameKey) -> UInt { key.hash }

  /// How many look-ups run at once: a core keeps about as many loads under way.
  @inlinable static var batch: Int { 16 }

  /// Any thread. As `find`, with the hash at hand.
  @inlinable @inline(__always)
  public func find(_ name: NameKey) -> UInt64? {
    core.find(name, core.lines.home(name.hash))
  }

  /// Any thread. Looks up several names at once, as `find` of many does, with their hashes at
  /// hand: `body` is called for each in order. 16 at most.
  @inlinable
  public func find(
    _ keys: UnsafeBufferPointer<NameKey>, _ body: (_ place: Int, _ value: UInt64?) -> Void
  ) {
    core.prefetch(count: keys.count) { unsafe (keys[$0].hash, keys[$0].words.length) }
    for place in 0..<keys.count { body(place, unsafe find(keys[place])) }
  }
}
