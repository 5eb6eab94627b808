import AloftAtomics
package import AloftQueue
import Synchronization

/// Puts arriving messages into one loop's mailboxes, and passes them to the handlers in round-robin
/// order.
@usableFromInline
package struct MailboxDelivery {
  struct Storage: ~Copyable {
    /// The slots of the mailboxes that have messages to handle, each at most once.
    fileprivate var ready: WordQueue = .init()
    /// The slots of the mailboxes whose handlers have taken none of their messages.
    fileprivate var declined: [UInt32] = []
  }

  /// A job waits for at most this many earlier messages.
  private static var catchUpMax: Int { 16_384 }
  /// About the number of loads that a core keeps in flight.
  private static var prefetchedMax: Int { 16 }

  @usableFromInline let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.deliveryStorage }
    nonmutating _modify { yield &loop.deliveryStorage }
  }

  @inlinable init(loop: EventLoop) { self.loop = loop }

  @inline(__always) var readyCount: Int { storage.ready.count }

  // MARK: Into mailboxes

  /// Accepts an admitted message whose `arrived` is set.
  @inline(__always)
  func deliver(_ block: MessageBlock) {
    let id: MailboxID = unsafe block.header.pointee.target
    if id.node != 0 { return RemoteGateways.deliver(block, on: loop) }
    guard let state = unsafe loop.mailboxes.table.find(id)
    else { return loop.deadLetters.add(block) }
    unsafe deliver(block, id.slot, state)
  }

  @inline(__always)
  func deliver(_ block: MessageBlock, _ slot: UInt32, _ state: MailboxState.Pointer) {
    if unsafe state.pointee.flags.rawValue & MailboxFlags.hindersArrivals == 0 {
      unsafe enqueue(block, slot, state)
    } else if unsafe state.pointee.flags.contains(.dead) {
      loop.deadLetters.add(block)
    } else {
      unsafe loop.waitingSenders.append(admitted: block, slot, state)
    }
  }

  /// Copies each message of a packet into a block of this loop's memory, and accepts it.
  func deliver(_ packet: MessagePacket) {
    packet.prefetch()
    if loop.mailboxes.table.isLarge {
      unsafe packet.forEachMessage { entry, _ in loop.mailboxes.table.prefetch(entry.target) }
    }
    let tick: UInt32 = loop.tickBits
    unsafe packet.forEachMessage { entry, bytes in
      let block: MessageBlock = unsafe loop.messages.allocate(
        copying: UnsafeRawBufferPointer(start: bytes, count: Int(entry.count)))
      unsafe block.header.pointee.target = entry.target
      unsafe block.header.pointee.tag = entry.tag
      unsafe block.header.pointee.priority = entry.priority
      unsafe block.header.pointee.arrived = tick
      deliver(block)
    }
    packet.release()
  }

  /// Accepts a broadcast's admitted message. Returns false if the mailbox has ended meanwhile.
  func deliver(_ shared: MessageBlock, to id: MailboxID, _ priority: UInt8) -> Bool {
    let exists: Bool = loop.mailboxes.exists(id)
    let block: MessageBlock = shared.addressed(to: id, priority)
    unsafe block.header.pointee.arrived = loop.tickBits
    deliver(block)
    return exists
  }

  @inline(__always)
  func enqueue(_ block: MessageBlock, _ slot: UInt32, _ state: MailboxState.Pointer) {
    if let previous: MessageBlock = unsafe state.pointee.queue.push(block),
      unsafe state.pointee.flags.contains(.countsMemory)
        || state.pointee.queue.mayBeHeavy(with: block)
          && state.pointee.flags.isDisjoint(with: [.bounded, .dropsOldest])
    {
      unsafe BacklogLimit.count(block, behind: previous, slot, state, on: loop)
    }
    let flags: MailboxFlags = unsafe state.pointee.flags
    if flags.isDisjoint(with: [.ready, .suspended]) {
      unsafe state.pointee.flags.insert(.ready)
      storage.ready.append(UInt(slot))
    }
    if !flags.isDisjoint(with: [.dropsOldest, .marked, .measured]) {
      unsafe didEnqueue(slot, state)
    }
  }

  @inline(never)
  private func didEnqueue(_ slot: UInt32, _ state: MailboxState.Pointer) {
    let options: MailboxLimits = unsafe loop.mailboxes.options(of: state)
    if unsafe state.pointee.flags.contains(.dropsOldest),
      unsafe state.pointee.queue.depth > Int(options.capacity),
      let oldest: MessageBlock = unsafe state.pointee.queue.dropOldest()
    {
      loop.mailboxes.drop(oldest, from: slot)
    }
    if unsafe state.pointee.flags.contains(.measured) { unsafe publishDepth(slot, state) }
    if unsafe state.pointee.flags.intersection([.marked, .aboveHigh]) == .marked,
      unsafe state.pointee.queue.load >= Int(options.highWater)
    {
      unsafe loop.feeders.setPressure(slot, state, isHigh: true)
    }
  }

  private func publishDepth(_ slot: UInt32, _ state: MailboxState.Pointer) {
    let depth = unsafe UInt32(truncatingIfNeeded: state.pointee.queue.load)
    unsafe loop.mailboxes.gates.depth(slot).pointee.store(depth, ordering: .relaxed)
  }

  /// Schedules a mailbox, if it has messages and isn't suspended.
  func makeReady(_ slot: UInt32, _ state: MailboxState.Pointer) {
    guard unsafe !state.pointee.queue.isEmpty,
      unsafe state.pointee.flags.isDisjoint(with: [.ready, .suspended])
    else { return }
    unsafe state.pointee.flags.insert(.ready)
    storage.ready.append(UInt(slot))
  }

  // MARK: To handlers

  /// Serves each mailbox that is ready now once, and returns the number of messages, at least 1.
  func serve(atMost limit: Int) -> Int {
    var (left, round, prefetched): (Int, Int, Int) = (limit, readyCount, 0)
    while left > 0, round > 0 {
      if prefetched == 0 {
        prefetched = min(Self.prefetchedMax, round)
        if prefetched > 1, loop.mailboxes.table.isLarge { prefetch(prefetched) }
      }
      guard let word: UInt = storage.ready.popFirst() else { break }
      prefetched -= 1
      round -= 1
      let slot = UInt32(truncatingIfNeeded: word)
      let state: MailboxState.Pointer = unsafe loop.mailboxes.table.state(slot)
      unsafe state.pointee.flags.remove(.ready)
      guard unsafe state.pointee.isServed, unsafe !state.pointee.queue.isEmpty else { continue }
      // A slow handler gets only as many messages as it handles between two readings of the clock.
      let pace: Int = loop.scheduler.pace
      let share: Int = pace < TurnClock.paceMax ? min(pace, left) : left
      let taken: Int = max(unsafe serve(slot, state, share), 1)
      left -= taken
      if loop.scheduler.isTimeUp(after: taken) { break }
    }
    return max(limit - left, 1)
  }

  /// Handles the messages that wait now, before a job of the program. A backlog of more than a few
  /// time slices isn't awaited, because all later arrivals would wait too.
  func catchUp() {
    var waiting: Int = 0
    for offset in 0..<min(readyCount, Self.catchUpMax) {
      let state = unsafe loop.mailboxes.table.state(
        UInt32(truncatingIfNeeded: storage.ready[offset]))
      if unsafe state.pointee.isServed { waiting += unsafe state.pointee.queue.depth }
    }
    guard waiting > 0 else { return }
    waiting = min(waiting, Self.catchUpMax)
    loop.scheduler.withSlice(of: 4 * TurnClock.turnMax) {
      while waiting > 0, readyCount > 0, !loop.scheduler.isSliceOver {
        waiting -= serve(atMost: waiting)
      }
    }
  }

  /// Prefetches the counters and the first messages of the next mailboxes, to overlap the misses.
  private func prefetch(_ count: Int) {
    for offset in 0..<min(count, readyCount) {
      let slot = UInt32(truncatingIfNeeded: storage.ready[offset])
      unsafe Prefetch.line(at: loop.mailboxes.table.counts(slot))
      let state: MailboxState.Pointer = unsafe loop.mailboxes.table.state(slot)
      if let first = unsafe state.pointee.queue.first { Prefetch.message(at: first.word) }
    }
  }

  /// Returns how many messages the handler has taken. The slot stays this mailbox's until the end
  /// of the iteration, whatever the handler does.
  @inline(__always)
  private func serve(_ slot: UInt32, _ state: MailboxState.Pointer, _ share: Int) -> Int {
    let limit: Int = unsafe min(share, Int(loop.mailboxes.options(of: state).turnMax))
    let id: MailboxID = unsafe loop.mailboxes.id(slot, state)
    var batch = unsafe MessageBatch(id, state, limit: limit)
    loop.depths.noteServed(depth: unsafe state.pointee.queue.depth)
    loop.activity.begin(LoopCall(.message, id.rawValue))
    do {
      defer { countHandled(limit &- batch.left, slot) }
      try unsafe state.pointee.handler?._withUnsafeGuaranteedRef { try $0.received(&batch) }
    } catch {
      unsafe failed(id, state, error)
    }
    loop.activity.end()
    let taken: Int = limit &- batch.left
    unsafe didTake(taken, slot, state)
    if unsafe state.pointee.isServed {
      if taken > 0 { unsafe makeReady(slot, state) } else { unsafe makeReadyLater(slot, state) }
    }
    return taken
  }

  @inline(__always)
  private func countHandled(_ count: Int, _ slot: UInt32) {
    unsafe loop.mailboxes.table.counts(slot).pointee.handled &+= UInt64(truncatingIfNeeded: count)
    loop.mailStatistics.handled.add(UInt64(truncatingIfNeeded: count))
  }

  /// A handler that has taken no message is called again with the next message, or after a tick.
  /// Calling it at once would keep the loop from ever sleeping.
  private func makeReadyLater(_ slot: UInt32, _ state: MailboxState.Pointer) {
    guard unsafe !state.pointee.queue.isEmpty else { return }
    storage.declined.append(slot)
    guard storage.declined.count == 1 else { return }
    loop.timers.startReserved { loop in
      // A slot may belong to another mailbox by now, which does no harm.
      for slot in exchange(&loop.delivery.storage.declined, with: []) {
        unsafe loop.delivery.makeReady(slot, loop.mailboxes.table.state(slot))
      }
    }
  }

  /// The mailbox of a handler that has thrown waits for its supervisor, or ends.
  private func failed(_ id: MailboxID, _ state: MailboxState.Pointer, _ error: any Error) {
    loop.mailStatistics.failed.add(1)
    loop.uncaught?.report(.mailbox, of: id, named: nil, error)
    guard unsafe !state.pointee.flags.contains(.dead) else { return }
    unsafe state.pointee.flags.insert(.suspended)
    if let onMailboxFailed = loop.onMailboxFailed { return onMailboxFailed(id, error) }
    loop.workers.ends.noteFailure(id)
    loop.mailboxes.abandon(id, because: .failed)
  }

  /// Frees the places of messages that were taken: admits waiting senders, and resumes reading.
  @inline(__always)
  private func didTake(_ count: Int, _ slot: UInt32, _ state: MailboxState.Pointer) {
    let flags: MailboxFlags = unsafe state.pointee.flags
    if !flags.isDisjoint(with: [.bounded, .aboveHigh, .draining, .measured, .countsMemory]) {
      unsafe freePlaces(count, slot, state)
    }
  }

  @inline(never)
  private func freePlaces(_ count: Int, _ slot: UInt32, _ state: MailboxState.Pointer) {
    let flags: MailboxFlags = unsafe state.pointee.flags
    if flags.contains(.measured) { unsafe publishDepth(slot, state) }
    if flags.contains(.bounded), count > 0 {
      unsafe loop.waitingSenders.release(credits: UInt32(count), slot, state)
    }
    if unsafe state.pointee.flags.contains(.aboveHigh),
      unsafe state.pointee.queue.load <= Int(loop.mailboxes.options(of: state).lowWater)
    {
      unsafe loop.feeders.setPressure(slot, state, isHigh: false)
    }
    if flags.contains(.countsMemory) { unsafe BacklogLimit.madeRoom(slot, state, on: loop) }
    if flags.contains(.draining) { unsafe loop.drains.finishIfEmpty(slot, state) }
  }

  // MARK: To tasks

  /// Removes the next message of a mailbox, even of a suspended one, and returns its reference.
  package func take(from id: MailboxID) -> MessageBlock? {
    loop.preconditionOnLoop()
    guard let state = unsafe loop.mailboxes.find(id), let block = unsafe state.pointee.queue.pop()
    else { return nil }
    countHandled(1, id.slot)
    unsafe didTake(1, id.slot, state)
    return block
  }

  /// Like `take`, but the message keeps its place, and delays the end of a drain, until `endLoan`.
  @inline(__always)
  func lend(_ slot: UInt32, _ state: MailboxState.Pointer) -> MessageBlock? {
    guard unsafe !state.pointee.flags.contains(.dead), let block = unsafe state.pointee.queue.pop()
    else { return nil }
    assert(unsafe state.pointee.queue.lent == 0, "a mailbox lends one message at a time")
    unsafe state.pointee.queue.lent = 1
    countHandled(1, slot)
    return block
  }

  func endLoan(_ id: MailboxID) {
    if let state = unsafe loop.mailboxes.find(id) { unsafe endLoan(id.slot, state) }
  }

  @inline(__always)
  func endLoan(_ slot: UInt32, _ state: MailboxState.Pointer) {
    unsafe state.pointee.queue.lent = 0
    unsafe didTake(1, slot, state)
  }
}
