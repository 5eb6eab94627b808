// Look-ups of names whose hash is known already.

extension NameTableCore where Memory == HardwareMemory {
  /// Any thread. The value, nil when there is none.
  @inlinable @inline(__always)
  func find(_ key: NameKey, _ home: Int) -> UInt64? {
    if let value = findHere(key.words, key.hash, home) { return UInt64(value) }
    return findSlowly(key.words, key.hash, home)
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
    unsafe withUnsafeTemporaryAllocation(of: Int.self, capacity: Self.batch) { homes in
      for place in 0..<keys.count {
        let home = unsafe core.lines.home(keys[place].hash)
        unsafe homes[place] = home
        Prefetch.line(of: core.lines.lines[home])
      }
      for place in 0..<keys.count {
        let key = unsafe keys[place]
        let mark = NameLayout.mark(key.hash, key.words.length)
        if let record = unsafe core.likelyRecord(mark, homes[place]) { Prefetch.line(of: record) }
      }
      for place in 0..<keys.count {
        body(place, unsafe core.find(keys[place], homes[place]))
      }
    }
  }
}
