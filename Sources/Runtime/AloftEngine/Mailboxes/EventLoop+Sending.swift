import AloftAtomics
public import AloftQueue
import Synchronization

extension MailboxID {
  /// Any thread, never blocks: sends a copy of `bytes`. One for another node needs no block of its
  /// own, nor does a small one that follows others to a sibling.
  @usableFromInline
  package func send(copying bytes: UnsafeRawBufferPointer, priority: UInt8 = 1) -> SendResult {
    guard node == 0 else { return unsafe sendElsewhere(bytes, priority: priority) }
    guard let current = unsafe EventLoop.unretainedCurrent else {
      return unsafe sendFromThread(bytes, priority: priority)
    }
    // Both are tail calls, which leave the registers to a thread's way.
    return unsafe loop == current._withUnsafeGuaranteedRef { $0.number }
      ? current._withUnsafeGuaranteedRef { unsafe $0.sendHere(bytes, to: self, priority: priority) }
      : sendAway(bytes, priority: priority, from: current)
  }

  /// `EventLoop.send` for other modules, whose calls of that would look up the class's metadata.
  package func send(adopting block: MessageBlock, priority: UInt8) -> SendResult {
    EventLoop.send(Message(adopting: block), to: self, priority: priority)
  }

  @inline(never)
  private func sendAway(
    _ bytes: UnsafeRawBufferPointer, priority: UInt8, from current: Unmanaged<EventLoop>
  ) -> SendResult {
    unsafe current._withUnsafeGuaranteedRef {
      unsafe $0.sendAway(bytes, to: self, priority: priority)
    }
  }

  /// From a thread that is no loop's: inline, if the bytes are few.
  @inline(__always)
  private func sendFromThread(_ bytes: UnsafeRawBufferPointer, priority: UInt8) -> SendResult {
    guard bytes.count <= InlineMessage.bytesMax else {
      return unsafe sendElsewhere(bytes, priority: priority)
    }
    guard let seat = ThreadLane.Seat.current(atLoop: loop) else {
      return unsafe sendThroughRing(bytes, priority: priority)
    }
    let lane: UInt = seat.enter()
    guard lane != 0 else {
      seat.leave()
      return unsafe sendThroughRing(bytes, priority: priority)
    }
    return unsafe ThreadLane(address: lane).send(bytes, to: self, priority: priority, leaving: seat)
  }

  /// From a thread that has no lane to the mailbox's loop.
  @inline(never)
  private func sendThroughRing(_ bytes: UnsafeRawBufferPointer, priority: UInt8) -> SendResult {
    let result: SendResult = EventLoop.admitForeign(to: self) {
      $0.applyForThreadLane()
      unsafe $0.pushInline(bytes, to: self, priority: priority)
    }
    if result == .full { countRefusals() }
    return result
  }

  /// To another node, or in a block of its own.
  @inline(never)
  fileprivate func sendElsewhere(_ bytes: UnsafeRawBufferPointer, priority: UInt8) -> SendResult {
    if node != 0 { return unsafe RemoteGateways.send(copying: bytes, to: self, priority: priority) }
    let message = Message(adopting: unsafe EventLoop.newMessage(copying: bytes))
    return EventLoop.send(message, to: self, priority: priority)
  }
}

/// Messages out: to mailboxes of this loop, of its siblings, and from foreign threads.
extension EventLoop {
  /// Any thread, never blocks: sends a message, which is released when it isn't accepted. Messages
  /// of one sender and priority arrive in the order in which they were sent.
  /// - Parameter priority: 0, served first, to 3.
  @discardableResult
  @inline(__always)
  package static func send(
    _ message: consuming Message, to id: MailboxID, priority: UInt8 = 1
  ) -> SendResult {
    let block = message.take()
    let result = send(block, to: id, priority: priority)
    if result != .accepted { MessageBlock.release(block) }
    return result
  }

  /// The same with a reference that stays the caller's when it isn't accepted.
  package static func send(
    _ block: MessageBlock, to id: MailboxID, priority: UInt8 = 1
  ) -> SendResult {
    let result = trySend(block, to: id, priority: priority)
    if result == .full, id.node == 0 { id.countRefusals() }
    return result
  }

  /// To a mailbox of this loop.
  @inline(never)
  fileprivate func sendHere(
    _ bytes: UnsafeRawBufferPointer, to id: MailboxID, priority: UInt8
  ) -> SendResult {
    let result = admitHere(id) {
      let block = unsafe messages.allocate(copying: bytes)
      unsafe block.header.pointee.target = id
      unsafe block.header.pointee.priority = priority
      return block
    }
    if result == .full { id.countRefusals() }
    return result
  }

  /// To a mailbox of another loop: by value, unless the bytes are many, or the first for a sibling,
  /// or the loop is none.
  @inline(__always)
  fileprivate func sendAway(
    _ bytes: UnsafeRawBufferPointer, to id: MailboxID, priority: UInt8
  ) -> SendResult {
    guard bytes.count <= MessagePacket.messageBytesMax,
      let box = unsafe hot.pointee.mail.outboxes.find(id.loop), unsafe box.pointee.count > 0
    else { return unsafe id.sendElsewhere(bytes, priority: priority) }
    let result = admit(id)
    if result == .accepted {
      let entry = MessagePacket.Entry(
        target: id, tag: 0, count: UInt32(truncatingIfNeeded: bytes.count), priority: priority)
      unsafe pack(bytes, entry, box)
    } else if result == .full {
      id.countRefusals()
    }
    return result
  }

  /// The same without counting a refusal.
  /// - Parameter target: what the block is to name, if that is not where it goes: a mailbox of
  ///   another node, by way of one of this.
  @inline(__always)
  static func trySend(
    _ block: MessageBlock, to id: MailboxID, priority: UInt8, for target: MailboxID? = nil
  ) -> SendResult {
    guard let loop = unsafe unretainedCurrent else {
      return sendForeign(block, to: id, priority: priority, for: target ?? id)
    }
    // The two ways together are more than the compiler inlines, so each has a closure of its own.
    if unsafe loop._withUnsafeGuaranteedRef({ $0.number }) != id.loop {
      return unsafe loop._withUnsafeGuaranteedRef {
        $0.sendAway(block, to: id, priority: priority, for: target ?? id)
      }
    }
    return unsafe loop._withUnsafeGuaranteedRef {
      $0.sendHere(block, to: id, priority: priority, for: target ?? id)
    }
  }

  /// `LoopTable.sendFromTask` to a mailbox with this loop's number, none of which is congested.
  @inline(__always)
  fileprivate func sendHereFromTask(
    _ block: MessageBlock, to id: MailboxID, priority: UInt8
  ) -> Bool? {
    sendHere(block, to: id, priority: priority, for: id) == .accepted
      ? isTimeToPassAfterSend() : nil
  }

  /// To a mailbox with this loop's number, on its own thread.
  @inline(__always)
  private func sendHere(
    _ shared: MessageBlock, to id: MailboxID, priority: UInt8, for target: MailboxID
  ) -> SendResult {
    guard id.node == 0 else { return RemoteGateways.send(shared, to: id, priority: priority) }
    return admitHere(id) { Self.address(shared, to: target, priority) }
  }

  /// If a mailbox of this loop takes a message now, puts in the one that `addressed` returns.
  @inline(__always)
  private func admitHere(_ id: MailboxID, _ addressed: () -> MessageBlock) -> SendResult {
    let hot = unsafe hot
    readClockBetweenTurns()
    guard let state = unsafe hot.pointee.mail.table.find(id),
      unsafe state.pointee.flags.isDisjoint(with: [.dead, .draining])
    else { return .closed }
    if unsafe state.pointee.flags.contains(.bounded) {
      if unsafe state.pointee.flags.contains(.awaited) { return .full }
      let gates = unsafe hot.pointee.mail.gates
      let result = unsafe hot.pointee.mail.creditCache.reserve(id, at: gates.gate(id.slot))
      if result != .accepted { return result }
    }
    let block = addressed()
    unsafe block.header.pointee.arrived = UInt32(truncatingIfNeeded: hot.pointee.tick)
    unsafe enqueue(block, id.slot, state)
    return .accepted
  }

  /// Takes over the reference and writes the address. A block is linked through its own header, so
  /// one that others refer to as well goes in an envelope.
  @inline(__always)
  static func address(
    _ shared: MessageBlock, to id: MailboxID, _ priority: UInt8
  ) -> MessageBlock {
    let block = own(shared)
    if block != shared { MessageBlock.release(shared) }
    unsafe block.header.pointee.target = id
    unsafe block.header.pointee.priority = priority
    return block
  }

  /// The block itself if nobody else refers to it, else an envelope beside it.
  @inline(__always)
  static func own(_ block: MessageBlock) -> MessageBlock {
    if unsafe block.references.pointee.load(ordering: .acquiring) == 1 { return block }
    return MessageBlock.envelope(of: block)
  }

  @inline(__always)
  private func sendAway(
    _ shared: MessageBlock, to id: MailboxID, priority: UInt8, for target: MailboxID
  ) -> SendResult {
    guard let box = unsafe hot.pointee.mail.outboxes.find(id.loop) else {
      return Self.sendForeign(shared, to: id, priority: priority, for: target)
    }
    guard id.node == 0 else { return RemoteGateways.send(shared, to: id, priority: priority) }
    let result = admit(id)
    guard result == .accepted else { return result }
    // The first goes alone: most often there is no second before the turn ends.
    if unsafe box.pointee.count > 0 && shared.header.pointee.count <= MessagePacket.messageBytesMax,
      !shared.hasAttachment
    {
      let entry = unsafe MessagePacket.Entry(
        target: target, tag: shared.header.pointee.tag, count: shared.header.pointee.count,
        priority: priority)
      unsafe pack(
        UnsafeRawBufferPointer(
          start: shared.header.pointee.bytes, count: Int(shared.header.pointee.count)), entry, box)
      MessageBlock.release(shared)
    } else {
      let block = Self.address(shared, to: target, priority)
      unsafe gather(block.word | Tag.message, box)
    }
    return .accepted
  }

  /// Whether a sibling's mailbox takes a message now. One that is bounded has then given a credit.
  @inline(__always)
  private func admit(_ id: MailboxID) -> SendResult {
    guard id.generation & 1 != 0, let place = MailboxGates.place(id) else { return .closed }
    let word = place.gate.load()
    guard word.isOpen(id.generation) else { return .closed }
    guard word.isBounded else { return .accepted }
    return unsafe hot.pointee.mail.creditCache.reserve(id, at: place.gate)
  }

  @inline(__always)
  private func pack(
    _ bytes: UnsafeRawBufferPointer, _ entry: MessagePacket.Entry,
    _ box: UnsafeMutablePointer<Outbox>
  ) {
    if unsafe !box.pointee.pack(bytes, entry) {
      unsafe box.pointee.packAnew(bytes, entry, messages)
    }
    unsafe gathered(box)
  }

  @inline(__always)
  private func gather(_ word: UInt, _ box: UnsafeMutablePointer<Outbox>) {
    unsafe box.pointee.append(word)
    unsafe gathered(box)
  }

  /// Something was added. A task may go on with another thread, and send from there, at once.
  @inline(__always)
  private func gathered(_ box: UnsafeMutablePointer<Outbox>) {
    if unsafe box.pointee.gathered >= Outbox.gatherMax || isRunningTask {
      unsafe flush(box)
    } else if unsafe !box.pointee.listed {
      unsafe list(box)
    }
  }

  /// Any word for a sibling, in order with the messages; nil when that loop is none.
  func gather(_ word: UInt, for number: Int) -> Bool? {
    guard let box = unsafe hot.pointee.mail.outboxes.find(number) else { return nil }
    guard unsafe !box.pointee.isFull, unsafe !findsSharedQueueFull(box) else { return false }
    unsafe gather(word, box)
    return true
  }

  private func list(_ box: UnsafeMutablePointer<Outbox>) {
    unsafe box.pointee.listed = true
    let number = unsafe box.pointee.target._withUnsafeGuaranteedRef { $0.number }
    let count = unsafe hot.pointee.mail.outboxes.pendingCount
    unsafe hot.pointee.mail.outboxes.pending[count] = UInt8(truncatingIfNeeded: number)
    unsafe hot.pointee.mail.outboxes.pendingCount = count + 1
  }

  /// How many of `count` words go into the sibling's shared ring; nil if they take the lane. Half
  /// of the ring stays free for other threads. If those have filled it, the lane keeps this loop
  /// from starving, once its own words have left the ring.
  private func ringRoom(
    for count: Int, _ box: UnsafeMutablePointer<Outbox>, _ target: EventLoop
  ) -> Int? {
    guard let mark = unsafe box.pointee.ringMark else { return nil }
    let room = target.inbox.foreignRoom(for: count)
    if room > 0 || !target.inbox.hasTakenForeign(upTo: mark) { return room }
    unsafe box.pointee.ringMark = nil
    return nil
  }

  /// Pushes what an outbox has gathered.
  private func push(_ box: UnsafeMutablePointer<Outbox>, to target: EventLoop) -> BulkPushResult {
    let words = unsafe box.pointee.pending
    if unsafe sendsAsThread(box, to: target) { return unsafe pushAsThread(words, box, to: target) }
    guard let room = unsafe ringRoom(for: words.count, box, target) else {
      return unsafe target.inbox.push(contentsOf: words, fromLoop: position)
    }
    let taken = unsafe UnsafeBufferPointer(rebasing: words.prefix(room))
    let result = unsafe target.inbox.pushForeign(contentsOf: taken)
    if result.accepted > 0 { unsafe box.pointee.ringMark = target.inbox.foreignMark }
    return result
  }

  /// One word for a sibling, for which nothing is gathered.
  func push(_ word: UInt, to target: EventLoop) -> PushResult {
    let box = unsafe hot.pointee.mail.outboxes.find(target.number)
    if let box = unsafe box, unsafe sendsAsThread(box, to: target) {
      return unsafe pushAsThread(word, box, to: target)
    }
    guard let box = unsafe box, unsafe ringRoom(for: 1, box, target) != nil
    else { return target.inbox.push(word, fromLoop: position) }
    let result = target.inbox.pushForeign(word)
    if result != .full { unsafe box.pointee.ringMark = target.inbox.foreignMark }
    return result
  }

  /// Hands over as much as the sibling's lane takes; the rest stays, in order.
  @inline(never)
  private func flush(_ box: UnsafeMutablePointer<Outbox>) {
    if unsafe handOver(box) { serveEndedSiblings() }
  }

  /// The same, but it runs nothing. True when the sibling has ended: it has got everything then,
  /// which the caller has to serve.
  private func handOver(_ box: UnsafeMutablePointer<Outbox>) -> Bool {
    unsafe box.pointee.gathered = 0
    let target = unsafe box.pointee.target
    let hasEnded: Bool = unsafe target._withUnsafeGuaranteedRef { target in
      if target.ended.load(ordering: .relaxed) { return true }
      let result = unsafe push(box, to: target)
      if result.accepted > 0 {
        unsafe box.pointee.removeFirst(result.accepted)
        unsafe hot.pointee.mail.outboxes.vainPolls = 0
      }
      if result.mustWake { target.driver.wake() }
      return target.ended.load(ordering: .sequentiallyConsistent)
    }
    // No waiting for room: who would make it may be this thread, further up its stack.
    if hasEnded { unsafe moveToOverflow(box) }
    if unsafe box.pointee.count > 0 && !box.pointee.listed { unsafe list(box) }
    return hasEnded
  }

  @inline(never)
  private func moveToOverflow(_ box: UnsafeMutablePointer<Outbox>) {
    let target: EventLoop = unsafe box.pointee.target.takeUnretainedValue()
    for index in 0..<(unsafe box.pointee.count) {
      target.overflow.push(unsafe box.pointee.pending[index])
    }
    unsafe box.pointee.removeFirst(box.pointee.count)
  }

  /// What runs here may send, so no outbox may be in the middle of a change.
  @inline(never)
  private func serveEndedSiblings() {
    for sibling in siblings where sibling !== self {
      if sibling.ended.load(ordering: .sequentiallyConsistent) { sibling.serveLateWords() }
    }
  }

  /// Hands over what this turn has gathered. What a full lane leaves is tried again.
  @inline(__always)
  func flushOutboxes() {
    if unsafe hot.pointee.mail.outboxes.pendingCount > 0 { flushPending() }
  }

  @inline(never)
  private func flushPending() {
    let count = unsafe hot.pointee.mail.outboxes.pendingCount
    unsafe hot.pointee.mail.outboxes.pendingCount = 0
    var spilled = 0
    var hasAnyEnded: Bool = false
    // What is listed anew goes to the places that were read already.
    for index in 0..<count {
      let number = unsafe Int(hot.pointee.mail.outboxes.pending[index])
      guard let box = unsafe hot.pointee.mail.outboxes.find(number) else { continue }
      unsafe box.pointee.listed = false
      if unsafe box.pointee.count > 0 && handOver(box) { hasAnyEnded = true }
      spilled += unsafe box.pointee.count
    }
    mailStatistics.spilled.store(UInt64(spilled), ordering: .relaxed)
    if hasAnyEnded { serveEndedSiblings() }
  }

  /// A word for a sibling that must not overtake the messages gathered for it; false when it is for
  /// the caller to push.
  func sendBehindMessages(_ word: UInt, to target: EventLoop) -> Bool {
    guard let box = unsafe hot.pointee.mail.outboxes.find(target.number),
      unsafe box.pointee.count > 0
    else { return false }
    unsafe flush(box)
    if unsafe box.pointee.count == 0 { return false }
    unsafe gather(word, box)
    return true
  }

  /// A word that the sibling's lane had no room for, and that may not be refused.
  func keep(_ word: UInt, for target: EventLoop) -> Bool {
    guard let box = unsafe hot.pointee.mail.outboxes.find(target.number) else { return false }
    unsafe gather(word, box)
    return true
  }

  /// At the loop's end: what siblings' lanes had no room for goes where there always is.
  func spillOutboxes() {
    for sibling in siblings where sibling !== self {
      guard let box = unsafe hot.pointee.mail.outboxes.find(sibling.number) else { continue }
      guard unsafe box.pointee.count > 0 else { continue }
      _ = unsafe handOver(box)
      unsafe moveToOverflow(box)
      sibling.driver.wake()
    }
    serveEndedSiblings()
  }

  /// Before the loop sleeps: hands over what is gathered, as far as lanes have room, and gives back
  /// what is not needed. False when there is more to do at once.
  var mailIsAtRest: Bool {
    flushOutboxes()
    if unsafe hot.pointee.mail.creditCache.listedCount > 0 {
      unsafe hot.pointee.mail.creditCache.giveAllBack()
    }
    return unsafe hot.pointee.mail.ready.count == 0 && !hot.pointee.mail.hasNews
  }

  // MARK: Full lanes

  /// With siblings' lanes full, whether to look again at once. A sibling that runs makes room
  /// within microseconds. One that lost its core to another program may take milliseconds: polling
  /// for longer would only take the processor from it, or from this loop's next work.
  func pollsForRoom() -> Bool {
    unsafe hot.pointee.mail.outboxes.vainPolls += 1
    return unsafe hot.pointee.mail.outboxes.vainPolls <= Self.vainPollsMax
  }

  /// They take as long as a sleep and a wake-up.
  private static let vainPollsMax = 64

  /// Called when the loop is about to sleep: has the siblings whose lanes are full wake it. False
  /// when there is room by now. A sibling may miss the request, so the sleep is short.
  func askForRoom() -> Bool {
    for index in 0..<(unsafe hot.pointee.mail.outboxes.pendingCount) {
      let number = unsafe Int(hot.pointee.mail.outboxes.pending[index])
      guard let box = unsafe hot.pointee.mail.outboxes.find(number) else { continue }
      unsafe box.pointee.target._withUnsafeGuaranteedRef {
        $0.isAskedForRoom.store(true, ordering: .sequentiallyConsistent)
      }
    }
    flushOutboxes()
    return unsafe hot.pointee.mail.outboxes.vainPolls > 0
  }

  /// After words were taken: wakes the siblings that wait for room in their lanes.
  @inline(__always)
  func tellOfRoom() {
    if isAskedForRoom.load(ordering: .relaxed) { wakeSiblings() }
  }

  @inline(never)
  private func wakeSiblings() {
    isAskedForRoom.store(false, ordering: .relaxed)
    for sibling in siblings where sibling !== self && sibling.inbox.mustWake() {
      sibling.driver.wake()
    }
  }
}

extension LoopTable {
  /// Any thread: the first try of a task's send, which also heeds the `BacklogLimit`. Takes over
  /// the reference unless it returns nil. Returns whether the task should let other work run.
  package static func sendFromTask(
    _ block: MessageBlock, to id: MailboxID, priority: UInt8
  ) -> Bool? {
    guard let loop = unsafe owner(loop: id.loop),
      unsafe loop._withUnsafeGuaranteedRef({ unsafe $0.hot.pointee.mail.congested.isEmpty })
    else { return sendFromTaskWithCheck(block, to: id, priority: priority) }
    return unsafe loop._withUnsafeGuaranteedRef {
      $0.sendHereFromTask(block, to: id, priority: priority)
    }
  }

  @inline(never)
  private static func sendFromTaskWithCheck(
    _ block: MessageBlock, to id: MailboxID, priority: UInt8
  ) -> Bool? {
    guard !BacklogLimit.mustWait(toSend: block, to: id),
      EventLoop.sendIfRoom(block, to: id, priority: priority)
    else { return nil }
    return unsafe EventLoop.unretainedCurrent?._withUnsafeGuaranteedRef {
      $0.isTimeToPassAfterSend()
    } ?? false
  }
}
