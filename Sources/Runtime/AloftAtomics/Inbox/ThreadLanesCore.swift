/// A loop's side of its thread lanes (``ThreadLaneCore``): it grants and closes them, and merges
/// them with the foreign ring. Only the loop may call.
///
/// `barrier` is a sequential fence that also turns the light fences of all other threads into
/// sequential ones, as Linux's `membarrier` does.
@usableFromInline
package struct ThreadLanesCore<Memory: AtomicMemory> {
  @usableFromInline package typealias Lane = ThreadLaneCore<Memory>

  /// What a lane is to the loop.
  @usableFromInline
  enum State {
    @inlinable static var free: UInt { 0 }
    @inlinable static var open: UInt { 1 }
    /// It is revoked, but its thread may be in the middle of a push.
    @inlinable static var closing: UInt { 2 }
    /// Nothing more comes. What it holds is still to be taken.
    @inlinable static var closed: UInt { 3 }
  }

  @usableFromInline let first: Lane
  @usableFromInline let stride: Int
  @usableFromInline let count: Int

  /// `count` lanes like `first`, each `stride` words behind the one before.
  @inlinable @inline(__always)
  package init(first: Lane, stride: Int, count: Int) {
    self.first = first
    self.stride = stride
    self.count = count
  }

  @inlinable @inline(__always)
  package subscript(number: Int) -> Lane {
    Lane(
      memory: first.memory.advanced(by: number &* stride), capacity: first.capacity,
      entryWords: first.entryWords)
  }

  @inlinable @inline(__always)
  func state(_ number: Int) -> UInt { self[number].memory.read(Lane.state) }

  @inlinable @inline(__always)
  func setState(_ number: Int, _ state: UInt) { self[number].memory.write(Lane.state, state) }

  @inlinable @inline(__always)
  func seat(_ number: Int) -> LaneSeatCore<Memory> {
    LaneSeatCore(memory: first.memory.block(at: self[number].memory.read(Lane.seat)))
  }

  // MARK: Granting and closing

  @inlinable
  package func isFree(_ number: Int) -> Bool { state(number) == State.free }

  /// Whether the seat at this address has a lane that isn't free yet.
  @inlinable
  package func hasLane(forSeat address: UInt) -> Bool {
    (0..<count).contains { !isFree($0) && self[$0].memory.read(Lane.seat) == address }
  }

  /// Gives a free lane to a seat that has none. Its thread's `enter` returns `token`.
  @inlinable
  package func grant(_ number: Int, toSeat address: UInt, as token: UInt) {
    assert(isFree(number) && !hasLane(forSeat: address), "one lane for one seat")
    // No tail of the foreign ring has this value, so the thread's first item goes there.
    self[number].memory.write(Lane.stamp, .max)
    self[number].memory.write(Lane.seat, address)
    setState(number, State.open)
    seat(number).grant(lane: token)
  }

  /// Frees a lane if it is closed and empty. Returns whether it did.
  @inlinable
  package func release(_ number: Int) -> Bool {
    guard state(number) == State.closed, self[number].head == self[number].tail else {
      return false
    }
    setState(number, State.free)
    return true
  }

  /// Closes all lanes. Returns false while a thread is in the middle of a push. After true, every
  /// push to them is published, and no thread uses them again.
  @inlinable
  package func closeAll(barrier: () -> Void) -> Bool {
    var isAnyRevoked: Bool = false
    for number in 0..<count where state(number) == State.open {
      revoke(number)
      isAnyRevoked = true
    }
    if isAnyRevoked { barrier() }
    return finishClosing()
  }

  /// Call it after the sleep is announced. Closes the lanes that `isKept` doesn't want, and returns
  /// whether the loop may sleep: then a thread that appends finds the announcement.
  @inlinable
  package func prepareToSleep(isKept: (_ number: Int) -> Bool, barrier: () -> Void) -> Bool {
    var isAnyInUse: Bool = false
    for number in 0..<count where state(number) == State.open || state(number) == State.closing {
      if state(number) == State.open, !isKept(number) { revoke(number) }
      isAnyInUse = true
    }
    if isAnyInUse { barrier() }
    _ = finishClosing()
    return isEmpty
  }

  @inlinable
  func revoke(_ number: Int) {
    seat(number).revoke()
    setState(number, State.closing)
  }

  @inlinable
  func finishClosing() -> Bool {
    var areAllClosed: Bool = true
    for number in 0..<count where state(number) == State.closing {
      if seat(number).isVacant { setState(number, State.closed) } else { areAllClosed = false }
    }
    return areAllClosed
  }

  // MARK: Taking

  @inlinable
  package var isEmpty: Bool { (0..<count).allSatisfy { self[$0].head == self[$0].tail } }

  /// Whether all entries are taken that are published and stand before this mark of the ring.
  @inlinable
  package func isTaken(upTo mark: UInt) -> Bool {
    (0..<count).allSatisfy { number in
      let lane: Lane = self[number]
      return lane.head == lane.tail || Int(bitPattern: lane.stamp(at: lane.head) &- mark) > 0
    }
  }

  /// Empties the lanes without reading them, and returns how many entries they held.
  @inlinable
  package func discardAll() -> Int {
    (0..<count).reduce(0) { sum, number in
      let (head, tail): (UInt, UInt) = (self[number].head, self[number].tail)
      self[number].memory.storeRelease(RingLayout.head, tail)
      return sum + Int(bitPattern: tail &- head)
    }
  }

  /// Takes up to `limit` entries and items of the foreign ring in their common order, and returns
  /// how many. `takeItems` pops at most so many items and returns their number. `takeEntries` reads
  /// a run of entries.
  ///
  /// It looks at the lanes twice. Whatever happened before something that the first look has found
  /// is visible at the second. What only the second finds may lack such a cause, so it ends the
  /// drain.
  @inlinable @inline(__always)
  package func drain(
    with inbox: LoopInboxCore<Memory>, limit: Int, takeItems: (_ most: Int) -> Int,
    takeEntries: (_ number: Int, _ first: UInt, _ count: Int) -> Void
  ) -> Int {
    let ring: Memory = inbox.foreign.memory
    let mark: UInt = ring.loadAcquire(RingLayout.tail)
    for number in 0..<count { self[number].memory.write(Lane.tailSeenFirst, self[number].tail) }
    for number in 0..<count { self[number].memory.write(RingLayout.tailSeen, self[number].tail) }
    var taken: Int = 0
    while taken < limit {
      let (next, itemsBefore) = nextRun(from: ring.loadOwn(RingLayout.head), upTo: mark)
      var more: Int = 0
      if itemsBefore > 0 {
        more = takeItems(min(itemsBefore, limit &- taken))
      } else if let next {
        let lane: Lane = self[next]
        let known = Int(bitPattern: lane.memory.read(Lane.tailSeenFirst) &- lane.head)
        guard known > 0 else { break }
        more = lane.runLength(atMost: min(known, limit &- taken))
        takeEntries(next, lane.head, more)
        lane.memory.storeRelease(RingLayout.head, lane.head &+ UInt(bitPattern: more))
      }
      if more == 0 { break }
      taken &+= more
    }
    return taken
  }

  /// The lane with the earliest stamp up to `mark`, and how many of the ring's items precede it.
  /// A thread that was preempted in a push may have a stamp that lies behind `head`.
  @inlinable @inline(__always)
  func nextRun(from head: UInt, upTo mark: UInt) -> (number: Int?, itemsBefore: Int) {
    var next: (number: Int?, itemsBefore: Int) = (nil, Int(bitPattern: mark &- head))
    for number in 0..<count {
      let lane: Lane = self[number]
      guard lane.head != lane.memory.read(RingLayout.tailSeen) else { continue }
      let distance = Int(bitPattern: lane.stamp(at: lane.head) &- head)
      if distance <= next.itemsBefore { next = (number, distance) }
    }
    return next
  }
}
