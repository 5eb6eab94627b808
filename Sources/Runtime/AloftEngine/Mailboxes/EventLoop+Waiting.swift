import AloftAtomics
package import AloftQueue
import Synchronization

/// What came of a send that may wait.
package enum WaitOutcome: Hashable, Sendable {
  case accepted
  /// There was no room in time.
  case timedOut
  /// The mailbox has ended, or never was.
  case closed
  /// It is more than the link to the mailbox's node takes.
  case tooLarge
}

/// A message on its way to a mailbox that is full, and whom to tell what came of it. If it is
/// released untold, because a loop has ended, the answer is `closed`.
final class WaitingSend: @unchecked Sendable {
  // @unchecked: handed from thread to thread, and used by the one that has it.
  /// Where there is to be room, and what the block is to name.
  let id: MailboxID
  let target: MailboxID
  /// Nil for a caller that waits for room only.
  let block: MessageBlock?
  let priority: UInt8
  /// The tick from which on it is too late.
  let deadline: UInt64
  /// Its sender was told that it is accepted: it only waits so as not to overtake others.
  var isAccepted = false
  private var completion: ((WaitOutcome) -> Void)?

  init(
    _ block: MessageBlock?, to id: MailboxID, for target: MailboxID, priority: UInt8,
    deadline: UInt64, _ completion: @escaping @Sendable (WaitOutcome) -> Void
  ) {
    self.id = id
    self.target = target
    self.block = block
    self.priority = priority
    self.deadline = deadline
    self.completion = completion
  }

  deinit { finish(.closed) }

  /// It is a call that has ended before its message was accepted.
  var isWithdrawn: Bool { !isAccepted && block?.ticket?.isAwaited == false }

  func finish(_ outcome: WaitOutcome) {
    guard let completion else { return }
    self.completion = nil
    if outcome != .accepted, let block { MessageBlock.release(block) }
    completion(outcome)
  }
}

/// Sends that wait for room: in order, each with a deadline, and no loop's thread is held up.
extension EventLoop {
  /// Any thread, never blocks: sends when there is room, in the order of those who wait.
  ///
  /// `completion` is called once: at once on the calling thread, or later on the mailbox's loop. It
  /// must not block. What the same sender sends meanwhile is refused, or arrives later.
  package static func send(
    _ message: consuming Message, to id: MailboxID, priority: UInt8 = 1,
    withinMilliseconds limit: UInt64, _ completion: @escaping @Sendable (WaitOutcome) -> Void
  ) {
    let block = message.take()
    switch trySend(block, to: id, priority: priority) {
    case .accepted: completion(.accepted)
    case .closed:
      let isTooLarge = RemoteGateways.limit(below: block.byteCount, for: id) != nil
      MessageBlock.release(block)
      completion(isTooLarge ? .tooLarge : .closed)
    case .full, .busy:
      // To another node: by way of the mailbox that leads there.
      guard let mailbox = id.node == 0 ? id : RemoteGateways.mailbox(for: id.node) else {
        MessageBlock.release(block)
        return completion(.closed)
      }
      // Released unrun by a loop that ends, which answers `closed`.
      let isSent = withLoop(mailbox.loop) { loop in
        let waiting = WaitingSend(
          block, to: mailbox, for: id, priority: priority, deadline: loop.tick(after: limit),
          completion)
        // At once on its own loop, where the next send doesn't go by way of the jobs either.
        if loop.isCurrent, loop.isRunning { return loop.await(waiting) }
        loop.executeUnrefused { loop.await(waiting) }
      }
      // It has gone since its mailbox was looked at.
      if !isSent {
        MessageBlock.release(block)
        completion(.closed)
      }
    }
  }

  /// Any thread: the first try of such a send. Takes over the reference if it returns true, and
  /// counts no refusal otherwise.
  package static func sendIfRoom(_ block: MessageBlock, to id: MailboxID, priority: UInt8) -> Bool {
    trySend(block, to: id, priority: priority) == .accepted
  }

  /// Any thread: `completion` is told once when a send that was answered `full` is worth
  /// another try, on the calling loop, or on the mailbox's for a thread that is no loop's. Others
  /// who were told the same may be quicker; then it's to be asked for again. A mailbox
  /// without a capacity is waited for while it is congested, and has room after `limit` anyway.
  package static func awaitRoom(
    in id: MailboxID, withinMilliseconds limit: UInt64,
    _ completion: @escaping @Sendable (WaitOutcome) -> Void
  ) {
    let asker = current
    let tell: @Sendable (WaitOutcome) -> Void = { outcome in
      guard let asker, !asker.isCurrent else { return completion(outcome) }
      asker.executeSurely { completion(outcome) }
    }
    if BacklogLimit.applies(to: id) {
      return BacklogLimit.wait(for: id, withinMilliseconds: limit) {
        tell(isOpen(id) ? .accepted : .closed)
      }
    }
    guard let mailbox = id.node == 0 ? id : RemoteGateways.mailbox(for: id.node) else {
      return tell(.closed)
    }
    let isSent = withLoop(mailbox.loop) { loop in
      let waiting = WaitingSend(
        nil, to: mailbox, for: id, priority: 0, deadline: loop.tick(after: limit), tell)
      // Comes there behind all that the caller has sent, so that has found room by then.
      loop.executeUnrefused { loop.await(waiting) }
    }
    if !isSent { tell(.closed) }
  }

  /// Any thread: a message for a full mailbox of this process, whose sender was told of room. It
  /// counts as accepted, and gets the next free place. False if the mailbox's loop is ending.
  static func sendPromised(
    _ message: consuming Message, to id: MailboxID, _ priority: UInt8
  ) -> Bool {
    let waiting = WaitingSend(message.take(), to: id, for: id, priority: priority, deadline: .max) {
      _ in
    }
    waiting.isAccepted = true
    let isTaken: Bool? = withExistingLoop(id.loop) { loop in
      if loop.stopRequested.load(ordering: .acquiring) { return false }
      if loop.isCurrent, loop.isRunning {
        loop.await(waiting)
      } else {
        // Also if the loop ends first, which then counts it.
        loop.executeSurely { loop.await(waiting) }
      }
      return true
    }
    return isTaken == true
  }

  private static func withLoop(_ number: Int, _ body: (EventLoop) -> Void) -> Bool {
    withExistingLoop(number, body) != nil
  }

  func await(_ waiting: WaitingSend) {
    if waiting.target.node != 0, PausedMailboxes.keep(waiting) { return }
    guard let state = unsafe findMailbox(waiting.id),
      unsafe !state.pointee.flags.contains(.draining) || waiting.isAccepted
    else {
      if waiting.isAccepted { countDeadLetter(to: waiting.id) }
      return waiting.finish(.closed)
    }
    let slot = waiting.id.slot
    guard unsafe state.pointee.flags.contains(.bounded) && !state.pointee.flags.contains(.draining)
    else {
      return unsafe admit(waiting, slot, state)
    }
    let extras = unsafe extras(slot, state)
    if extras.waitersCount == 0, unsafe takeCredit(slot, state) {
      unsafe admit(waiting, slot, state)
      if waiting.block == nil { unsafe giveBack(slot, state) }
      return
    }
    extras.append(waiting)
    unsafe state.pointee.flags.insert(.awaited)
    unsafe watchWaiters(slot, state, extras)
  }

  /// A message with a credit has come for a mailbox at which senders wait. Its sender may be one of
  /// them: so the first of them gets the credit, and it takes the last place.
  @inline(never)
  func queueBehindWaiters(
    _ block: MessageBlock, _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>
  ) {
    let (target, priority) = unsafe (block.header.pointee.target, block.header.pointee.priority)
    let waiting = WaitingSend(
      block, to: unsafe mailboxID(slot, state), for: target, priority: priority, deadline: .max
    ) { _ in }
    waiting.isAccepted = true
    unsafe extras(slot, state).append(waiting)
    _ = unsafe admitWaiters(slot, state, 1)
  }

  private func takeCredit(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) -> Bool {
    if unsafe hot.pointee.mail.creditCache.take(mailboxID(slot, state)) { return true }
    let gate = unsafe hot.pointee.mail.gates.gate(slot)
    if case .credits = unsafe gate.reserve(generation: state.pointee.generation, wanted: 1) {
      return true
    }
    return false
  }

  private func giveBack(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) {
    unsafe hot.pointee.mail.gates.gate(slot).giveBack(
      generation: state.pointee.generation, credits: 1)
  }

  private func admit(
    _ waiting: WaitingSend, _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>
  ) {
    guard let shared = waiting.block else {
      // It takes no room, so any number of them may be admitted in a row.
      return callEach([waiting]) { $1.finish(.accepted) }
    }
    workCame()
    let block = Self.address(shared, to: waiting.target, waiting.priority)
    unsafe block.header.pointee.arrived = UInt32(truncatingIfNeeded: hot.pointee.tick)
    unsafe enqueue(block, slot, state)
    waiting.finish(.accepted)
  }

  /// Admits waiting senders, oldest first, for this number of credits; returns how many are left.
  func admitWaiters(
    _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>, _ credits: UInt32
  ) -> UInt32 {
    var left = credits
    guard let extras = unsafe hot.pointee.mail.extras[slot] else { return left }
    while left > 0, unsafe !state.pointee.flags.contains(.dead), let next = extras.popFirst() {
      let isWithdrawn: Bool = next.isWithdrawn
      if next.block != nil, !isWithdrawn { left -= 1 }
      // Before its sender is told, who may send again.
      if extras.waitersCount == 0 { unsafe endWaiting(slot, state, extras) }
      if isWithdrawn { next.finish(.timedOut) } else { unsafe admit(next, slot, state) }
    }
    return left
  }

  /// The mailbox takes no more. What it has accepted is handled, or dropped with the rest.
  func refuseWaiters(_ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>) {
    BacklogLimit.endCongestion(of: slot, on: self)
    guard unsafe state.pointee.flags.contains(.awaited),
      let extras = unsafe hot.pointee.mail.extras[slot]
    else { return }
    unsafe endWaiting(slot, state, extras)
    var refused: [WaitingSend] = []
    while let next = extras.popFirst() {
      if next.isAccepted { unsafe admit(next, slot, state) } else { refused.append(next) }
    }
    callEach(refused) { $1.finish(.closed) }
  }

  private func endWaiting(
    _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>, _ extras: MailboxExtras
  ) {
    unsafe state.pointee.flags.remove(.awaited)
    unsafe hot.pointee.mail.waited.remove(slot)
    if let timer = extras.timer.take() { cancelTimer(timer.id) }
  }

  /// Comes back at the first deadline. In a mailbox that is full only this loop makes room. While
  /// others hold credits, which they may give back unused, the loop looks once a tick.
  private func watchWaiters(
    _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>, _ extras: MailboxExtras
  ) {
    let due = extras.nextDeadline
    if due < extras.timer?.due ?? .max {
      if let timer = extras.timer { cancelTimer(timer.id) }
      let timer = startTimer(afterMilliseconds: due - min(due, tick(after: 0))) { [unowned self] in
        extras.timer = nil
        lookAfterWaiters(slot)
      }
      extras.timer = timer.map { ($0, due) }
    }
    let capacity = unsafe Int(hot.pointee.mail.options[state.pointee.options].capacity)
    guard unsafe state.pointee.queue.load < capacity || extras.timer == nil && due != .max else {
      unsafe hot.pointee.mail.waited.remove(slot)
      return
    }
    unsafe hot.pointee.mail.waited.insert(slot)
    guard unsafe !hot.pointee.mail.watchesWaiters else { return }
    unsafe hot.pointee.mail.watchesWaiters = true
    startReservedTimer { [unowned self] in
      unsafe hot.pointee.mail.watchesWaiters = false
      for slot in unsafe hot.pointee.mail.waited { lookAfterWaiters(slot) }
    }
  }

  private func lookAfterWaiters(_ slot: UInt32) {
    let state = unsafe hot.pointee.mail.table.state(slot)
    guard unsafe state.pointee.flags.contains(.awaited),
      let extras = unsafe hot.pointee.mail.extras[slot]
    else { return }
    while extras.waitersCount > 0, unsafe takeCredit(slot, state) {
      if unsafe admitWaiters(slot, state, 1) > 0 { unsafe giveBack(slot, state) }
    }
    let late = extras.removeLate(unsafe hot.pointee.tick)
    if extras.waitersCount == 0 {
      unsafe endWaiting(slot, state, extras)
    } else {
      unsafe watchWaiters(slot, state, extras)
    }
    callEach(late) { $1.finish(.timedOut) }
  }
}

extension MailboxExtras {
  var waitersCount: Int { waiters.count }

  func append(_ waiting: WaitingSend) {
    waiters.append(waiting)
    nextDeadline = min(nextDeadline, waiting.deadline)
  }

  func popFirst() -> WaitingSend? {
    guard !waiters.isEmpty else { return nil }
    let first: WaitingSend? = waiters[waiters.startIndex].take()
    waiters.next()
    waiters.compact(above: 64)
    if waiters.isEmpty { nextDeadline = .max }
    return first
  }

  /// Those whose time is over, oldest first.
  func removeLate(_ tick: UInt64) -> [WaitingSend] {
    guard nextDeadline <= tick else { return [] }
    var late: [WaitingSend] = []
    var kept: [WaitingSend?] = []
    nextDeadline = .max
    for case let waiting? in waiters {
      if waiting.deadline <= tick {
        late.append(waiting)
      } else {
        kept.append(waiting)
        nextDeadline = min(nextDeadline, waiting.deadline)
      }
    }
    waiters = FIFO(kept)
    return late
  }
}
