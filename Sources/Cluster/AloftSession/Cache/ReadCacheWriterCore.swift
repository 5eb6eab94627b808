package import AloftAtomics
package import AloftMembership

/// The home loop's side of a ``ReadCacheCore``, which explains the memory orders. Small
/// functions are inlined, because a call would copy it and retain all its arrays.
package struct ReadCacheWriterCore<Memory: AtomicMemory> {
  private typealias Root = ReadCache.Root
  private typealias Word = ReadCache.Word

  /// For the readers.
  package let cache: ReadCacheCore<Memory>
  /// The number of copies.
  package private(set) var count: Int = 0
  /// Offsets of free blocks, by size class.
  private var free: [[UInt32]] = Array(repeating: [], count: 128)
  private let allocate: (_ words: Int) -> UInt
  private let chunksMax: Int
  private var chunks: Int = 0
  /// The words from which new blocks are cut: the last chunk, or a larger block that was free.
  private var uncut: Range<Int> = 0..<0
  private var sweepPosition: UInt = 0
  /// By chunk: its copies, and whether it is among `emptied`.
  private var uses: [(copies: Int32, isEmptied: Bool)] = []
  /// Chunks that have lost their last copy, and still have their memory.
  private var emptied: [Int] = []
  private var insertions: UInt = 0
  /// The index that will replace the present one. It has all entries before that position.
  private var growth: (address: UInt, position: UInt)?

  /// With `bytesMax` of blocks in use, further sessions get no copy. `allocate` returns the address
  /// of zeroed memory that lasts as long as `root`.
  package init(root: Memory, bytesMax: Int, allocate: @escaping (_ words: Int) -> UInt) {
    cache = ReadCacheCore(root: root)
    self.allocate = allocate
    chunksMax = min(max(bytesMax / (8 * ReadCache.chunkWords), 1), ReadCache.chunksMax)
    root.storeRelease(Root.index, makeIndex(size: 64))
  }

  /// Copies may be read until this time of the owner's clock; 0 suspends all reads.
  @inline(__always)
  package func serve(until time: UInt64) {
    // A store would take the line from all readers.
    guard cache.root.loadOwn(Root.servesUntil) != UInt(time) else { return }
    cache.root.storeSequential(Root.servesUntil, UInt(time))
  }

  /// Sets the cluster's clock, less the owner's.
  package func setClock(wallOffsetMs: UInt64) {
    guard cache.root.loadOwn(Root.wallOffsetMs) != UInt(wallOffsetMs) else { return }
    cache.root.storeSequential(Root.wallOffsetMs, UInt(wallOffsetMs))
  }

  /// Invalidates a slot's copies; with nil, those of the sessions in this node's memory.
  package func revoke(_ slot: Slot?) {
    let word: Int = Root.generations + (slot.map { Int($0.rawValue) } ?? Slot.count)
    cache.root.storeSequential(word, cache.root.loadOwn(word) + 1)
  }

  /// Whether the session has a copy that wasn't revoked.
  @inline(__always)
  func isCurrent(_ id: SessionID) -> Bool { currentBlock(id) != nil }

  /// The last use of the session's copy; nil unless it has one that wasn't revoked.
  @inline(__always)
  func usedAtMs(_ id: SessionID) -> UInt64? {
    currentBlock(id).map { UInt64($0.loadRelaxed(Word.usedAtMs)) }
  }

  @inline(__always)
  private func currentBlock(_ id: SessionID) -> Memory? {
    guard let block: Memory = cache.find(id)?.block else { return nil }
    return block.loadOwn(Word.generation) == cache.generation(of: id) ? block : nil
  }

  /// Whether the session has a copy, revoked or not.
  @inline(__always)
  func contains(_ id: SessionID) -> Bool { cache.find(id) != nil }

  /// The size of the index.
  var positions: Int { Int(cache.index.read(0)) + 1 }

  /// Adds a copy of a session that has none. Returns false if there is no room.
  /// `endsAtMs` is by the cluster's clock, and `usedAtMs` by the owner's.
  package mutating func insert(
    _ id: SessionID, of principal: Principal, _ summary: SessionSummary,
    state: UnsafeRawBufferPointer, endsAtMs: UInt64, usedAtMs: UInt64
  ) -> Bool {
    assert(cache.find(id) == nil, "a second copy of a session")
    guard state.count <= ReadCache.stateBytesMax, let offset = takeBlock(stateBytes: state.count)
    else { return false }
    let block: Memory = cache.block(offset)
    precondition(block.loadOwn(Word.sequence) & 1 == 0, "a free block is in use")
    var shape: UInt = UInt(state.count) << 40 | UInt(id.place)
    shape |= UInt(UInt16(summary.nextEvent - summary.firstEvent)) << 16
    shape |= UInt(summary.phase.rawValue) << 32
    block.storeRelease(Word.high, UInt(id.high))
    block.storeRelease(Word.low, UInt(id.low))
    block.storeRelease(Word.shape, shape)
    block.storeRelease(Word.principalHigh, UInt(principal.high))
    block.storeRelease(Word.principalLow, UInt(principal.low))
    block.storeRelease(Word.generation, cache.generation(of: id))
    block.storeRelease(Word.endsAtMs, UInt(endsAtMs))
    block.storeRelease(Word.usedAtMs, UInt(usedAtMs))
    block.storeRelease(Word.version, UInt(summary.version))
    block.storeRelease(Word.firstEvent, UInt(summary.firstEvent))
    unsafe Self.store(state, in: block.advanced(by: Word.state))
    block.storeRelease(Word.sequence, 2 &* insertions &+ 1)
    insertions &+= 1
    count += 1
    uses[Int(offset) / ReadCache.chunkWords].copies += 1
    if growth != nil || 2 * count > Int(cache.index.read(0)) { growIndex() }
    let entry: UInt = ReadCache.hash(id) << 32 | offset
    mirror(entry, at: Self.add(entry, to: cache.index))
    return true
  }

  private static func store(_ bytes: UnsafeRawBufferPointer, in words: Memory) {
    let whole: Int = bytes.count / 8
    for word in 0..<whole {
      words.storeRelease(word, unsafe bytes.loadUnaligned(fromByteOffset: 8 &* word, as: UInt.self))
    }
    guard 8 * whole < bytes.count else { return }
    var last: UInt = 0
    for at in (8 * whole..<bytes.count).reversed() { last = unsafe last << 8 | UInt(bytes[at]) }
    words.storeRelease(whole, last.littleEndian)
  }

  /// Removes a session's copy, and returns the time of its last use.
  package mutating func remove(_ id: SessionID) -> UInt64 {
    guard let (position, block, sequence) = cache.find(id) else {
      preconditionFailure("a cached session has no copy")
    }
    block.storeSequential(Word.sequence, sequence + 1)
    let sizeClass: Int = Self.sizeClass(stateBytes: Int(block.loadOwn(Word.shape) >> 40)).number
    let entry: UInt = cache.index.loadOwn(1 + Int(position))
    giveBlock(UInt32(truncatingIfNeeded: entry), sizeClass: sizeClass)
    Self.closeGap(at: position, in: cache.index) { mirror($0, at: $1) }
    if let growth {
      let next: Memory = cache.root.block(at: growth.address)
      Self.closeGap(at: Self.add(entry, to: next), in: next) { _, _ in }
    }
    count -= 1
    return UInt64(block.loadSequential(Word.usedAtMs))
  }

  /// Looks at further positions of the index, and returns those copies that were last used before
  /// that time.
  mutating func sweep(positions: Int, usedBeforeMs: UInt64) -> [SessionID] {
    let index: Memory = cache.index
    let mask: UInt = index.read(0)
    var ids: [SessionID] = []
    for _ in 0..<min(positions, Int(mask) + 1) {
      sweepPosition = (sweepPosition + 1) & mask
      let entry: UInt = index.loadOwn(1 + Int(sweepPosition))
      if entry == 0 { continue }
      let block: Memory = cache.block(entry)
      guard block.loadRelaxed(Word.usedAtMs) < UInt(usedBeforeMs),
        let id = SessionID(
          high: UInt64(block.loadOwn(Word.high)), low: UInt64(block.loadOwn(Word.low)),
          place: UInt16(truncatingIfNeeded: block.loadOwn(Word.shape)))
      else { continue }
      ids.append(id)
    }
    return ids
  }

  // MARK: Blocks

  /// Eight classes for each power of two.
  private static func sizeClass(stateBytes: Int) -> (number: Int, words: Int) {
    let last: Int = Word.state + (stateBytes + 7) / 8 - 1
    let shift: Int = Int.bitWidth - last.leadingZeroBitCount - 4
    let steps: Int = last &>> shift
    return (8 * shift + steps, (steps + 1) &<< shift)
  }

  private static func words(inClass number: Int) -> Int { (9 + number % 8) << (number / 8 - 1) }

  private mutating func takeBlock(stateBytes: Int) -> UInt? {
    let size: (number: Int, words: Int) = Self.sizeClass(stateBytes: stateBytes)
    if let offset: UInt32 = free[size.number].popLast() { return UInt(offset) }
    if uncut.count < size.words {
      guard chunks < chunksMax else { return splitBlock(above: size.number, words: size.words) }
      cache.root.storeRelease(Root.chunks + chunks, allocate(ReadCache.chunkWords))
      uncut = chunks * ReadCache.chunkWords..<(chunks + 1) * ReadCache.chunkWords
      chunks += 1
      uses.append((0, false))
    }
    let offset = UInt(uncut.lowerBound)
    uncut = uncut.dropFirst(size.words)
    // It may have been part of a state.
    let block: Memory = cache.block(offset)
    if block.loadOwn(Word.sequence) != 0 { block.storeRelease(Word.sequence, 0) }
    return offset
  }

  private mutating func giveBlock(_ offset: UInt32, sizeClass: Int) {
    free[sizeClass].append(offset)
    let chunk: Int = Int(offset) / ReadCache.chunkWords
    uses[chunk].copies -= 1
    // A small cache keeps its one chunk.
    guard chunk > 0, uses[chunk].copies == 0, !uses[chunk].isEmptied else { return }
    uses[chunk].isEmptied = true
    emptied.append(chunk)
  }

  /// The address of a chunk that may become zeroes now. Its blocks stay in the lists of free ones.
  mutating func takeEmptyChunk() -> UInt? {
    while let chunk: Int = emptied.popLast() {
      uses[chunk].isEmptied = false
      if uses[chunk].copies == 0 { return cache.root.loadOwn(Root.chunks + chunk) }
    }
    return nil
  }

  /// Takes the beginning of the largest free block, and keeps the rest for further ones. So what
  /// was a block's head stays one, as a late reader expects. For that reason none are ever joined.
  private mutating func splitBlock(above sizeClass: Int, words: Int) -> UInt? {
    guard let larger: Int = free.lastIndex(where: { !$0.isEmpty }), larger > sizeClass,
      let offset: UInt32 = free[larger].popLast()
    else { return nil }
    uncut = Int(offset) + words..<Int(offset) + Self.words(inClass: larger)
    return UInt(offset)
  }

  // MARK: The index, with linear probing

  /// Returns the entry's position, which it keeps if it is there already.
  @discardableResult
  private static func add(_ entry: UInt, to index: Memory) -> UInt {
    let mask: UInt = index.read(0)
    var position: UInt = entry >> 32 & mask
    while case let other = index.loadOwn(1 + Int(position)), other != 0, other != entry {
      position = (position + 1) & mask
    }
    index.storeRelease(1 + Int(position), entry)
    return position
  }

  /// An entry has come to this position of the present index.
  @inline(__always)
  private func mirror(_ entry: UInt, at position: UInt) {
    guard let growth, position < growth.position else { return }
    Self.add(entry, to: cache.root.block(at: growth.address))
  }

  /// Moves later entries back, so that no tombstone is needed.
  private static func closeGap(at start: UInt, in index: Memory, moved: (UInt, UInt) -> Void) {
    let mask: UInt = index.read(0)
    var gap: UInt = start
    var position: UInt = (start + 1) & mask
    while case let entry = index.loadOwn(1 + Int(position)), entry != 0 {
      let distance: UInt = (position &- entry >> 32) & mask
      if distance >= (position &- gap) & mask {
        index.storeRelease(1 + Int(gap), entry)
        moved(entry, gap)
        gap = position
      }
      position = (position + 1) & mask
    }
    index.storeRelease(1 + Int(gap), 0)
  }

  /// Copies 64 more positions to the next index, and publishes that when it is complete.
  ///
  /// Readers may still be in the old index, so it stays. All old ones are smaller than the new one.
  private mutating func growIndex() {
    let (address, start): (UInt, UInt) = growth ?? (makeIndex(size: 2 * positions), 0)
    let old: Memory = cache.index
    let end: UInt = start + 64
    for word in Int(start) + 1...Int(end) where old.loadOwn(word) != 0 {
      Self.add(old.loadOwn(word), to: cache.root.block(at: address))
    }
    growth = end < positions ? (address, end) : nil
    if growth == nil { cache.root.storeRelease(Root.index, address) }
  }

  private func makeIndex(size: Int) -> UInt {
    let address: UInt = allocate(1 + size)
    cache.root.block(at: address).write(0, UInt(size - 1))
    return address
  }
}
