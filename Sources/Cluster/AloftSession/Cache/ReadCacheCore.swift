package import AloftAtomics
internal import AloftMembership

/// The readers' side of a ``ReadCache``, over any memory, so that the model checker runs it too.
///
/// The home loop is the only writer (``ReadCacheWriterCore``). Nobody waits: a reader that meets a
/// change has a miss, and asks the home loop. No memory is freed before the cache is, and a block's
/// head stays one, so the index is only a hint. A copy is valid if all of this holds:
///
/// - Its sequence number is odd, and the same before and after the read (a seqlock). The words in
///   between are stored with release and loaded with acquire, so a reader that sees a later word
///   also sees a later number. The owner removes the copy before it changes the session.
/// - The lease runs, and the slot's generation is the copy's. The lease is loaded first, so a
///   renewed one comes with all revocations before it.
/// - A firm lifetime isn't over.
///
/// A chunk without copies may become zeroes. No sequence number is used twice, so a reader that has
/// slept through that still has a miss.
///
/// A reader stores the time of its use and then loads the sequence number, and the writer stores
/// that number and then loads the time, all sequentially consistent. So the owner sees each
/// successful read before it ends a session for being idle.
package struct ReadCacheCore<Memory: AtomicMemory> {
  private typealias Root = ReadCache.Root
  private typealias Word = ReadCache.Word

  let root: Memory

  var index: Memory { root.block(at: root.loadAcquire(Root.index)) }

  /// The block of an entry, whose lower half is its offset in words among all chunks.
  @inline(__always)
  func block(_ entry: UInt) -> Memory {
    let offset = Int(entry & 0xFFFF_FFFF)
    let chunk: UInt = root.loadAcquire(Root.chunks &+ offset / ReadCache.chunkWords)
    return root.block(at: chunk).advanced(by: offset % ReadCache.chunkWords)
  }

  @inline(__always)
  func generation(of id: SessionID) -> UInt {
    root.loadAcquire(Root.generations &+ min(Int(id.place), Slot.count))
  }

  /// A session's position in the index, its block, and the sequence number before its ID was read.
  @inline(__always)
  func find(_ id: SessionID) -> (position: UInt, block: Memory, sequence: UInt)? {
    let index: Memory = index
    let mask: UInt = index.read(0)
    let hash: UInt = ReadCache.hash(id)
    for step in 0..<mask {
      let position: UInt = (hash &+ step) & mask
      let entry: UInt = index.loadAcquire(1 &+ Int(position))
      if entry == 0 { break }
      guard entry >> 32 == hash else { continue }
      let block: Memory = block(entry)
      let sequence: UInt = block.loadAcquire(Word.sequence)
      if block.loadAcquire(Word.high) == UInt(id.high), block.loadAcquire(Word.low) == UInt(id.low),
        block.loadAcquire(Word.shape) & 0xFFFF == UInt(id.place)
      {
        return (position, block, sequence)
      }
    }
    return nil
  }

  /// Any thread: a linearizable read, which counts as use. Returns false for a miss.
  /// `now` is the owner's clock, read after the request was made.
  @inline(__always)
  package func read(
    _ id: SessionID, by principal: Principal, now: UInt64,
    _ body: (SessionSummary, UnsafeRawBufferPointer) -> Void
  ) -> Bool {
    let nowMs = UInt(now / 1_000_000)
    guard UInt(now) < root.loadAcquire(Root.servesUntil), let (_, block, sequence) = find(id),
      sequence & 1 == 1, block.loadAcquire(Word.principalHigh) == UInt(principal.high),
      block.loadAcquire(Word.principalLow) == UInt(principal.low),
      block.loadAcquire(Word.generation) == generation(of: id),
      root.loadAcquire(Root.wallOffsetMs) &+ nowMs < block.loadAcquire(Word.endsAtMs)
    else { return false }
    let shape: UInt = block.loadAcquire(Word.shape)
    let first = UInt64(block.loadAcquire(Word.firstEvent))
    let summary = SessionSummary(
      phase: SessionPhase(rawValue: UInt8(truncatingIfNeeded: shape >> 32)) ?? .closed,
      version: UInt64(block.loadAcquire(Word.version)), firstEvent: first,
      nextEvent: first &+ UInt64(shape >> 16 & 0xFFFF))
    // An exchange that fails is only a relaxed load, so another reader's time is loaded again.
    while case let usedAtMs = block.loadSequential(Word.usedAtMs), usedAtMs < nowMs {
      if block.compareExchangeSequential(Word.usedAtMs, usedAtMs, nowMs) == usedAtMs { break }
    }
    let bytes = Int(shape >> 40)
    let words: Int = (bytes &+ 7) / 8
    return unsafe withUnsafeTemporaryAllocation(of: UInt.self, capacity: max(words, 1)) { state in
      for word in 0..<words { unsafe state[word] = block.loadAcquire(Word.state &+ word) }
      guard block.loadSequential(Word.sequence) == sequence else { return false }
      unsafe body(summary, UnsafeRawBufferPointer(start: state.baseAddress, count: bytes))
      return true
    }
  }
}
