/// How a ring makes its new items known.
public enum Publication {
  /// The consumer polls: a plain store on x86.
  case release
  /// The producer goes on to look at a ``SleepFlagCore``: a locked store on x86 (6 ns), which keeps
  /// that look from running ahead of the items.
  case sequential
}

/// The algorithm of ``SPSCRing``: a bounded queue of words from one thread to one other.
///
/// Lamport's ring with each side's view of the other side cached (Lee, Bu, Chandranmenon:
/// "A lock-free, cache-efficient multi-core synchronization mechanism", 2010): the line of the
/// other side is fetched only when the cached index says that there is no room, or no item, so
/// once per lap or batch.
///
/// Who may call: `push` one thread, `pop` one thread; neither ever waits.
///
/// Which orders pair:
/// - `tail`, stored with release (or sequential) by the producer after the slots are written,
///   loaded with acquire by the consumer before it reads them: no slot is read too early.
/// - `head`, stored with release by the consumer after the slots are read, loaded with acquire by
///   the producer before it writes them again: no slot is overwritten too early.
/// - `isEmpty` loads `tail` sequentially, for the loop's last look before it sleeps; see
///   ``SleepFlagCore``.
public struct SPSCRingCore<Memory: AtomicMemory>: SingleConsumerRing {
  public let words: RingWords<Memory>
  @inlinable @inline(__always) var memory: Memory { words.memory }
  @inlinable @inline(__always) var mask: UInt { words.mask }

  @inlinable @inline(__always)
  public init(words: RingWords<Memory>) { self.words = words }

  // MARK: Producer

  /// Producer. Whether the consumer has taken everything.
  @inlinable
  package var isDrained: Bool {
    memory.loadAcquire(RingLayout.head) == memory.loadOwn(RingLayout.tail)
  }

  @inlinable @inline(__always)
  public func push(_ item: UInt, _ publication: Publication) -> Bool {
    let tail = memory.loadOwn(RingLayout.tail)
    if tail &- memory.read(RingLayout.headSeen) > mask {
      let head = memory.loadAcquire(RingLayout.head)
      memory.write(RingLayout.headSeen, head)
      if tail &- head > mask { return false }
    }
    memory.write(RingLayout.slots &+ Int(bitPattern: tail & mask), item)
    publish(tail &+ 1, publication)
    return true
  }

  /// Pushes as many of `items` as there is room for, from the first on, and publishes them at
  /// once. The answer is how many.
  @inlinable @inline(__always)
  public func push(
    contentsOf items: UnsafeBufferPointer<UInt>, _ publication: Publication
  ) -> Int {
    guard let source = items.baseAddress else { return 0 }
    let tail = memory.loadOwn(RingLayout.tail)
    var room = mask &+ 1 &- (tail &- memory.read(RingLayout.headSeen))
    if room < UInt(bitPattern: items.count) {
      let head = memory.loadAcquire(RingLayout.head)
      memory.write(RingLayout.headSeen, head)
      room = mask &+ 1 &- (tail &- head)
    }
    let count = Int(bitPattern: min(room, UInt(bitPattern: items.count)))
    if count == 0 { return 0 }
    let (first, run) = run(from: tail, count)
    unsafe memory.write(RingLayout.slots &+ first, from: source, count: run)
    if run < count {
      unsafe memory.write(RingLayout.slots, from: source + run, count: count &- run)
    }
    publish(tail &+ UInt(bitPattern: count), publication)
    return count
  }

  @inlinable @inline(__always)
  func publish(_ tail: UInt, _ publication: Publication) {
    switch publication {
    case .release: memory.storeRelease(RingLayout.tail, tail)
    case .sequential: memory.storeSequential(RingLayout.tail, tail)
    }
  }

  /// The slot of an index, and how many of `count` slots there are until the memory's end; the rest
  /// is at its beginning.
  @inlinable @inline(__always)
  func run(from index: UInt, _ count: Int) -> (first: Int, count: Int) {
    let first = Int(bitPattern: index & mask)
    return (first, min(count, Int(bitPattern: mask &+ 1) &- first))
  }

  // MARK: Consumer

  @inlinable @inline(__always)
  public func pop() -> UInt? {
    let head = memory.loadOwn(RingLayout.head)
    if head == memory.read(RingLayout.tailSeen) {
      let tail = memory.loadAcquire(RingLayout.tail)
      memory.write(RingLayout.tailSeen, tail)
      if head == tail { return nil }
    }
    let item = memory.read(RingLayout.slots &+ Int(bitPattern: head & mask))
    memory.storeRelease(RingLayout.head, head &+ 1)
    return item
  }

  /// Pops up to `limit` items to `target`, oldest first, and gives their slots back at once.
  /// The answer is how many.
  @inlinable @inline(__always)
  public func pop(into target: UnsafeMutablePointer<UInt>, limit: Int) -> Int {
    let head = memory.loadOwn(RingLayout.head)
    var ready = memory.read(RingLayout.tailSeen) &- head
    if ready < UInt(bitPattern: limit) {
      let tail = memory.loadAcquire(RingLayout.tail)
      memory.write(RingLayout.tailSeen, tail)
      ready = tail &- head
    }
    let count = Int(bitPattern: min(ready, UInt(bitPattern: limit)))
    if count == 0 { return 0 }
    let (first, run) = run(from: head, count)
    unsafe memory.read(RingLayout.slots &+ first, into: target, count: run)
    if run < count {
      unsafe memory.read(RingLayout.slots, into: target + run, count: count &- run)
    }
    memory.storeRelease(RingLayout.head, head &+ UInt(bitPattern: count))
    return count
  }
}

extension SPSCRingCore: Sendable where Memory: Sendable {}
