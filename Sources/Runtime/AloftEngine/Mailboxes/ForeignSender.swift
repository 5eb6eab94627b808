import AloftAtomics
package import AloftQueue
import AloftSystem
import Synchronization

/// Sends from one thread that is no loop's, and gathers: up to 256 messages for a loop take one
/// exchange on its inbox instead of one each. Keeps the loops alive.
///
/// One thread at a time. What was accepted is on its way after `flush`, or 256 messages later at
/// the latest; a full mailbox and `deinit` flush.
@safe
package final class ForeignSender {
  /// Messages are handed over when this number is gathered for a loop, at the latest. It is larger
  /// than between loops: waking a sleeping loop costs as much as some fifty messages, and it may
  /// take the core.
  static let gatherMax = 256
  private let loops: [EventLoop]
  /// In memory of its own: an access to a variable of an object is checked for exclusivity.
  private let desk: UnsafeMutablePointer<Desk>

  private struct Desk: ~Copyable {
    /// By the loop's number.
    var outboxes = OutboxTable()
    var creditCache = CreditCache()
    /// Made for the first `newMessage`.
    var memory: MessagePool?
  }

  package init(_ loops: [EventLoop]) {
    self.loops = loops
    unsafe desk = .allocate(capacity: 1)
    unsafe desk.initialize(to: Desk())
    for loop in loops { unsafe desk.pointee.outboxes.add(loop) }
  }

  deinit {
    flush()
    unsafe desk.pointee.memory?.end()
    unsafe desk.deinitialize(count: 1)
    unsafe desk.deallocate()
  }

  /// As `EventLoop.newMessage`, in memory of the sender's own.
  package func newMessage(count: Int) -> MessageBlock {
    guard count <= MessagePool.pooledBytesMax else { return .allocate(count: count) }
    let pool: MessagePool = unsafe desk.pointee.memory ?? MessageMemory.makeSenderPool()
    let block: MessageBlock = pool.allocate(count: count)
    unsafe desk.pointee.memory = MessagePool(address: block.header.pointee.pool)
    return block
  }

  /// A reference that stays the caller's when it isn't accepted.
  package func send(
    _ shared: MessageBlock, to id: MailboxID, priority: UInt8 = 1
  ) -> SendResult {
    guard id.node == 0, let box = unsafe desk.pointee.outboxes.find(id.loop) else {
      return EventLoop.send(shared, to: id, priority: priority)
    }
    let count = unsafe shared.header.pointee.count
    if count <= MessagePacket.messageBytesMax, !shared.hasAttachment {
      let entry = unsafe MessagePacket.Entry(
        target: id, tag: shared.header.pointee.tag, count: count, priority: priority)
      let result = unsafe pack(
        UnsafeRawBufferPointer(start: shared.header.pointee.bytes, count: Int(count)), entry, box)
      if result == .accepted { MessageBlock.release(shared) }
      return result
    }
    let result = admit(id)
    guard result == .accepted else { return result }
    let block = EventLoop.address(shared, to: id, priority)
    unsafe box.pointee.append(block.word | EventLoop.Tag.message)
    unsafe gathered(box)
    return .accepted
  }

  /// The same with a copy of `bytes`.
  package func send(
    copying bytes: UnsafeRawBufferPointer, to id: MailboxID, priority: UInt8 = 1
  ) -> SendResult {
    guard id.node == 0, bytes.count <= MessagePacket.messageBytesMax,
      let box = unsafe desk.pointee.outboxes.find(id.loop)
    else {
      let block = unsafe EventLoop.newMessage(copying: bytes)
      let result = send(block, to: id, priority: priority)
      if result != .accepted { MessageBlock.release(block) }
      return result
    }
    let entry = MessagePacket.Entry(
      target: id, tag: 0, count: UInt32(truncatingIfNeeded: bytes.count), priority: priority)
    return unsafe pack(bytes, entry, box)
  }

  @inline(__always)
  private func pack(
    _ bytes: UnsafeRawBufferPointer, _ entry: MessagePacket.Entry,
    _ box: UnsafeMutablePointer<Outbox>
  ) -> SendResult {
    let result = admit(entry.target)
    guard result == .accepted else { return result }
    if unsafe !box.pointee.pack(bytes, entry) {
      unsafe box.pointee.packAnew(bytes, entry, MessageMemory.current)
    }
    unsafe gathered(box)
    return .accepted
  }

  /// Whether the mailbox takes a message now. One that is bounded has then given a credit.
  @inline(__always)
  private func admit(_ id: MailboxID) -> SendResult {
    guard id.generation & 1 != 0, let place = MailboxGates.place(id) else { return .closed }
    let word = place.gate.load()
    guard word.isOpen(id.generation) else { return .closed }
    guard word.isBounded else { return .accepted }
    let result = unsafe desk.pointee.creditCache.reserve(id, at: place.gate)
    return result == .full ? refuse(id) : result
  }

  /// What is gathered may hold the very room that is missing, and the caller is about to wait.
  @inline(never)
  private func refuse(_ id: MailboxID) -> SendResult {
    flush()
    id.countRefusals()
    return .full
  }

  /// Blocks until the mailbox has accepted the message, whose reference stays the caller's
  /// otherwise. Not for an event loop's thread.
  package func send(
    _ shared: MessageBlock, to id: MailboxID, priority: UInt8, withinMilliseconds limit: UInt32
  ) -> WaitOutcome {
    if BacklogLimit.mustWait(toSend: shared, to: id) {
      flush()
      _ = Self.block(until: Deadline(milliseconds: limit)) { tell in
        BacklogLimit.wait(for: id, withinMilliseconds: UInt64(limit)) { tell(.accepted) }
      }
    }
    var result: SendResult = send(shared, to: id, priority: priority)
    if result == .accepted { return .accepted }
    let deadline = Deadline(milliseconds: limit)
    while result == .full {
      // Room that the sender holds elsewhere may be what the receiver itself waits for.
      flush()
      let outcome: WaitOutcome = Self.block(until: deadline) { tell in
        EventLoop.awaitRoom(in: id, withinMilliseconds: UInt64(limit), tell)
      }
      guard outcome == .accepted else { return outcome }
      result = send(shared, to: id, priority: priority)
    }
    return result == .accepted ? .accepted : .closed
  }

  /// Flushes, and blocks until the loops whose inboxes are full have taken that in. False if they
  /// took too long.
  package func flush(withinMilliseconds limit: UInt32) -> Bool {
    flush()
    let deadline = Deadline(milliseconds: limit)
    return loops.allSatisfy { loop in
      loop.overflow.isEmpty
        || Self.block(until: deadline) { tell in loop.executeSurely { tell(.accepted) } }
          == .accepted
    }
  }

  private static func block(
    until deadline: Deadline, _ begin: (@escaping @Sendable (WaitOutcome) -> Void) -> Void
  ) -> WaitOutcome {
    if deadline.isPast { return .timedOut }
    let answer = Future<WaitOutcome>()
    begin { answer.set($0) }
    return answer.wait(until: deadline) ?? .timedOut
  }

  private func gathered(_ box: UnsafeMutablePointer<Outbox>) {
    if unsafe box.pointee.gathered >= Self.gatherMax { unsafe push(box) }
  }

  /// Hands over what is gathered, and gives back what it kept of bounded mailboxes' room.
  package func flush() {
    for loop in loops {
      guard let box = unsafe desk.pointee.outboxes.find(loop.number) else { continue }
      if unsafe box.pointee.count > 0 { unsafe push(box) }
    }
    if unsafe desk.pointee.creditCache.listedCount > 0 {
      unsafe desk.pointee.creditCache.giveAllBack()
    }
  }

  private func push(_ box: UnsafeMutablePointer<Outbox>) {
    let words: UnsafeBufferPointer<UInt> = unsafe box.pointee.pending
    let target: Unmanaged<EventLoop> = unsafe box.pointee.target
    let lateCount: Int = unsafe target._withUnsafeGuaranteedRef { loop in
      loop.ended.load(ordering: .relaxed) ? unsafe Self.countMessages(words) : 0
    }
    unsafe box.pointee.removeFirst(words.count)
    unsafe box.pointee.gathered = 0
    unsafe target._withUnsafeGuaranteedRef { loop in
      unsafe loop.pushMessages(words)
      guard lateCount > 0 else { return }
      loop.report(
        .delivery, of: nil, named: nil, DroppedMessages(count: lateCount, cause: .unflushed))
    }
  }

  @inline(never)
  private static func countMessages(_ words: UnsafeBufferPointer<UInt>) -> Int {
    unsafe words.reduce(0) { count, word in
      let isPacket: Bool = word & EventLoop.Tag.mask == EventLoop.Tag.packet
      return count + (isPacket ? MessagePacket(word: word).messageCount : 1)
    }
  }
}

/// Single messages and jobs of threads that are no loop's.
extension EventLoop {
  /// From a thread that is none of the target's siblings.
  static func sendForeign(
    _ shared: MessageBlock, to id: MailboxID, priority: UInt8, for target: MailboxID
  ) -> SendResult {
    guard id.node == 0 else { return RemoteGateways.send(shared, to: id, priority: priority) }
    return admitForeign(to: id) { loop in
      let block = own(shared)
      unsafe block.header.pointee.target = target
      unsafe block.header.pointee.priority = priority
      loop.pushMessage(block)
      if block != shared { MessageBlock.release(shared) }
    }
  }

  /// If a mailbox of this node takes a message now, calls `push` with its loop.
  @inline(__always)
  static func admitForeign(to id: MailboxID, _ push: (EventLoop) -> Void) -> SendResult {
    guard id.generation & 1 != 0, let place = MailboxGates.place(id) else { return .closed }
    let word = place.gate.load()
    guard word.isOpen(id.generation) else { return .closed }
    if word.isBounded {
      switch place.gate.reserve(generation: id.generation, wanted: 1) {
      case .closed: return .closed
      case .full: return .full
      case .credits: break
      }
    }
    let result = ForeignThread.withLoop(id.loop) { loop in
      // Once more, now that a loop which drains the mailbox waits for this thread.
      guard place.gate.isStillOpen(generation: id.generation) else { return SendResult.closed }
      push(loop)
      return SendResult.accepted
    }
    if result != .accepted, word.isBounded {
      place.gate.giveBack(generation: id.generation, credits: 1)
    }
    return result ?? .closed
  }

  /// A mailbox's only limit is its capacity, so a message waits behind an inbox that is full.
  @inline(__always)
  func pushMessage(_ block: MessageBlock) {
    let word: UInt = block.word | Tag.message
    if !pushForeign(word) { spill(word) }
  }

  /// The same for the words that a sender has gathered.
  fileprivate func pushMessages(_ words: UnsafeBufferPointer<UInt>) {
    var (taken, mustWake): (Int, Bool) = (0, false)
    if overflow.isEmpty {
      let result: BulkPushResult = unsafe inbox.pushForeign(contentsOf: words)
      (taken, mustWake) = (result.accepted, result.mustWake)
    }
    for index in taken..<words.count { overflow.push(unsafe words[index]) }
    if mustWake || taken < words.count { driver.wake() }
    if ended.load(ordering: .sequentiallyConsistent) { serveLateWords() }
  }

  /// False when there is no room. Not past a word of the same thread that found the inbox full and
  /// could not be refused.
  func pushForeign(_ word: UInt) -> Bool {
    finishPush(pushShared(word))
  }

  /// Has the loop see a word that a thread has pushed. False when there was no room for it.
  @inline(__always)
  func finishPush(_ result: PushResult) -> Bool {
    if result == .acceptedMustWake { driver.wake() }
    if ended.load(ordering: .sequentiallyConsistent) { serveLateWords() }
    return result != .full
  }
}
