import AloftAtomics
package import AloftQueue
import Synchronization

/// Messages in: from the inbox to their mailboxes, and from there to the handlers.
extension EventLoop {
  /// A message has come to this loop, and its `arrived` says when.
  @inline(__always)
  func deliver(_ block: MessageBlock) {
    let id = unsafe block.header.pointee.target
    if id.node != 0 { return deliverToWay(block) }
    guard let state = unsafe hot.pointee.mail.table.find(id) else { return deadLetter(block) }
    unsafe deliver(block, id.slot, state)
  }

  /// The same for a mailbox that was found. If it is bounded, the message has a credit.
  @inline(__always)
  func deliver(_ block: MessageBlock, _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) {
    if unsafe state.pointee.flags.rawValue & MailboxFlags.hindersArrivals == 0 {
      unsafe enqueue(block, slot, state)
    } else if unsafe state.pointee.flags.contains(.dead) {
      deadLetter(block)
    } else {
      unsafe queueBehindWaiters(block, slot, state)
    }
  }

  @inline(__always)
  func enqueue(
    _ block: MessageBlock, _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>
  ) {
    if let previous: MessageBlock = unsafe state.pointee.queue.push(block),
      unsafe state.pointee.flags.contains(.countsMemory)
        || state.pointee.queue.mayBeHeavy(with: block)
          && state.pointee.flags.isDisjoint(with: [.bounded, .dropsOldest])
    {
      unsafe BacklogLimit.count(block, behind: previous, slot, state, on: self)
    }
    let flags = unsafe state.pointee.flags
    if flags.isDisjoint(with: [.ready, .suspended]) {
      unsafe state.pointee.flags.insert(.ready)
      unsafe hot.pointee.mail.ready.append(UInt(slot))
    }
    if !flags.isDisjoint(with: [.dropsOldest, .marked, .measured]) {
      unsafe enqueuedMore(slot, state)
    }
  }

  @inline(never)
  private func enqueuedMore(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) {
    let options = unsafe hot.pointee.mail.options[state.pointee.options]
    if unsafe state.pointee.flags.contains(.dropsOldest),
      unsafe state.pointee.queue.depth > Int(options.capacity),
      let oldest = unsafe state.pointee.queue.dropOldest()
    {
      drop(oldest, slot)
    }
    if unsafe state.pointee.flags.contains(.measured) { unsafe publishDepth(slot, state) }
    if unsafe state.pointee.flags.intersection([.marked, .aboveHigh]) == .marked,
      unsafe state.pointee.queue.load >= Int(options.highWater)
    {
      unsafe pressureChanged(slot, state, isHigh: true)
    }
  }

  /// Has the loop serve the mailbox, if there is anything to serve.
  func makeReady(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) {
    guard unsafe !state.pointee.queue.isEmpty,
      unsafe state.pointee.flags.isDisjoint(with: [.ready, .suspended])
    else { return }
    unsafe state.pointee.flags.insert(.ready)
    unsafe hot.pointee.mail.ready.append(UInt(slot))
  }

  /// Gives each mailbox that has messages its share, in turn, up to `limit` messages in all.
  /// Answers how many, or 1 where a handler took none.
  func serveMailboxes(_ limit: Int) -> Int {
    var left = limit
    // Those that become ready meanwhile have their turn in the next round.
    var round = unsafe hot.pointee.mail.ready.count
    var ahead = 0
    while left > 0, round > 0 {
      if ahead == 0 {
        ahead = min(Self.aheadMax, round)
        if ahead > 1, unsafe hot.pointee.mail.table.isLarge { lookAhead(ahead) }
      }
      guard let word = unsafe hot.pointee.mail.ready.popFirst() else { break }
      ahead -= 1
      round -= 1
      let slot = UInt32(truncatingIfNeeded: word)
      let state = unsafe hot.pointee.mail.table.state(slot)
      unsafe state.pointee.flags.remove(.ready)
      guard unsafe state.pointee.isServed, unsafe !state.pointee.queue.isEmpty else { continue }
      // Slow handlers get no more at a time than they handle between two readings of the clock.
      let pace = unsafe hot.pointee.clock.pace
      let share = pace < TurnClock.paceMax ? min(pace, left) : left
      let taken = max(unsafe serve(slot, state, share), 1)
      left -= taken
      if isTimeUp(after: taken) { break }
    }
    return max(limit - left, 1)
  }

  /// Before a job of the program: has the mailboxes handle what waits at this moment. A backlog of
  /// more than a few turns is not waited for, because all later arrivals would wait, too.
  func catchUpWithMessages() {
    unsafe hot.pointee.hasArrivals = false
    var waiting = 0
    for place in 0..<min(unsafe hot.pointee.mail.ready.count, Self.caughtUpMax) {
      let slot = UInt32(truncatingIfNeeded: unsafe hot.pointee.mail.ready[place])
      let state = unsafe hot.pointee.mail.table.state(slot)
      if unsafe state.pointee.isServed { waiting += unsafe state.pointee.queue.depth }
    }
    guard waiting > 0 else { return }
    waiting = min(waiting, Self.caughtUpMax)
    let (turn, now) = (unsafe hot.pointee.clock, driver.now())
    unsafe hot.pointee.clock.begin(at: now, for: 4 * TurnClock.turnMax)
    while waiting > 0, unsafe hot.pointee.mail.ready.count > 0 && !hot.pointee.clock.isOver {
      waiting -= serveMailboxes(waiting)
    }
    unsafe hot.pointee.clock.resume(turn)
  }

  private static let caughtUpMax = 16_384

  /// About the number of loads that a core keeps in flight.
  private static let aheadMax = 16

  /// Asks for what the next mailboxes' turns will want first: their counters and the first bytes of
  /// their first messages. One after the other each would be waited for.
  private func lookAhead(_ count: Int) {
    for place in 0..<min(count, unsafe hot.pointee.mail.ready.count) {
      let slot = UInt32(truncatingIfNeeded: unsafe hot.pointee.mail.ready[place])
      unsafe Prefetch.line(at: hot.pointee.mail.table.counts(slot))
      let state = unsafe hot.pointee.mail.table.state(slot)
      if let first = unsafe state.pointee.queue.first { Prefetch.message(at: first.word) }
    }
  }

  /// Answers how many the handler has taken.
  @inline(__always)
  private func serve(
    _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>, _ left: Int
  ) -> Int {
    let options = unsafe state.pointee.options
    let limit = unsafe min(left, Int(hot.pointee.mail.options[options].turnMax))
    let id = unsafe mailboxID(slot, state)
    var batch = unsafe MessageBatch(id, state, limit: limit)
    depths.noteServed(depth: unsafe state.pointee.queue.depth)
    activity.begin(LoopCall(.message, id.rawValue))
    // The slot is the mailbox's until the end of the turn, whatever the handler does.
    do {
      defer { countHandled(limit &- batch.left, slot) }
      try unsafe state.pointee.handler?._withUnsafeGuaranteedRef { try $0.received(&batch) }
    } catch {
      unsafe failed(slot, state, error)
    }
    activity.end()
    let taken = limit &- batch.left
    unsafe madeRoom(slot, state, taken)
    if unsafe state.pointee.isServed {
      if taken > 0 { unsafe makeReady(slot, state) } else { unsafe makeReadyLater(slot, state) }
    }
    return taken
  }

  @inline(__always)
  private func countHandled(_ count: Int, _ slot: UInt32) {
    unsafe hot.pointee.mail.table.counts(slot).pointee.handled &+= UInt64(truncatingIfNeeded: count)
    mailStatistics.handled.add(UInt64(truncatingIfNeeded: count))
  }

  /// A handler that has taken nothing of what waits is asked again with the next message, or in a
  /// tick: at once it would say the same, and the loop would never sleep.
  private func makeReadyLater(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) {
    guard unsafe !state.pointee.queue.isEmpty else { return }
    unsafe hot.pointee.mail.left.append(slot)
    guard unsafe hot.pointee.mail.left.count == 1 else { return }
    startReservedTimer { [unowned self] in
      let slots = unsafe exchange(&hot.pointee.mail.left, with: [])
      // Whoever lives there by now: one without messages isn't served.
      for slot in slots { unsafe makeReady(slot, hot.pointee.mail.table.state(slot)) }
    }
  }

  /// After this number of messages has been taken: admits waiting senders, and resumes reads.
  @inline(__always)
  private func madeRoom(
    _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>, _ taken: Int
  ) {
    let flags: MailboxFlags = unsafe state.pointee.flags
    if !flags.isDisjoint(with: [.bounded, .aboveHigh, .draining, .measured, .countsMemory]) {
      unsafe madeRoomMore(slot, state, taken)
    }
  }

  @inline(never)
  private func madeRoomMore(
    _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>, _ taken: Int
  ) {
    let flags = unsafe state.pointee.flags
    if flags.contains(.measured) { unsafe publishDepth(slot, state) }
    if flags.contains(.bounded), taken > 0 { unsafe giveBack(slot, state, UInt32(taken)) }
    if flags.contains(.aboveHigh) {
      let low = unsafe hot.pointee.mail.options[state.pointee.options].lowWater
      if unsafe state.pointee.queue.load <= Int(low) {
        unsafe pressureChanged(slot, state, isHigh: false)
      }
    }
    if flags.contains(.countsMemory) { unsafe BacklogLimit.madeRoom(slot, state, on: self) }
    if flags.contains(.draining) { unsafe finishDrain(slot, state) }
  }

  private func giveBack(
    _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>, _ credits: UInt32
  ) {
    var credits = credits
    if unsafe state.pointee.flags.contains(.awaited) {
      credits = unsafe admitWaiters(slot, state, credits)
    }
    guard credits > 0 else { return }
    unsafe hot.pointee.mail.gates.gate(slot).giveBack(
      generation: state.pointee.generation, credits: credits)
  }

  /// A handler threw: its mailbox waits for whoever restarts it, or ends.
  private func failed(
    _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>, _ error: any Error
  ) {
    mailStatistics.failed.add(1)
    report(.mailbox, of: unsafe mailboxID(slot, state), named: nil, error)
    guard unsafe !state.pointee.flags.contains(.dead) else { return }
    unsafe state.pointee.flags.insert(.suspended)
    if let onMailboxFailed {
      onMailboxFailed(unsafe mailboxID(slot, state), error)
    } else {
      workers.ends.noteFailure(unsafe mailboxID(slot, state))
      abandonMailbox(unsafe mailboxID(slot, state), because: .failed)
    }
  }
}

extension EventLoop {
  /// The next message of a mailbox, suspended or not, handed to the caller with its reference; nil
  /// when none waits.
  package func takeMessage(_ id: MailboxID) -> MessageBlock? {
    preconditionOnLoop()
    guard let state = unsafe findMailbox(id), let block = unsafe state.pointee.queue.pop() else {
      return nil
    }
    countHandled(1, id.slot)
    unsafe madeRoom(id.slot, state, 1)
    return block
  }

  /// The same, but the message keeps its room in the mailbox, and holds up the end of a drain,
  /// until `endLoan`. One at a time.
  @inline(__always)
  func lendMessage(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) -> MessageBlock? {
    guard unsafe !state.pointee.flags.contains(.dead), let block = unsafe state.pointee.queue.pop()
    else { return nil }
    assert(unsafe state.pointee.queue.lent == 0, "a mailbox lends one message at a time")
    unsafe state.pointee.queue.lent = 1
    countHandled(1, slot)
    return block
  }

  func endLoan(_ id: MailboxID) {
    if let state = unsafe findMailbox(id) { unsafe endLoan(id.slot, state) }
  }

  @inline(__always)
  func endLoan(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) {
    unsafe state.pointee.queue.lent = 0
    unsafe madeRoom(slot, state, 1)
  }

  /// Whether the mailbox is open or draining.
  func findsMailbox(_ id: MailboxID) -> Bool { unsafe findMailbox(id) != nil }

  /// For threads that choose among mailboxes by what waits.
  private func publishDepth(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) {
    let depth = unsafe UInt32(truncatingIfNeeded: state.pointee.queue.load)
    unsafe hot.pointee.mail.gates.depth(slot).pointee.store(depth, ordering: .relaxed)
  }
}
