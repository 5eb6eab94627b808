import AloftAtomics
import AloftQueue
import AloftSystem
import Synchronization

/// What a loop's thread knows of its thread lanes.
struct ThreadLaneAccounts {
  /// A barrier costs about as much as a lane saves with this many messages.
  static var barrierCost: Int { 128 }
  /// A new lane lasts for two sleeps without a message, and one that was busy for eight.
  static var balanceFirst: Int { 2 * barrierCost }
  static var balanceMax: Int { 8 * barrierCost }
  /// Backlogs of the least size between two grants. So lanes that go unused cost little.
  static var backlogsPerGrant: Int { 16 }
  /// Milliseconds of a sleep with lanes. So an idle loop closes them, and returns their credits.
  static var sleepMax: Int64 { 100 }

  /// All lanes from this number on are free.
  var count: Int = 0
  /// Messages that have come through the shared ring in backlogs since the last grant.
  var backlog: Int = 0
  /// Of each lane: the messages that it has carried, less the barriers that it has cost.
  var balances = InlineArray<4, Int>(repeating: 0)
}

/// Lanes for the threads that send most. While a loop has one, it passes a barrier before each
/// sleep, which interrupts other cores. So it grants them only when it is behind, and closes those
/// that don't pay for that.
extension EventLoop {
  @inline(__always)
  var hasThreadLanes: Bool { unsafe hot.pointee.threadLanes.count > 0 }

  /// Whether a message waits in a lane. Only while the loop has lanes.
  @inline(never)
  func hasThreadLaneEntries() -> Bool { !threadLanes.isEmpty }

  /// The number of thread lanes that are granted, or not yet emptied.
  package var threadLaneCount: Int {
    hasThreadLanes ? (0..<ThreadLane.countMax).count { !threadLanes.isFree($0) } : 0
  }

  @inline(__always)
  private func threadLane(_ number: Int) -> ThreadLane {
    let start: UInt = threadLaneMemory.load(ordering: .relaxed)
    return ThreadLane(address: start &+ UInt(bitPattern: number &* ThreadLane.bytes))
  }

  /// Only once their memory is there.
  @inline(__always)
  private var threadLanes: ThreadLanesCore<HardwareMemory> {
    unsafe ThreadLanesCore(
      first: threadLane(0).core, stride: ThreadLane.bytes / 8, count: hot.pointee.threadLanes.count)
  }

  /// Any thread: about how many messages wait in thread lanes.
  var threadLaneDepth: Int {
    guard threadLaneMemory.load(ordering: .acquiring) != 0 else { return 0 }
    return (0..<ThreadLane.countMax).reduce(0) { $0 + threadLane($1).core.depth }
  }

  // MARK: Granting

  /// A thread that sends without a lane puts itself forward for one.
  @inline(__always)
  func applyForThreadLane() {
    guard threadLaneApplicant.load(ordering: .relaxed) == 0 else { return }
    threadLaneApplicant.store(ForeignThread.seatAddress(atLoop: number), ordering: .releasing)
  }

  /// A drain has taken so many inline messages from the shared ring.
  @inline(__always)
  func noteInlineMessages(_ count: Int) {
    if count >= options.threadBacklogMin { noteThreadBacklog(count) }
  }

  @inline(never)
  private func noteThreadBacklog(_ count: Int) {
    let due: Int = options.threadBacklogMin * ThreadLaneAccounts.backlogsPerGrant
    let backlog: Int = unsafe min(hot.pointee.threadLanes.backlog + count, due)
    unsafe hot.pointee.threadLanes.backlog = backlog
    // Cleared each time, so that a lane goes to a thread that sends now.
    let seat: UInt = threadLaneApplicant.exchange(0, ordering: .acquiring)
    guard backlog == due, seat != 0, isRunning else { return }
    unsafe hot.pointee.threadLanes.backlog = 0
    if driver.offersBarrier() { grantThreadLane(toSeat: seat) }
  }

  private func grantThreadLane(toSeat seat: UInt) {
    if threadLaneMemory.load(ordering: .relaxed) == 0 {
      guard let pages = unsafe driver.allocatePages(bytes: ThreadLane.countMax * ThreadLane.bytes)
      else { return }
      threadLaneMemory.store(UInt(bitPattern: pages), ordering: .releasing)
    }
    releaseThreadLanes()
    guard !threadLanes.hasLane(forSeat: seat),
      let free: Int = (0..<ThreadLane.countMax).first(where: threadLanes.isFree)
    else { return }
    let lane: ThreadLane = threadLane(free)
    lane.prepare(for: self)
    unsafe hot.pointee.threadLanes.count = max(hot.pointee.threadLanes.count, free + 1)
    unsafe hot.pointee.threadLanes.balances[free] = ThreadLaneAccounts.balanceFirst
    threadLanes.grant(free, toSeat: seat, as: lane.address)
  }

  // MARK: Closing

  /// Frees the lanes that are closed and empty, and gives their credits back. Not within a drain.
  private func releaseThreadLanes() {
    var count: Int = 0
    for number in 0..<(unsafe hot.pointee.threadLanes.count) {
      if threadLanes.release(number) { threadLane(number).credits.giveAllBack() }
      if !threadLanes.isFree(number) { count = number + 1 }
    }
    unsafe hot.pointee.threadLanes.count = count
  }

  /// Announces the sleep, as `LoopInbox.prepareToSleep` does, for a loop that has thread lanes.
  @inline(never)
  func prepareToSleepWithThreadLanes() -> Bool {
    guard threadLanes.isEmpty, inbox.prepareToSleep() else { return false }
    let isOffered: Bool = driver.offersBarrier()
    let maySleep: Bool = threadLanes.prepareToSleep { number in
      unsafe hot.pointee.threadLanes.balances[number] -= ThreadLaneAccounts.barrierCost
      return unsafe isOffered && hot.pointee.threadLanes.balances[number] >= 0
    } barrier: {
      driver.passBarrier()
    }
    if !maySleep { inbox.awake() }
    releaseThreadLanes()
    return maySleep
  }

  /// Returns false while a thread is in the middle of a send through its lane. After true, all that
  /// was accepted through lanes comes before the next word of the shared ring.
  func closeThreadLanes() -> Bool {
    !hasThreadLanes || threadLanes.closeAll { driver.passBarrier() }
  }

  /// The same, but it waits for those threads.
  func closeThreadLanesAndWait() {
    while !closeThreadLanes() { sched_yield() }
  }

  /// At the loop's end, when its mailboxes are gone: what lanes still hold is a dead letter.
  func endThreadLanes() {
    guard hasThreadLanes else { return }
    closeThreadLanesAndWait()
    let count: Int = threadLanes.discardAll()
    mailStatistics.deadLetters.add(UInt64(count))
    releaseThreadLanes()
  }

  /// After `endThreadLanes`, when nobody refers to the loop.
  func freeThreadLanes() {
    let start: UInt = threadLaneMemory.load(ordering: .relaxed)
    guard let pages = unsafe UnsafeMutableRawPointer(bitPattern: start) else { return }
    unsafe driver.freePages(pages, bytes: ThreadLane.countMax * ThreadLane.bytes)
  }

  // MARK: Receiving

  /// Whether the loop has taken all that stands before a mark of the shared ring.
  func hasTakenFromThreads(upTo mark: UInt) -> Bool {
    inbox.hasTakenForeign(upTo: mark) && (!hasThreadLanes || threadLanes.isTaken(upTo: mark))
  }

  /// Takes in the lanes' messages, and by `takeWords` the shared ring's words between them.
  @inline(__always)
  func drainThreadLanes(atMost limit: Int, takeWords: (_ most: Int) -> Int) -> Int {
    threadLanes.drain(with: inbox.core, limit: limit, takeItems: takeWords) {
      number, first, count in
      receive(count, from: first, of: threadLane(number))
      let balance: Int = unsafe hot.pointee.threadLanes.balances[number] + count
      unsafe hot.pointee.threadLanes.balances[number] = min(balance, ThreadLaneAccounts.balanceMax)
    }
  }

  /// Takes in a run of a lane's messages, as `arrived` does.
  @inline(never)
  private func receive(_ count: Int, from first: UInt, of lane: ThreadLane) {
    if isOrdering {
      return forEachBlock(count, from: first, of: lane) {
        unsafe hot.pointee.jobs.appendInOrder($0.word | Tag.message)
      }
    }
    if unsafe hot.pointee.mail.table.isLarge {
      for offset in 0..<UInt(count) {
        let message = InlineMessage(unchecked: lane.core[first &+ offset].read(0))
        unsafe hot.pointee.mail.table.prefetch(message.target(onLoop: number))
      }
    }
    forEachBlock(count, from: first, of: lane) { deliver($0) }
  }

  /// Gives each message of a run a block of this loop's memory.
  @inline(__always)
  private func forEachBlock(
    _ count: Int, from first: UInt, of lane: ThreadLane, _ body: (MessageBlock) -> Void
  ) {
    let (pool, number): (MessagePool, Int) = (messages, number & 0xFF)
    let tick = unsafe UInt32(truncatingIfNeeded: hot.pointee.tick)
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
