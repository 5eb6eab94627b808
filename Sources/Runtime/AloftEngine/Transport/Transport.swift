package import AloftAtomics
import AloftQueue
import Synchronization

/// Carries items to one loop from all other threads. Any thread may send, and never blocks.
///
/// **The ordering guarantee: a loop accepts the messages, broadcasts and closures of one sender in
/// the order in which they were sent, whichever way each of them takes.** A sender is a thread, a
/// `MailboxSender`, another loop, or a task, even if that changes threads. To accept a closure is
/// to run it, and to accept a message is to put it into its mailbox.
///
/// The inbox has these ways, and `InboxReader` merges them:
/// - A ring for each sibling, which that loop fills from its `SendBuffers`.
/// - The *shared ring*, for all other threads and for tasks.
/// - Up to four `ThreadLanes`, each of which continues its thread's items in the shared ring.
/// - The unbounded *overflow*, which comes behind all rings. While it holds an item, senders avoid
///   the shared ring. The two together are the *shared queue*, with one order for all senders.
package struct Transport {
  struct Storage: ~Copyable {
    fileprivate let rings: LoopInbox
    fileprivate let overflow: OverflowStack = .init()
    fileprivate let cells: InlineCells
    /// A sibling sleeps until its ring has capacity again.
    fileprivate let isAskedForCapacity: Atomic<Bool> = .init(false)

    init(position: Int, loops: Int, options: EventLoopOptions) {
      let rings = LoopInbox(
        owner: position, loops: loops, laneCapacity: options.laneCapacity,
        foreignCapacity: options.inboxCapacity)
      cells = InlineCells(ringCapacity: rings.foreignCapacity)
      self.rings = rings
    }

    deinit { cells.deallocate() }
  }

  /// A locked instruction waits for earlier stores, so a sender prefetches a cell this far ahead.
  private static var cellsAhead: UInt { 4 }

  let loop: EventLoop

  @inline(__always) package var rings: LoopInbox { _read { yield loop.transportStorage.rings } }
  @inline(__always) var overflow: OverflowStack { _read { yield loop.transportStorage.overflow } }
  @inline(__always) var cells: InlineCells { loop.transportStorage.cells }

  // MARK: Jobs

  /// Sends an item the way that suits the calling thread. Returns false if that way is full.
  func send(_ item: UInt, isBounded: Bool = true) -> Bool {
    if loop.isCurrent, !loop.ended.load(ordering: .relaxed) {
      loop.scheduler.append(item)
      return true
    }
    // Late work may run on the thread of an ended loop, which has no ring to itself.
    guard let sender = EventLoop.current, sender !== loop, sender.family == loop.family,
      sender.position < loop.siblings.count, loop.siblings[sender.position] === sender
    else { return finishPush(pushShared(item)) }
    return finishPush(sender.sendBuffers.send(item, to: loop, isBounded: isBounded))
  }

  func sendUnbounded(_ item: UInt) {
    if !send(item, isBounded: false) { spill(item) }
  }

  // MARK: The shared queue

  /// Adds an item to the shared queue. Returns false if that is full.
  func trySendShared(_ item: UInt) -> Bool { finishPush(pushShared(item)) }

  /// Adds an item to the shared queue, even if that is full.
  @inline(__always)
  func sendShared(_ item: UInt) {
    if !trySendShared(item) { spill(item) }
  }

  /// Adds a job to the shared queue. The caller has to call `wakeIfAsleep` later.
  package func sendWithoutWaking(_ body: sending @escaping () -> Void) {
    let item: UInt = JobBox.makeItem(body)
    guard overflow.isEmpty, rings.pushForeignWithoutWaking(item) else { return spill(item) }
    _ = finishPush(.accepted)
  }

  package func wakeIfAsleep() { if rings.mustWake() { loop.driver.wake() } }

  /// Adds the messages that a `ForeignSender` has gathered. Only their mailboxes limit them.
  func sendShared(_ items: UnsafeBufferPointer<UInt>) {
    var result = BulkPushResult(accepted: 0, mustWake: false)
    if overflow.isEmpty { result = unsafe rings.pushForeign(contentsOf: items) }
    for index in result.accepted..<items.count { overflow.push(unsafe items[index]) }
    _ = finishPush(result.mustWake || result.accepted < items.count ? .acceptedMustWake : .accepted)
  }

  /// Adds a copy of a message of up to `InlineMessage.bytesMax` bytes. If it travels in a cell,
  /// `claimed` gets its index in the shared ring.
  @inline(__always)
  func sendInline(
    _ bytes: UnsafeRawBufferPointer, to id: MailboxID, priority: UInt8,
    claimed: (_ index: UInt) -> Void = { _ in }
  ) {
    guard overflow.isEmpty else { return unsafe sendInBlock(bytes, to: id, priority: priority) }
    let cells: InlineCells = cells
    let message = InlineMessage(to: id, count: bytes.count, priority: priority)
    let result: PushResult = rings.pushForeign(message.word, cells: cells.count) { index in
      claimed(index)
      unsafe Prefetch.bytes(
        1, at: UInt(bitPattern: cells[index &+ Self.cellsAhead]), forWriting: true)
      guard let start: UnsafeRawPointer = bytes.baseAddress else { return }
      unsafe cells[index].copyShort(from: start, count: bytes.count)
    }
    if result == .full { return unsafe sendInBlock(bytes, to: id, priority: priority) }
    _ = finishPush(result)
  }

  /// The ring may have capacity although no cell is free.
  @inline(never)
  private func sendInBlock(_ bytes: UnsafeRawBufferPointer, to id: MailboxID, priority: UInt8) {
    let block: MessageBlock = unsafe MessageMemory.newMessage(copying: bytes)
    sendShared(block.addressed(to: id, priority).word | ItemTag.message)
  }

  /// Adds an item behind everything in the inbox.
  @inline(never)
  func spill(_ item: UInt) {
    overflow.push(item)
    _ = finishPush(.acceptedMustWake)
  }

  /// Wakes the loop if necessary, or serves the item if the loop has ended.
  @inline(__always)
  private func finishPush(_ result: PushResult) -> Bool {
    if result == .acceptedMustWake { loop.driver.wake() }
    if loop.ended.load(ordering: .sequentiallyConsistent) { loop.lateWork.serve() }
    return result != .full
  }

  /// Pushes to the shared queue, and leaves it to the caller to wake the loop.
  @inline(__always)
  func pushShared(_ item: UInt) -> PushResult {
    let result: PushResult = overflow.isEmpty ? rings.pushForeign(item) : pushBehindRings(item)
    return result == .full ? pushIfLent(item) : result
  }

  /// The items of siblings are in the overflow only for their order, and use none of its capacity.
  @inline(never)
  func pushBehindRings(_ item: UInt) -> PushResult {
    overflow.threadCount + rings.foreignDepth < rings.foreignCapacity ? pushToOverflow(item) : .full
  }

  /// A loop never rejects its own thread, because it can't read its inbox while that is lent.
  @inline(never)
  private func pushIfLent(_ item: UInt) -> PushResult {
    !loop.isCurrent && EventLoop.ofThread === loop ? pushToOverflow(item) : .full
  }

  private func pushToOverflow(_ item: UInt) -> PushResult {
    overflow.push(item)
    return rings.mustWake() ? .acceptedMustWake : .accepted
  }

  // MARK: Sleep

  /// Whether the rings and the overflow are empty. Only the loop's thread may ask.
  @inline(__always) var isEmpty: Bool { rings.isEmpty && overflow.isEmpty }

  /// Announces the loop's sleep, so that senders wake it. Returns false if an item has arrived.
  @inline(__always)
  func prepareToSleep() -> Bool {
    guard loop.threadLanes.hasAny ? loop.threadLanes.prepareToSleep() : rings.prepareToSleep()
    else { return false }
    if overflow.isEmpty { return true }
    awake()
    return false
  }

  @inline(__always) func awake() { rings.awake() }

  /// Asks the loop to wake its siblings when it next takes items from its rings.
  func askForCapacity() {
    loop.transportStorage.isAskedForCapacity.store(true, ordering: .sequentiallyConsistent)
  }

  @inline(__always)
  func announceCapacity() {
    if loop.transportStorage.isAskedForCapacity.load(ordering: .relaxed) { wakeSiblings() }
  }

  @inline(never)
  private func wakeSiblings() {
    loop.transportStorage.isAskedForCapacity.store(false, ordering: .relaxed)
    for sibling in loop.siblings where sibling !== loop && sibling.transport.rings.mustWake() {
      sibling.driver.wake()
    }
  }
}
