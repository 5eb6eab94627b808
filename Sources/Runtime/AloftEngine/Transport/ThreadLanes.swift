import AloftAtomics
import AloftQueue
import AloftSystem
import Synchronization

/// Grants, drains and closes the `ThreadLane`s of one loop.
///
/// While a loop has a lane, it passes a barrier before each sleep, which interrupts other cores. So
/// it grants lanes only when it is behind, and closes those that don't pay for their barriers.
package struct ThreadLanes {
  struct Storage {
    /// All lanes from this index on are free.
    fileprivate var count: Int = 0
    /// The messages that have come in backlogs through the shared ring since the last grant.
    fileprivate var backlog: Int = 0
    /// For each lane, the messages that it has carried, less the cost of its barriers.
    fileprivate var balances: InlineArray<4, Int> = .init(repeating: 0)
  }

  struct Shared: ~Copyable {
    /// The address of the lanes, from the first grant on.
    fileprivate let memory: Atomic<UInt> = .init(0)
    /// The address of the seat of a thread that wants a lane, or 0.
    fileprivate let applicant: Atomic<UInt> = .init(0)
  }

  /// A barrier costs about as much as a lane saves on this many messages.
  private static var barrierCost: Int { 128 }
  /// A new lane survives two sleeps without a message, and a busy one eight.
  private static var balanceFirst: Int { 2 * barrierCost }
  private static var balanceMax: Int { 8 * barrierCost }
  /// This many minimal backlogs lie between two grants, so that unused lanes cost little.
  private static var backlogsPerGrant: Int { 16 }
  /// A loop with lanes sleeps only this long, so an idle one closes them and returns their credits.
  static var sleepMsMax: UInt64 { 100 }
  private static var bytes: Int { ThreadLane.countMax * ThreadLane.bytes }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.threadLaneStorage }
    nonmutating _modify { yield &loop.threadLaneStorage }
  }

  @inline(__always) var hasAny: Bool { storage.count > 0 }
  @inline(__always) var hasMessages: Bool { hasAny && !areEmpty() }

  @inline(never) private func areEmpty() -> Bool { core.isEmpty }

  /// The number of lanes that are granted, or not yet emptied.
  package var count: Int { hasAny ? (0..<ThreadLane.countMax).count { !core.isFree($0) } : 0 }

  /// About how many messages wait in the lanes. Any thread may ask.
  var depth: Int {
    guard loop.threadLaneShared.memory.load(ordering: .acquiring) != 0 else { return 0 }
    return (0..<ThreadLane.countMax).reduce(0) { $0 + lane($1).core.depth }
  }

  @inline(__always)
  private func lane(_ index: Int) -> ThreadLane {
    let start: UInt = loop.threadLaneShared.memory.load(ordering: .relaxed)
    assert(start != 0, "a lane is used before the first grant")
    return ThreadLane(address: start &+ UInt(bitPattern: index &* ThreadLane.bytes))
  }

  @inline(__always)
  private var core: ThreadLanesCore<HardwareMemory> {
    ThreadLanesCore(first: lane(0).core, stride: ThreadLane.bytes / 8, count: storage.count)
  }

  // MARK: Granting

  /// Called by a thread that sends without a lane.
  @inline(__always)
  func apply() {
    guard loop.threadLaneShared.applicant.load(ordering: .relaxed) == 0 else { return }
    let seat: UInt = ForeignThread.seatAddress(atLoop: loop.number)
    loop.threadLaneShared.applicant.store(seat, ordering: .releasing)
  }

  /// Notes how many inline messages one drain has taken from the shared ring.
  @inline(__always)
  func noteInlineMessages(_ count: Int) {
    if count >= loop.options.threadBacklogMin { noteBacklog(count) }
  }

  @inline(never)
  private func noteBacklog(_ count: Int) {
    let due: Int = loop.options.threadBacklogMin * Self.backlogsPerGrant
    storage.backlog = min(storage.backlog + count, due)
    // The application is cleared each time, so that a lane goes to a thread that is sending now.
    let seat: UInt = loop.threadLaneShared.applicant.exchange(0, ordering: .acquiring)
    guard storage.backlog == due, seat != 0, loop.isRunning else { return }
    storage.backlog = 0
    if loop.driver.offersBarrier() { grant(toSeat: seat) }
  }

  private func grant(toSeat seat: UInt) {
    if loop.threadLaneShared.memory.load(ordering: .relaxed) == 0 {
      guard let pages = unsafe loop.driver.allocatePages(bytes: Self.bytes) else { return }
      loop.threadLaneShared.memory.store(UInt(bitPattern: pages), ordering: .releasing)
    }
    releaseClosed()
    guard !core.hasLane(forSeat: seat),
      let free: Int = (0..<ThreadLane.countMax).first(where: core.isFree)
    else { return }
    lane(free).prepare(for: loop)
    storage.count = max(storage.count, free + 1)
    storage.balances[free] = Self.balanceFirst
    core.grant(free, toSeat: seat, as: lane(free).address)
  }

  // MARK: Closing

  /// Frees the lanes that are closed and empty, and returns their credits. No drain may be running.
  private func releaseClosed() {
    var count: Int = 0
    for index in 0..<storage.count {
      if core.release(index) { lane(index).credits.giveAllBack() }
      if !core.isFree(index) { count = index + 1 }
    }
    storage.count = count
  }

  /// Announces a sleep, as `LoopInbox.prepareToSleep` does for a loop without lanes.
  @inline(never)
  func prepareToSleep() -> Bool {
    guard core.isEmpty, loop.transport.rings.prepareToSleep() else { return false }
    let hasBarrier: Bool = loop.driver.offersBarrier()
    let maySleep: Bool = core.prepareToSleep { index in
      storage.balances[index] -= Self.barrierCost
      return hasBarrier && storage.balances[index] >= 0
    } barrier: {
      loop.driver.passBarrier()
    }
    if !maySleep { loop.transport.awake() }
    releaseClosed()
    return maySleep
  }

  /// Returns false while a thread is in the middle of a send. After true, every message that a lane
  /// has accepted precedes the next item of the shared ring.
  func tryCloseAll() -> Bool { !hasAny || core.closeAll { loop.driver.passBarrier() } }

  func closeAll() { while !tryCloseAll() { sched_yield() } }

  /// At the loop's end, counts the lanes' remaining messages as dead letters.
  func discardAll() {
    guard hasAny else { return }
    closeAll()
    loop.mailStatistics.deadLetters.add(UInt64(core.discardAll()))
    releaseClosed()
  }

  /// Frees the lanes' memory, when nothing refers to the loop any more.
  func deallocate() {
    assert(!hasAny, "a thread may still use its lane")
    let start: UInt = loop.threadLaneShared.memory.load(ordering: .relaxed)
    guard let pages = unsafe UnsafeMutableRawPointer(bitPattern: start) else { return }
    unsafe loop.driver.freePages(pages, bytes: Self.bytes)
  }

  // MARK: Receiving

  /// Whether the loop has taken all messages that precede a mark of the shared ring.
  func isTaken(upTo mark: UInt) -> Bool { !hasAny || core.isTaken(upTo: mark) }

  /// Accepts the lanes' messages, and lets `takeItems` accept the shared ring's items between them.
  @inline(__always)
  func drain(atMost limit: Int, takeItems: (_ most: Int) -> Int) -> Int {
    core.drain(with: loop.transport.rings.core, limit: limit, takeItems: takeItems) {
      index, first, count in
      accept(count, from: first, of: lane(index))
      storage.balances[index] = min(storage.balances[index] + count, Self.balanceMax)
    }
  }

  @inline(never)
  private func accept(_ count: Int, from first: UInt, of lane: ThreadLane) {
    if loop.scheduler.isOrdering {
      return forEachBlock(count, from: first, of: lane) {
        loop.scheduler.receive($0.word | ItemTag.message)
      }
    }
    if loop.mailboxes.table.isLarge {
      for offset in 0..<UInt(count) {
        let message = InlineMessage(unchecked: lane.core[first &+ offset].read(0))
        loop.mailboxes.table.prefetch(message.target(onLoop: loop.number))
      }
    }
    forEachBlock(count, from: first, of: lane) { loop.delivery.deliver($0) }
  }

  /// Copies each message of a run into a block of this loop's memory.
  @inline(__always)
  private func forEachBlock(
    _ count: Int, from first: UInt, of lane: ThreadLane, _ body: (MessageBlock) -> Void
  ) {
    let (pool, number, tick) = (loop.messages, loop.number & 0xFF, loop.tickBits)
    let end: UInt = first &+ UInt(bitPattern: count)
    var index: UInt = first
    while index != end {
      let block: MessageBlock = pool.allocate(count: InlineMessage.bytesMax)
      let entry: UnsafeMutableRawPointer = unsafe lane.core[index].address(ofWord: 0)
      unsafe ThreadLane.prefetch(after: entry)
      let message = unsafe InlineMessage(unchecked: entry.load(as: UInt.self))
      unsafe (block.address + MessageBlock.headerBytes).copyMemory(
        from: entry + 8, byteCount: InlineMessage.bytesMax)
      unsafe Prefetch.evictFromOtherCores(8 + InlineMessage.bytesMax, at: entry)
      unsafe block.header.pointee.count = UInt32(truncatingIfNeeded: message.count)
      unsafe block.header.pointee.priority = message.priority
      unsafe block.header.pointee.arrived = tick
      unsafe block.header.pointee.target = message.target(onLoop: number)
      body(block)
      index &+= 1
    }
  }
}
