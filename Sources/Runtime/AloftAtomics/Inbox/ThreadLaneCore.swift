/// One thread's lane to one loop: a single-producer ring of entries that continue the thread's last
/// item in the inbox's foreign ring. It takes no locked instruction.
///
/// A thread may append only while its last item is still the newest of the foreign ring. Each entry
/// has that ring's tail as its *stamp*, and so a place in the ring's order: before the item whose
/// index is the stamp. When anybody pushes to the ring, the thread's next item goes there, too. So
/// no two lanes have the same stamp, and a push that happens after another has a later place.
///
/// Who may call: `noteClaim` and `LoopInboxCore.push(to:fill:)` the thread that has entered its
/// ``LaneSeatCore``; all else the loop, through ``ThreadLanesCore``.
///
/// Which orders pair: `tail` and `head` as in ``SPSCRingCore``. Between the publication and the
/// look at the ``SleepFlagCore`` stands a light fence, for which the loop passes a process-wide
/// barrier between its announcement and its last look.
@usableFromInline
package struct ThreadLaneCore<Memory: AtomicMemory> {
  // The thread's line, beside `RingLayout`'s words.
  @usableFromInline static var stamp: Int { 2 }
  // The loop's line: the tail at the first of two looks, the seat's address, and the state.
  @usableFromInline static var tailSeenFirst: Int { 18 }
  @usableFromInline static var seat: Int { 19 }
  @usableFromInline static var state: Int { 20 }

  @usableFromInline let memory: Memory
  @usableFromInline let capacity: Int
  /// Of an entry, without its stamp.
  @usableFromInline let entryWords: Int

  @inlinable @inline(__always)
  package static func words(capacity: Int, entryWords: Int) -> Int {
    RingLayout.slots + MemoryLine.roundedUp(capacity * (entryWords + 1))
  }

  /// `memory` holds the zeroed `words` of these sizes; the capacity is a power of two.
  @inlinable @inline(__always)
  package init(memory: Memory, capacity: Int, entryWords: Int) {
    self.memory = memory
    self.capacity = capacity
    self.entryWords = entryWords
  }

  /// The words of an entry. Its stamp is the word before them.
  @inlinable @inline(__always)
  package subscript(index: UInt) -> Memory {
    let slot: Int = Int(bitPattern: index) & (capacity &- 1)
    return memory.advanced(by: RingLayout.slots &+ slot &* (entryWords &+ 1) &+ 1)
  }

  @inlinable @inline(__always)
  func stamp(at index: UInt) -> UInt { self[index].read(-1) }

  // MARK: Thread

  /// The thread has claimed this index of the foreign ring.
  @inlinable @inline(__always)
  package func noteClaim(of index: UInt) { memory.write(Self.stamp, index &+ 1) }

  @inlinable @inline(__always)
  func append(atMark mark: UInt, fill: (_ entry: Memory) -> Void) -> Bool {
    guard mark == memory.read(Self.stamp) else { return false }
    let tail: UInt = memory.loadOwn(RingLayout.tail)
    if Int(bitPattern: tail &- memory.read(RingLayout.headSeen)) == capacity {
      let head: UInt = memory.loadAcquire(RingLayout.head)
      if Int(bitPattern: tail &- head) == capacity { return false }
      memory.write(RingLayout.headSeen, head)
    }
    let entry: Memory = self[tail]
    entry.write(-1, mark)
    fill(entry)
    memory.storeRelease(RingLayout.tail, tail &+ 1)
    return true
  }

  // MARK: Loop

  @inlinable @inline(__always)
  var head: UInt { memory.loadOwn(RingLayout.head) }

  @inlinable @inline(__always)
  var tail: UInt { memory.loadAcquire(RingLayout.tail) }

  /// How many entries from the head on have its stamp, of at most `limit` that are published.
  @inlinable @inline(__always)
  func runLength(atMost limit: Int) -> Int {
    let first: UInt = head
    let own: UInt = stamp(at: first)
    if stamp(at: first &+ UInt(bitPattern: limit &- 1)) == own { return limit }
    var count: Int = 1
    while stamp(at: first &+ UInt(bitPattern: count)) == own { count &+= 1 }
    return count
  }

  /// Any thread: about how many entries wait.
  package var depth: Int {
    let tail: UInt = memory.loadRelaxed(RingLayout.tail)
    return max(0, Int(bitPattern: tail &- memory.loadRelaxed(RingLayout.head)))
  }
}

extension LoopInboxCore {
  /// The thread of the lane. `full` means that the item has to go to the foreign ring.
  @inlinable @inline(__always)
  package func push(
    to lane: ThreadLaneCore<Memory>, fill: (_ entry: Memory) -> Void
  ) -> PushResult {
    guard lane.append(atMark: foreign.mark, fill: fill) else { return .full }
    memory.fenceLight()
    return flag.mustWake() ? .acceptedMustWake : .accepted
  }
}
