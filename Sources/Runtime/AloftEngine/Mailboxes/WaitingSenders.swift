import AloftAtomics
package import AloftQueue
import Synchronization

/// The sends that wait for capacity in one loop's mailboxes. They are admitted in order, each has a
/// deadline, and none blocks a thread. Any thread may call the static methods.
package struct WaitingSenders {
  struct Storage {
    fileprivate var queues: [UInt32: WaitingSendQueue] = [:]
    /// The slots of the mailboxes whose senders wait while other threads hold credits.
    fileprivate var polled: Set<UInt32> = []
    fileprivate var hasPollTimer: Bool = false
  }

  let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.waiterStorage }
    nonmutating _modify { yield &loop.waiterStorage }
  }

  // MARK: From any thread

  /// Sends a message when the mailbox has capacity. The same sender's later messages are rejected
  /// meanwhile, or arrive later. `completion` is called once, either at once or on the mailbox's
  /// loop, and must not block.
  package static func send(
    _ message: consuming Message, to id: MailboxID, priority: UInt8 = 1,
    withinMilliseconds limit: UInt64, _ completion: @escaping @Sendable (WaitOutcome) -> Void
  ) {
    let block: MessageBlock = message.take()
    let result: SendResult = MessageRouter.trySend(block, to: id, priority: priority)
    if result == .accepted { return completion(.accepted) }
    let hop: MailboxID = id.firstHop
    if result != .closed, hop.node == 0 {
      let posted: Void? = EventLoop.withExistingLoop(hop.loop) { loop in
        let deadline: UInt64 = loop.timers.tick(after: limit)
        let send = WaitingSend(
          block, to: hop, for: id, priority: priority, deadline: deadline, completion)
        // On the mailbox's own loop, the sender's next message wouldn't pass the job queue either.
        if loop.isCurrent, loop.isRunning { return loop.waitingSenders.add(send) }
        loop.executeUnrefused { loop.waitingSenders.add(send) }
      }
      if posted != nil { return }
    }
    let isTooLarge: Bool = RemoteGateways.limit(below: block.byteCount, for: id) != nil
    MessageBlock.release(block)
    completion(isTooLarge ? .tooLarge : .closed)
  }

  /// Calls `completion` once, when a send that returned `full` is worth another attempt. That is on
  /// the caller's loop, or on the mailbox's if the caller has none. Other senders may be quicker.
  /// A mailbox without a capacity is awaited while it is congested, and accepts after `limit`.
  package static func awaitCapacity(
    in id: MailboxID, withinMilliseconds limit: UInt64,
    _ completion: @escaping @Sendable (WaitOutcome) -> Void
  ) {
    let caller: EventLoop? = .current
    let notify: @Sendable (WaitOutcome) -> Void = { outcome in
      guard let caller, !caller.isCurrent else { return completion(outcome) }
      caller.executeSurely { completion(outcome) }
    }
    if BacklogLimit.applies(to: id) {
      return BacklogLimit.wait(for: id, withinMilliseconds: limit) {
        notify(MailboxAdmission.isOpen(id) ? .accepted : .closed)
      }
    }
    let hop: MailboxID = id.firstHop
    guard hop.node == 0 else { return notify(.closed) }
    EventLoop.withExistingLoop(hop.loop) { loop in
      let deadline: UInt64 = loop.timers.tick(after: limit)
      let send = WaitingSend(nil, to: hop, for: id, priority: 0, deadline: deadline, notify)
      // The job arrives behind the caller's messages, so those have their places by then.
      loop.executeUnrefused { loop.waitingSenders.add(send) }
    } ?? notify(.closed)
  }

  /// Sends to a full mailbox of this process, for a sender that was promised capacity. The message
  /// counts as accepted, and gets the next free place. Returns false if the loop is stopping.
  static func sendPromised(_ message: consuming Message, to id: MailboxID, _ priority: UInt8)
    -> Bool
  {
    let send = WaitingSend(accepted: message.take(), to: id, for: id, priority)
    return EventLoop.withExistingLoop(id.loop) { loop in
      if loop.stopRequested.load(ordering: .acquiring) { return false }
      if loop.isCurrent, loop.isRunning {
        loop.waitingSenders.add(send)
      } else {
        // If the loop ends first, this job counts the dead letter.
        loop.executeSurely { loop.waitingSenders.add(send) }
      }
      return true
    } ?? false
  }

  // MARK: On the mailbox's loop

  func add(_ send: WaitingSend) {
    if send.target.node != 0, PausedMailboxes.keep(send) { return }
    guard let state = unsafe loop.mailboxes.find(send.id),
      unsafe !state.pointee.flags.contains(.draining) || send.isAccepted
    else {
      if send.isAccepted { loop.deadLetters.count(to: send.id) }
      return send.finish(.closed)
    }
    let slot: UInt32 = send.id.slot
    guard unsafe state.pointee.flags.intersection([.bounded, .draining]) == .bounded
    else { return unsafe admit(send, slot, state) }
    if unsafe !state.pointee.flags.contains(.awaited) && takeCredit(slot, state) {
      unsafe admit(send, slot, state)
      if send.block == nil { unsafe returnToGate(1, slot, state) }
      return
    }
    let queue: WaitingSendQueue = storage.queues[slot] ?? WaitingSendQueue()
    storage.queues[slot] = queue
    queue.append(send)
    unsafe state.pointee.flags.insert(.awaited)
    unsafe scheduleCheck(slot, state, queue)
  }

  /// A message with a credit has arrived while senders wait. Its sender may be one of them, so the
  /// first of them gets the credit, and the message takes the last place.
  @inline(never)
  func append(admitted block: MessageBlock, _ slot: UInt32, _ state: MailboxState.Pointer) {
    let (target, priority) = unsafe (block.header.pointee.target, block.header.pointee.priority)
    let id: MailboxID = unsafe loop.mailboxes.id(slot, state)
    storage.queues[slot]!.append(WaitingSend(accepted: block, to: id, for: target, priority))
    _ = unsafe admitWaiting(1, slot, state)
  }

  /// Gives the credits of handled messages to waiting senders, and the rest to the gate.
  @inline(__always)
  func release(credits: UInt32, _ slot: UInt32, _ state: MailboxState.Pointer) {
    let isAwaited: Bool = unsafe state.pointee.flags.contains(.awaited)
    unsafe returnToGate(isAwaited ? admitWaiting(credits, slot, state) : credits, slot, state)
  }

  /// The mailbox accepts no more messages. Those that it has accepted still enter its queue.
  func rejectAll(_ slot: UInt32, _ state: MailboxState.Pointer) {
    BacklogLimit.endCongestion(of: slot, on: loop)
    guard unsafe state.pointee.flags.contains(.awaited), let queue = storage.queues[slot]
    else { return }
    unsafe endWaiting(slot, state, queue)
    var rejected: [WaitingSend] = []
    while let send: WaitingSend = queue.popFirst() {
      if send.isAccepted { unsafe admit(send, slot, state) } else { rejected.append(send) }
    }
    loop.workList.callEach(rejected) { $1.finish(.closed) }
  }

  func removeQueue(of slot: UInt32) { if !storage.queues.isEmpty { storage.queues[slot] = nil } }

  private func takeCredit(_ slot: UInt32, _ state: MailboxState.Pointer) -> Bool {
    let id: MailboxID = unsafe loop.mailboxes.id(slot, state)
    return loop.router.takeCachedCredit(id) || MailboxAdmission.admit(id) == .accepted
  }

  @inline(__always)
  private func returnToGate(_ credits: UInt32, _ slot: UInt32, _ state: MailboxState.Pointer) {
    guard credits > 0 else { return }
    let gate: MailboxGate = loop.mailboxes.gates.gate(slot)
    unsafe gate.giveBack(generation: state.pointee.generation, credits: credits)
  }

  private func admit(_ send: WaitingSend, _ slot: UInt32, _ state: MailboxState.Pointer) {
    // A caller without a message takes no place, so any number of them may be admitted in a row.
    guard let shared: MessageBlock = send.block
    else { return loop.workList.callEach([send]) { $1.finish(.accepted) } }
    loop.noteWork()
    let block: MessageBlock = shared.addressed(to: send.target, send.priority)
    unsafe block.header.pointee.arrived = loop.tickBits
    unsafe loop.delivery.enqueue(block, slot, state)
    send.finish(.accepted)
  }

  /// Admits waiting senders for this many credits, and returns how many credits are left.
  private func admitWaiting(_ credits: UInt32, _ slot: UInt32, _ state: MailboxState.Pointer)
    -> UInt32
  {
    var left: UInt32 = credits
    guard let queue: WaitingSendQueue = loop.waiterStorage.queues[slot] else { return left }
    while left > 0, unsafe !state.pointee.flags.contains(.dead), let send = queue.popFirst() {
      let isWithdrawn: Bool = send.isWithdrawn
      if send.block != nil, !isWithdrawn { left -= 1 }
      // This precedes the completion, which may send again.
      if queue.isEmpty { unsafe endWaiting(slot, state, queue) }
      if isWithdrawn { send.finish(.timedOut) } else { unsafe admit(send, slot, state) }
    }
    return left
  }

  private func endWaiting(_ slot: UInt32, _ state: MailboxState.Pointer, _ queue: WaitingSendQueue)
  {
    unsafe state.pointee.flags.remove(.awaited)
    storage.polled.remove(slot)
    if let timer = queue.timer.take() { loop.timers.cancel(timer.id) }
  }

  /// Schedules a check for the first deadline. Only this loop frees places in a full mailbox. But
  /// other threads may return unused credits, so the loop polls each tick while they hold some.
  private func scheduleCheck(
    _ slot: UInt32, _ state: MailboxState.Pointer, _ queue: WaitingSendQueue
  ) {
    let due: UInt64 = queue.nextDeadline
    if due < queue.timer?.due ?? .max {
      if let timer = queue.timer { loop.timers.cancel(timer.id) }
      let delay: UInt64 = due.saturatingMinus(loop.timers.tick(after: 0))
      let timer: TimerID? = loop.timers.start(afterMilliseconds: delay) { [unowned loop] in
        queue.timer = nil
        loop.waitingSenders.check(slot)
      }
      queue.timer = timer.map { ($0, due) }
    }
    let capacity = unsafe Int(loop.mailboxes.options(of: state).capacity)
    guard unsafe state.pointee.queue.load < capacity || queue.timer == nil && due != .max else {
      storage.polled.remove(slot)
      return
    }
    storage.polled.insert(slot)
    guard !exchange(&storage.hasPollTimer, with: true) else { return }
    loop.timers.startReserved { loop in
      loop.waitingSenders.storage.hasPollTimer = false
      for slot in loop.waitingSenders.storage.polled { loop.waitingSenders.check(slot) }
    }
  }

  private func check(_ slot: UInt32) {
    let state: MailboxState.Pointer = unsafe loop.mailboxes.table.state(slot)
    guard unsafe state.pointee.flags.contains(.awaited), let queue = storage.queues[slot]
    else { return }
    while !queue.isEmpty, unsafe takeCredit(slot, state) {
      unsafe returnToGate(admitWaiting(1, slot, state), slot, state)
    }
    let expired: [WaitingSend] = queue.removeExpired(at: loop.tick)
    if queue.isEmpty {
      unsafe endWaiting(slot, state, queue)
    } else {
      unsafe scheduleCheck(slot, state, queue)
    }
    loop.workList.callEach(expired) { $1.finish(.timedOut) }
  }
}
