import AloftAtomics
public import AloftQueue
import Synchronization

/// Admits a message to its mailbox, and chooses its way: directly into a mailbox of the sender's
/// loop, through a send buffer to a sibling, through the shared queue, or to another node.
///
/// Any thread may call the static methods, and none of them blocks. Priority 0 is served first.
@usableFromInline
package struct MessageRouter {
  struct Storage: ~Copyable {
    fileprivate var credits: CreditCache = .init()
  }

  @usableFromInline let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.routerStorage }
    nonmutating _modify { yield &loop.routerStorage }
  }

  @inlinable init(loop: EventLoop) { self.loop = loop }

  /// Uses one of the credits that this loop has cached for a mailbox.
  func takeCachedCredit(_ id: MailboxID) -> Bool { storage.credits.take(id) }

  /// Returns all cached credits, before the loop sleeps.
  @inline(__always)
  func returnCredits() { if storage.credits.listedCount > 0 { storage.credits.giveAllBack() } }

  // MARK: From any thread

  /// Sends a message, and releases it if it isn't accepted.
  @discardableResult @inline(__always)
  package static func send(_ message: consuming Message, to id: MailboxID, priority: UInt8 = 1)
    -> SendResult
  {
    let block: MessageBlock = message.take()
    let result: SendResult = send(block, to: id, priority: priority)
    if result != .accepted { MessageBlock.release(block) }
    return result
  }

  /// Sends a block, and takes over the caller's reference only if it is accepted.
  package static func send(_ block: MessageBlock, to id: MailboxID, priority: UInt8 = 1)
    -> SendResult
  {
    // Both are tail calls, so this function saves no registers.
    guard let loop = unsafe EventLoop.unretainedCurrent,
      unsafe loop._withUnsafeGuaranteedRef({ $0.number }) == id.loop
    else { return sendToOtherLoop(block, to: id, priority: priority) }
    return unsafe loop._withUnsafeGuaranteedRef { $0.router.sendToOwnLoop(block, id, priority) }
  }

  @inline(never)
  private static func sendToOtherLoop(_ block: MessageBlock, to id: MailboxID, priority: UInt8)
    -> SendResult
  {
    let result: SendResult? = unsafe EventLoop.unretainedCurrent?._withUnsafeGuaranteedRef {
      $0.router.sendAway(block, to: id, priority: priority, for: id)
    }
    return id.counting(result ?? sendFromThread(block, to: id, priority: priority, for: id))
  }

  @inline(never)
  private func sendToOwnLoop(_ block: MessageBlock, _ id: MailboxID, _ priority: UInt8)
    -> SendResult
  { id.counting(sendHere(block, to: id, priority: priority, for: id)) }

  /// Sends without counting a rejection. If `id` leads to another node, `target` is the recipient.
  @inline(__always)
  static func trySend(
    _ block: MessageBlock, to id: MailboxID, priority: UInt8, for target: MailboxID? = nil
  ) -> SendResult {
    guard let loop = unsafe EventLoop.unretainedCurrent
    else { return sendFromThread(block, to: id, priority: priority, for: target ?? id) }
    // The compiler won't inline both ways together, so each has a closure of its own.
    if unsafe loop._withUnsafeGuaranteedRef({ $0.number }) != id.loop {
      return unsafe loop._withUnsafeGuaranteedRef {
        $0.router.sendAway(block, to: id, priority: priority, for: target ?? id)
      }
    }
    return unsafe loop._withUnsafeGuaranteedRef {
      $0.router.sendHere(block, to: id, priority: priority, for: target ?? id)
    }
  }

  /// The first attempt of a task, which also respects the `BacklogLimit`. Returns nil if the block
  /// isn't accepted, and otherwise whether the task should yield.
  package static func sendFromTask(_ block: MessageBlock, to id: MailboxID, priority: UInt8)
    -> Bool?
  {
    guard let loop = unsafe LoopTable.owner(loop: id.loop),
      unsafe !loop._withUnsafeGuaranteedRef({ BacklogLimit.isAnyCongested(on: $0) })
    else { return sendFromTaskWithCheck(block, to: id, priority: priority) }
    return unsafe loop._withUnsafeGuaranteedRef {
      $0.router.sendHere(block, to: id, priority: priority, for: id) == .accepted
        ? $0.scheduler.isTimeToYieldAfterSend() : nil
    }
  }

  @inline(never)
  private static func sendFromTaskWithCheck(
    _ block: MessageBlock, to id: MailboxID, priority: UInt8
  )
    -> Bool?
  {
    guard !BacklogLimit.mustWait(toSend: block, to: id),
      trySend(block, to: id, priority: priority) == .accepted
    else { return nil }
    return unsafe EventLoop.unretainedCurrent?._withUnsafeGuaranteedRef {
      $0.scheduler.isTimeToYieldAfterSend()
    } ?? false
  }

  // MARK: To the sender's own loop

  @inline(never)
  fileprivate func sendHere(_ bytes: UnsafeRawBufferPointer, to id: MailboxID, priority: UInt8)
    -> SendResult
  {
    loop.readClockBetweenTurns()
    let result: SendResult = admitHere(id) {
      let block: MessageBlock = unsafe loop.messages.allocate(copying: bytes)
      block.setTarget(id, priority)
      return block
    }
    if result == .full { id.countRefusals() }
    return result
  }

  @inline(__always)
  private func sendHere(
    _ block: MessageBlock, to id: MailboxID, priority: UInt8, for target: MailboxID
  ) -> SendResult {
    guard id.node == 0 else { return RemoteGateways.send(block, to: id, priority: priority) }
    loop.readClockBetweenTurns()
    return admitHere(id) { block.addressed(to: target, priority) }
  }

  /// If a mailbox of this loop accepts a message now, enqueues the one that `makeBlock` returns.
  /// The loop knows its own mailboxes' states, so it uses a gate only for credits.
  @inline(__always)
  private func admitHere(_ id: MailboxID, _ makeBlock: () -> MessageBlock) -> SendResult {
    guard let state = unsafe loop.mailboxes.table.find(id),
      unsafe state.pointee.flags.isDisjoint(with: [.dead, .draining])
    else { return .closed }
    if unsafe state.pointee.flags.contains(.bounded) {
      if unsafe state.pointee.flags.contains(.awaited) { return .full }
      let gates: MailboxGates = loop.mailboxes.gates
      let result: SendResult = storage.credits.reserve(id, at: gates.gate(id.slot))
      if result != .accepted { return result }
    }
    let block: MessageBlock = makeBlock()
    unsafe block.header.pointee.arrived = loop.tickBits
    unsafe loop.delivery.enqueue(block, id.slot, state)
    return .accepted
  }

  // MARK: To another loop

  /// A small message that follows others to a sibling travels in a packet, without a block.
  @inline(__always)
  fileprivate func sendAway(_ bytes: UnsafeRawBufferPointer, to id: MailboxID, priority: UInt8)
    -> SendResult
  {
    guard bytes.count <= MessagePacket.messageBytesMax,
      let buffer = unsafe loop.sendBuffers.find(id.loop), unsafe buffer.pointee.count > 0
    else { return unsafe id.sendInBlock(bytes, priority: priority) }
    let result: SendResult = unsafe admit(id, through: buffer)
    if result == .accepted {
      let entry = MessagePacket.Entry(
        target: id, tag: 0, count: UInt32(truncatingIfNeeded: bytes.count), priority: priority)
      unsafe loop.sendBuffers.pack(bytes, entry, buffer)
    } else if result == .full {
      id.countRefusals()
    }
    return result
  }

  @inline(__always)
  private func sendAway(
    _ block: MessageBlock, to id: MailboxID, priority: UInt8, for target: MailboxID
  ) -> SendResult {
    guard id.node == 0, let buffer = unsafe loop.sendBuffers.find(id.loop)
    else { return Self.sendFromThread(block, to: id, priority: priority, for: target) }
    let result: SendResult = unsafe admit(id, through: buffer)
    guard result == .accepted else { return result }
    // The first message travels alone, because usually no second one follows before the flush.
    if unsafe buffer.pointee.count > 0, block.byteCount <= MessagePacket.messageBytesMax,
      !block.hasAttachment
    {
      let entry = unsafe MessagePacket.Entry(
        target: target, tag: block.header.pointee.tag, count: block.header.pointee.count,
        priority: priority)
      unsafe loop.sendBuffers.pack(block.payload, entry, buffer)
      MessageBlock.release(block)
    } else {
      let item: UInt = block.addressed(to: target, priority).word | ItemTag.message
      unsafe loop.sendBuffers.append(item, buffer)
    }
    return .accepted
  }

  @inline(__always)
  private func admit(_ id: MailboxID, through buffer: SendBuffers.Buffer) -> SendResult {
    unsafe loop.sendBuffers.register(buffer)
    return MailboxAdmission.admit(id) { storage.credits.reserve(id, at: $0) }
  }

  /// Sends from a thread that isn't a sibling of the mailbox's loop.
  private static func sendFromThread(
    _ shared: MessageBlock, to id: MailboxID, priority: UInt8, for target: MailboxID
  ) -> SendResult {
    guard id.node == 0 else { return RemoteGateways.send(shared, to: id, priority: priority) }
    return admitFromThread(id) { loop in
      let block: MessageBlock = shared.unshared()
      block.setTarget(target, priority)
      loop.transport.sendShared(block.word | ItemTag.message)
      if block != shared { MessageBlock.release(shared) }
    }
  }

  /// If the mailbox accepts a message now, calls `push` with its loop.
  @inline(__always)
  fileprivate static func admitFromThread(_ id: MailboxID, _ push: (EventLoop) -> Void)
    -> SendResult
  {
    let result: SendResult = MailboxAdmission.admit(id)
    guard result == .accepted else { return result }
    // A drain waits for this thread only from here on, so the gate is read again. If it has closed,
    // or the loop is gone, the credit is void.
    return ForeignThread.withLoop(id.loop) { loop in
      guard MailboxGates.place(id)?.gate.isStillOpen(generation: id.generation) == true
      else { return SendResult.closed }
      push(loop)
      return SendResult.accepted
    } ?? .closed
  }

  // MARK: From another node

  /// Delivers a copy of a message from another node to a mailbox of this process.
  @inline(__always)
  package func deliver(
    copying bytes: UnsafeRawBufferPointer, tag: UInt64, to id: MailboxID, priority: UInt8
  ) -> SendResult {
    guard id.node == 0, id.loop == loop.number
    else { return unsafe forward(loop.messages.allocate(copying: bytes), tag, id, priority) }
    let result: SendResult = admitHere(id) {
      let block: MessageBlock = unsafe loop.messages.allocate(copying: bytes)
      block.setTarget(id, priority)
      unsafe block.header.pointee.tag = tag
      return block
    }
    if result == .full { id.countRefusals() }
    return result
  }

  /// Delivers a large message, which is part of `holder`, without a copy.
  package func deliver(
    _ bytes: UnsafeRawBufferPointer, of holder: MessageBlock, tag: UInt64, to id: MailboxID,
    priority: UInt8
  ) -> SendResult {
    MessageBlock.retain(holder)
    return unsafe forward(loop.messages.allocate(slice: bytes, of: holder), tag, id, priority)
  }

  /// A message takes only one hop between nodes.
  @inline(never)
  private func forward(_ block: MessageBlock, _ tag: UInt64, _ id: MailboxID, _ priority: UInt8)
    -> SendResult
  {
    unsafe block.header.pointee.tag = tag
    let message = Message(adopting: block)
    return id.node == 0 ? Self.send(message, to: id, priority: priority) : .closed
  }
}

extension MailboxID {
  /// Counts a rejection by a full mailbox of this process, and returns the result.
  @inline(__always)
  fileprivate func counting(_ result: SendResult) -> SendResult {
    if result == .full, node == 0 { countRefusals() }
    return result
  }

  /// Sends a copy of `bytes`. Any thread may call this, and it never blocks.
  @usableFromInline
  package func send(copying bytes: UnsafeRawBufferPointer, priority: UInt8 = 1) -> SendResult {
    guard node == 0 else { return unsafe sendInBlock(bytes, priority: priority) }
    guard let current = unsafe EventLoop.unretainedCurrent
    else { return unsafe sendFromThread(bytes, priority: priority) }
    // Both are tail calls, which leaves the registers to the path of a thread.
    guard unsafe loop == current._withUnsafeGuaranteedRef({ $0.number })
    else { return unsafe sendAway(bytes, priority: priority, from: current) }
    return unsafe current._withUnsafeGuaranteedRef {
      unsafe $0.router.sendHere(bytes, to: self, priority: priority)
    }
  }

  @inline(never)
  private func sendAway(
    _ bytes: UnsafeRawBufferPointer, priority: UInt8, from current: Unmanaged<EventLoop>
  ) -> SendResult {
    unsafe current._withUnsafeGuaranteedRef {
      unsafe $0.router.sendAway(bytes, to: self, priority: priority)
    }
  }

  /// A thread without a loop sends a small message inline, through its lane if it has one.
  @inline(__always)
  private func sendFromThread(_ bytes: UnsafeRawBufferPointer, priority: UInt8) -> SendResult {
    guard bytes.count <= InlineMessage.bytesMax
    else { return unsafe sendInBlock(bytes, priority: priority) }
    guard let seat = ThreadLane.Seat.current(atLoop: loop)
    else { return unsafe sendThroughRing(bytes, priority: priority) }
    let lane: UInt = seat.enter()
    guard lane != 0 else {
      seat.leave()
      return unsafe sendThroughRing(bytes, priority: priority)
    }
    return unsafe ThreadLane(address: lane).send(bytes, to: self, priority: priority, leaving: seat)
  }

  @inline(never)
  private func sendThroughRing(_ bytes: UnsafeRawBufferPointer, priority: UInt8) -> SendResult {
    let result: SendResult = MessageRouter.admitFromThread(self) {
      $0.threadLanes.apply()
      unsafe $0.transport.sendInline(bytes, to: self, priority: priority)
    }
    if result == .full { countRefusals() }
    return result
  }

  /// A message for another node may need no block after all, which `RemoteGateways` decides.
  @inline(never)
  fileprivate func sendInBlock(_ bytes: UnsafeRawBufferPointer, priority: UInt8) -> SendResult {
    if node != 0 { return unsafe RemoteGateways.send(copying: bytes, to: self, priority: priority) }
    let message = Message(adopting: unsafe MessageMemory.newMessage(copying: bytes))
    return MessageRouter.send(message, to: self, priority: priority)
  }
}

extension MessageBlock {
  /// A mailbox links a block through its header, so a block with other references gets an envelope.
  @inline(__always)
  fileprivate func unshared() -> MessageBlock {
    unsafe references.pointee.load(ordering: .acquiring) == 1 ? self : .envelope(of: self)
  }

  @inline(__always)
  fileprivate func setTarget(_ id: MailboxID, _ priority: UInt8) {
    unsafe header.pointee.target = id
    unsafe header.pointee.priority = priority
  }

  /// Takes over the caller's reference, and returns a block that is ready for the mailbox.
  @inline(__always)
  func addressed(to id: MailboxID, _ priority: UInt8) -> MessageBlock {
    let block: MessageBlock = unshared()
    if block != self { MessageBlock.release(self) }
    block.setTarget(id, priority)
    return block
  }
}
