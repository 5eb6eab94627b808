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
    var buffers = SendBufferTable()
    var creditCache = CreditCache()
    /// Made for the first `newMessage`.
    var memory: MessagePool?
  }

  package init(_ loops: [EventLoop]) {
    self.loops = loops
    unsafe desk = .allocate(capacity: 1)
    unsafe desk.initialize(to: Desk())
    for loop in loops { unsafe desk.pointee.buffers.add(loop) }
  }

  deinit {
    flush()
    unsafe desk.pointee.memory?.end()
    unsafe desk.deinitialize(count: 1)
    unsafe desk.deallocate()
  }

  /// As `MessageMemory.newMessage`, in memory of the sender's own.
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
    guard id.node == 0, let box = unsafe desk.pointee.buffers.find(id.loop)
    else { return MessageRouter.send(shared, to: id, priority: priority) }
    let count = unsafe shared.header.pointee.count
    if count <= MessagePacket.messageBytesMax, !shared.hasAttachment {
      let entry = unsafe MessagePacket.Entry(
        target: id, tag: shared.header.pointee.tag, count: count, priority: priority)
      let result = unsafe pack(
        shared.payload, entry, box)
      if result == .accepted { MessageBlock.release(shared) }
      return result
    }
    let result = admit(id)
    guard result == .accepted else { return result }
    let block = shared.addressed(to: id, priority)
    unsafe box.pointee.append(block.word | ItemTag.message)
    unsafe gathered(box)
    return .accepted
  }

  /// The same with a copy of `bytes`.
  package func send(
    copying bytes: UnsafeRawBufferPointer, to id: MailboxID, priority: UInt8 = 1
  ) -> SendResult {
    guard id.node == 0, bytes.count <= MessagePacket.messageBytesMax,
      let box = unsafe desk.pointee.buffers.find(id.loop)
    else {
      let block = unsafe MessageMemory.newMessage(copying: bytes)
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
    _ box: UnsafeMutablePointer<SendBuffer>
  ) -> SendResult {
    let result = admit(entry.target)
    guard result == .accepted else { return result }
    if unsafe !box.pointee.pack(bytes, entry) {
      unsafe box.pointee.beginPacket(bytes, entry, MessageMemory.current)
    }
    unsafe gathered(box)
    return .accepted
  }

  /// Whether the mailbox takes a message now. One that is bounded has then given a credit.
  @inline(__always)
  private func admit(_ id: MailboxID) -> SendResult {
    let result = MailboxAdmission.admit(id) { unsafe desk.pointee.creditCache.reserve(id, at: $0) }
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
        WaitingSenders.awaitCapacity(in: id, withinMilliseconds: UInt64(limit), tell)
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
      loop.transport.overflow.isEmpty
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

  private func gathered(_ box: UnsafeMutablePointer<SendBuffer>) {
    if unsafe box.pointee.gathered >= Self.gatherMax { unsafe push(box) }
  }

  /// Hands over what is gathered, and gives back what it kept of bounded mailboxes' room.
  package func flush() {
    for loop in loops {
      guard let box = unsafe desk.pointee.buffers.find(loop.number) else { continue }
      if unsafe box.pointee.count > 0 { unsafe push(box) }
    }
    if unsafe desk.pointee.creditCache.listedCount > 0 {
      unsafe desk.pointee.creditCache.giveAllBack()
    }
  }

  private func push(_ box: UnsafeMutablePointer<SendBuffer>) {
    let words: UnsafeBufferPointer<UInt> = unsafe box.pointee.seal()
    let target: Unmanaged<EventLoop> = unsafe box.pointee.target
    let lateCount: Int = unsafe target._withUnsafeGuaranteedRef { loop in
      loop.ended.load(ordering: .relaxed) ? unsafe Self.countMessages(words) : 0
    }
    unsafe box.pointee.removeFirst(words.count)
    unsafe box.pointee.gathered = 0
    unsafe target._withUnsafeGuaranteedRef { loop in
      unsafe loop.transport.sendShared(words)
      guard lateCount > 0 else { return }
      loop.uncaught?.report(
        .delivery, of: nil, named: nil, DroppedMessages(count: lateCount, cause: .unflushed))
    }
  }

  @inline(never)
  private static func countMessages(_ words: UnsafeBufferPointer<UInt>) -> Int {
    unsafe words.reduce(0) { count, word in
      let isPacket: Bool = word & ItemTag.mask == ItemTag.packet
      return count + (isPacket ? MessagePacket(word: word).messageCount : 1)
    }
  }
}
