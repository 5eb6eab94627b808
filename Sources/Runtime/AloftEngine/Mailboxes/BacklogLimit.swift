import AloftAtomics
package import AloftQueue

/// Back-pressure for mailboxes without a capacity. Such a mailbox takes every message. While its
/// messages take more than `bytesMax` it is *congested*: that is reported, and senders that are
/// willing to wait do so before they send.
///
/// The mailbox's loop counts memory only while the queue is heavy, so a short queue costs nothing.
/// Other threads read an estimate in the gate's credits, which such a mailbox has no other use for.
/// The loop sets the estimate to the backlog, and each waiting sender adds its own message. So
/// senders are also slowed while the loop is blocked, and their messages wait in its inbox.
package enum BacklogLimit {
  struct Storage {
    /// A loop's congested mailboxes, by slot.
    fileprivate var congested: [UInt32: Congestion] = [:]
  }

  /// Far above a healthy backlog, and far below the memory of a small server.
  package static let bytesMax: Int = 64 << 20

  /// The gate's estimate counts in units of this size, so that 32 bits hold any message.
  private static var unitBytes: Int { 64 }
  private static var unitsMax: UInt32 { UInt32(bytesMax / unitBytes) }
  /// Senders have the loop correct the estimate each time that they have added so many units, so
  /// that they never wait for a mailbox that keeps up.
  private static var correctionUnits: UInt32 { unitsMax / 8 }

  // MARK: Senders, on any thread

  /// Whether a sender that is willing to wait should call `wait` before it sends `block`. After
  /// false the caller must send the block, which now counts as part of the backlog.
  @inline(__always)
  package static func mustWait(toSend block: MessageBlock, to id: MailboxID) -> Bool {
    guard let loop = unsafe EventLoop.unretainedOwner(of: id) else { return !charge(block, to: id) }
    return unsafe loop._withUnsafeGuaranteedRef { isAnyCongested(on: $0) } && isExceeded(at: id)
  }

  @inline(__always)
  static func isAnyCongested(on loop: EventLoop) -> Bool {
    !loop.backlogLimitStorage.congested.isEmpty
  }

  /// Whether the mailbox has no capacity, and its estimated backlog is above the limit.
  @inline(never)
  static func isExceeded(at id: MailboxID) -> Bool {
    openGate(of: id).map { $0.word.credits > unitsMax } ?? false
  }

  /// Whether the mailbox is an open one of this process that refuses no message.
  static func applies(to id: MailboxID) -> Bool { openGate(of: id) != nil }

  /// Calls `completion` once, in a later job of the mailbox's loop: when the mailbox isn't
  /// congested, when it has closed, or after `limit`. If the loop has ended, any thread calls it.
  /// The mailbox's own handler or task doesn't wait for the congestion, which only it can end.
  package static func wait(
    for id: MailboxID, withinMilliseconds limit: UInt64,
    _ completion: @escaping @Sendable () -> Void
  ) {
    let promise: Promise<Void> = Promise(ended: ()) { _ in completion() }
    let isHandler: Bool = EventLoop.current?.activity.call == LoopCall(.message, id.rawValue)
    let task: UInt = CurrentTask.address
    _ = EventLoop.withExistingLoop(id.loop) { loop in
      let deadline: UInt64 = loop.timers.tick(after: limit)
      // The job arrives behind all that the caller has sent.
      loop.executeUnrefused { [unowned loop] in
        guard let congestion: Congestion = review(id, on: loop), !isHandler,
          !isReceiver(task, of: id, on: loop)
        else { return promise.complete(()) }
        congestion.add(promise, until: deadline, on: loop)
      }
    }
  }

  /// Adds a message to the gate's estimate. Returns false instead if that is above the limit.
  @inline(never)
  private static func charge(_ block: MessageBlock, to id: MailboxID) -> Bool {
    guard let (gate, word) = openGate(of: id) else { return true }
    guard word.credits <= unitsMax else { return false }
    let units: UInt32 = UInt32(block.memoryBytes / unitBytes)
    gate.giveBack(generation: id.generation, credits: units)
    if word.credits / correctionUnits != (word.credits + units) / correctionUnits {
      EventLoop.withMailboxLoop(id) { review(id, on: $0) }
    }
    return true
  }

  /// The gate of a mailbox to which the limit applies, with its present word.
  private static func openGate(of id: MailboxID) -> (gate: MailboxGate, word: MailboxGateWord)? {
    guard id.node == 0, let found = MailboxAdmission.openGate(id) else { return nil }
    return found.word.isBounded ? nil : found
  }

  private static func isReceiver(_ task: UInt, of id: MailboxID, on loop: EventLoop) -> Bool {
    task != 0 && loop.mailboxes.handler(of: id)?.isServed(byTask: task) == true
  }

  // MARK: The mailbox's loop

  /// Counts a message that was pushed behind `previous` in a heavy queue without a capacity.
  @inline(never)
  static func count(
    _ block: MessageBlock, behind previous: MessageBlock, _ slot: UInt32,
    _ state: UnsafeMutablePointer<MailboxState>, on loop: EventLoop
  ) {
    if unsafe state.pointee.flags.contains(.countsMemory) {
      guard unsafe state.pointee.queue.countMemory(of: block, behind: previous) else { return }
    } else {
      // A mailbox that leads to another node needs the targets, which the counting overwrites.
      guard unsafe block.header.pointee.target.node == 0,
        unsafe !state.pointee.flags.contains(.draining)
      else { return }
      unsafe state.pointee.flags.insert(.countsMemory)
      unsafe state.pointee.queue.beginCountingMemory()
    }
    let bytes: Int = unsafe state.pointee.queue.memoryBytes
    guard bytes > bytesMax else { return }
    let id: MailboxID = unsafe loop.mailboxes.id(slot, state)
    if loop.backlogLimitStorage.congested[slot] == nil { review(id, on: loop) }
    loop.limits.report("mailbox backlog", unsafe describe(id, state, bytes: bytes))
  }

  /// Called when messages have left a mailbox whose memory is counted.
  static func madeRoom(
    _ slot: UInt32, _ state: UnsafeMutablePointer<MailboxState>, on loop: EventLoop
  ) {
    if unsafe state.pointee.queue.isEmpty {
      unsafe state.pointee.flags.remove(.countsMemory)
    } else {
      guard loop.backlogLimitStorage.congested[slot] != nil,
        unsafe state.pointee.queue.memoryBytes <= bytesMax
      else { return }
    }
    unsafe review(loop.mailboxes.id(slot, state), on: loop)
  }

  /// Ends the congestion of a mailbox, if it has one, and lets its waiting senders go on.
  static func endCongestion(of slot: UInt32, on loop: EventLoop) {
    guard isAnyCongested(on: loop) else { return }
    loop.backlogLimitStorage.congested.removeValue(forKey: slot)?.end(on: loop)
  }

  /// Corrects the gate's estimate, and begins or ends the congestion, which it returns.
  @discardableResult
  private static func review(_ id: MailboxID, on loop: EventLoop) -> Congestion? {
    guard let (gate, word) = openGate(of: id), let state = unsafe loop.mailboxes.find(id)
    else { return nil }
    let isCounted: Bool = unsafe state.pointee.flags.contains(.countsMemory)
    let bytes: Int = unsafe isCounted ? state.pointee.queue.memoryBytes : 0
    // The bound leaves room for what senders add at the same time.
    let units: UInt32 = UInt32((min(bytes, 2 * bytesMax) + unitBytes - 1) / unitBytes)
    if units > word.credits {
      gate.giveBack(generation: id.generation, credits: units - word.credits)
    } else if units < word.credits {
      _ = gate.reserve(generation: id.generation, wanted: word.credits - units)
    }
    guard bytes > bytesMax else {
      endCongestion(of: id.slot, on: loop)
      return nil
    }
    let congestion: Congestion = loop.backlogLimitStorage.congested[id.slot] ?? Congestion()
    loop.backlogLimitStorage.congested[id.slot] = congestion
    return congestion
  }

  private static func describe(
    _ id: MailboxID, _ state: UnsafeMutablePointer<MailboxState>, bytes: Int
  ) -> String {
    let handler: MailboxHandler? = unsafe state.pointee.handler?.takeUnretainedValue()
    let name: String? = (handler as? any SupervisedChild)?.name
    let subject: String =
      name.map { "the mailbox of worker \"\($0)\"" }
      ?? "mailbox 0x\(String(id.rawValue, radix: 16))"
    let depth: Int = unsafe state.pointee.queue.depth
    return """
      \(subject) has no capacity, and its \(depth) waiting messages take \(bytes >> 20) MiB. \
      Above \(bytesMax >> 20) MiB only sends with a timeout wait; set a capacity to bound it
      """
  }
}

/// The senders that wait for a congested mailbox. Used on the mailbox's loop.
final class Congestion {
  /// The waiters by their numbers of arrival.
  private var waiters: [UInt64: (promise: Promise<Void>, timer: TimerID)] = [:]
  private var arrivals: UInt64 = 0

  /// Completes `promise` at the tick `deadline`, or at the end of the congestion.
  fileprivate func add(_ promise: Promise<Void>, until deadline: UInt64, on loop: EventLoop) {
    arrivals += 1
    let delay: UInt64 = deadline.saturatingMinus(loop.timers.tick(after: 0))
    let timer: TimerID? = loop.timers.start(afterMilliseconds: delay) { [self, number = arrivals] in
      waiters.removeValue(forKey: number)?.promise.complete(())
    }
    guard let timer else { return promise.complete(()) }
    waiters[arrivals] = (promise, timer)
  }

  /// Lets all waiters go on, in the order of their arrival.
  fileprivate func end(on loop: EventLoop) {
    let promises: [Promise<Void>] = waiters.sorted { $0.key < $1.key }.map(\.value.promise)
    for waiter in waiters.values { loop.timers.cancel(waiter.timer) }
    waiters = [:]
    loop.workList.callEach(promises) { $1.complete(()) }
  }
}
