import AloftAtomics
package import AloftQueue
import Synchronization

/// The table of one loop's mailboxes, and their life cycle: opening, suspending and closing.
///
/// Internal methods take a mailbox's slot together with the pointer to its state.
@usableFromInline
package struct Mailboxes {
  @safe
  struct Storage: ~Copyable {
    fileprivate var table: MailboxTable
    fileprivate let gates: MailboxGates
    /// Many mailboxes have equal options, so each set is stored once, under a number.
    fileprivate var options: SharedValues<MailboxLimits> = .init()
    /// The slots of mailboxes that have ended, and whose handlers haven't been called yet.
    fileprivate var ended: [UInt32] = []
    /// Handlers that were replaced while one of their methods may still be running.
    fileprivate var replaced: [Unmanaged<MailboxHandler>] = unsafe []
    /// The latest adapter for a program's handler, for as long as its mailbox retains it.
    fileprivate var adapter: (key: ObjectIdentifier, handler: Unmanaged<MailboxHandler>)?
    /// The rejections that were moved out of the counters beside the gates, by slot.
    fileprivate var rejections: [UInt32: UInt64] = [:]
    fileprivate var closedHooks: [(MailboxID, MailboxCloseReason) -> Void] = []

    init(driver: any Driver, loop: Int, slotsMax: Int) {
      gates = MailboxGates(loop: loop)
      table = MailboxTable(driver: driver, gates: gates, slotsMax: slotsMax)
    }
  }

  @usableFromInline let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.mailboxStorage }
    nonmutating _modify { yield &loop.mailboxStorage }
  }

  @inlinable init(loop: EventLoop) { self.loop = loop }

  @inline(__always) var table: MailboxTable { _read { yield loop.mailboxStorage.table } }
  @inline(__always) var gates: MailboxGates { storage.gates }
  package var count: Int { storage.table.count }
  /// The number of different sets of options that are in use.
  package var optionSetCount: Int { storage.options.count }

  // MARK: Looking up

  /// The state of a mailbox of this loop that is open or draining.
  @inline(__always)
  func find(_ id: MailboxID) -> MailboxState.Pointer? {
    guard id.node == 0, id.loop == loop.number, let state = unsafe table.find(id),
      unsafe !state.pointee.flags.contains(.dead)
    else { return nil }
    return unsafe state
  }

  func exists(_ id: MailboxID) -> Bool { unsafe find(id) != nil }

  @inline(__always)
  func id(_ slot: UInt32, _ state: MailboxState.Pointer) -> MailboxID {
    unsafe MailboxID(loop: loop.number, slot: slot, generation: state.pointee.generation)
  }

  @inline(__always)
  func options(of state: MailboxState.Pointer) -> MailboxLimits {
    unsafe storage.options[state.pointee.options]
  }

  func handler(of id: MailboxID) -> MailboxHandler? {
    unsafe find(id)?.pointee.handler?.takeUnretainedValue()
  }

  /// The program's word for the mailbox, or 0 if the ID is stale.
  package func context(_ id: MailboxID) -> UInt64 { unsafe find(id)?.pointee.context ?? 0 }

  package func setContext(_ id: MailboxID, _ context: UInt64) {
    unsafe find(id)?.pointee.context = context
  }

  package func statistics(_ id: MailboxID) -> MailboxStatistics? {
    loop.preconditionOnLoop()
    guard let state = unsafe find(id) else { return nil }
    let counts: MailboxCounts = unsafe table.counts(id.slot).pointee
    let depth: Int = unsafe state.pointee.queue.depth
    let now = UInt32(truncatingIfNeeded: loop.nowMs)
    let recent = unsafe UInt64(gates.refusals(id.slot).pointee.load(ordering: .relaxed))
    return MailboxStatistics(
      received: counts.handled + counts.dropped + UInt64(depth), handled: counts.handled,
      dropped: counts.dropped, refused: recent + storage.rejections[id.slot, default: 0],
      depth: depth,
      oldestAge: .milliseconds(unsafe state.pointee.queue.oldestArrival.map { now &- $0 } ?? 0))
  }

  /// Empties the 32-bit counter of rejections beside a gate, before it can overflow.
  func collectRejections(_ id: MailboxID) {
    guard exists(id) else { return }
    let count: UInt32 = unsafe gates.refusals(id.slot).pointee.exchange(0, ordering: .relaxed)
    storage.rejections[id.slot, default: 0] += UInt64(count)
  }

  /// Publishes the mailbox's depth from now on, for threads that choose among a group's members.
  func measure(_ id: MailboxID) {
    guard let state = unsafe find(id) else { return }
    unsafe state.pointee.flags.insert(.measured)
    loop.depths.publish(id.slot, self)
  }

  // MARK: Opening and handlers

  /// Opens a mailbox, which retains its handler until `closed`.
  /// - Throws: `invalidOption`, `mailboxLimit` when `mailboxesMax` are open, or `closed`.
  package func open(
    _ options: MailboxLimits = MailboxLimits(), handler: MailboxHandler, context: UInt64 = 0,
    isSuspended: Bool = false
  ) throws(AloftError) -> MailboxID {
    try loop.checkRunning()
    guard let index = storage.options.take(options) else {
      throw AloftError(
        .invalidOption, "more than 65,536 different sets of mailbox options are in use")
    }
    guard let (slot, generation) = storage.table.insert() else {
      storage.options.give(index)
      let text: String = "all \(loop.options.mailboxesMax) mailboxes of the event loop are in use"
      throw loop.limits.rejection(by: "mailboxes", AloftError(.mailboxLimit, text))
    }
    let state: MailboxState.Pointer = unsafe table.state(slot)
    // The slot may still be in the queue of ready mailboxes.
    var flags: MailboxFlags = unsafe state.pointee.flags.intersection(.ready).union(.open)
    if options.capacity > 0 { flags.insert(options.overflow == .refuse ? .bounded : .dropsOldest) }
    if options.highWater > 0 { flags.insert(.marked) }
    if isSuspended { flags.insert(.suspended) }
    unsafe state.initialize(
      to: MailboxState(
        generation: generation, flags: flags, options: index, queue: MailboxQueue(),
        handler: .passRetained(handler), context: context))
    unsafe table.counts(slot).initialize(to: MailboxCounts())
    unsafe gates.refusals(slot).pointee.store(0, ordering: .relaxed)
    unsafe gates.depth(slot).pointee.store(0, ordering: .relaxed)
    let loops: Int = max(loop.siblings.count, 1)
    gates.gate(slot).open(
      generation: generation, capacity: flags.contains(.bounded) ? options.capacity : nil,
      shareLog2: options.shareLog2(loops: loops), laneShareLog4: options.laneShareLog4(loops: loops)
    )
    loop.mailStatistics.opened.add(1)
    return unsafe id(slot, state)
  }

  /// Lets messages wait until `resume`.
  package func suspend(_ id: MailboxID) {
    loop.preconditionOnLoop()
    unsafe find(id)?.pointee.flags.insert(.suspended)
  }

  /// Continues to deliver messages, to another handler if one is given.
  package func resume(_ id: MailboxID, handler: MailboxHandler? = nil) {
    loop.preconditionOnLoop()
    guard let state = unsafe find(id) else { return }
    if let handler, let old = unsafe exchange(&state.pointee.handler, with: .passRetained(handler))
    {
      unsafe forgetAdapter(old)
      unsafe storage.replaced.append(old)
    }
    unsafe state.pointee.flags.remove(.suspended)
    unsafe loop.delivery.makeReady(id.slot, state)
    loop.noteWork()
  }

  /// The adapter that was last saved for a program's handler, if it can be used again.
  package func adapter(for key: ObjectIdentifier) -> MailboxHandler? {
    loop.preconditionOnLoop()
    return unsafe storage.adapter?.key == key ? storage.adapter?.handler.takeUnretainedValue() : nil
  }

  /// Saves an adapter, which must be the handler of an open mailbox.
  package func saveAdapter(_ handler: MailboxHandler, for key: ObjectIdentifier) {
    unsafe storage.adapter = (key, .passUnretained(handler))
  }

  private func forgetAdapter(_ handler: Unmanaged<MailboxHandler>?) {
    if unsafe handler?.toOpaque() == storage.adapter?.handler.toOpaque() {
      unsafe storage.adapter = nil
    }
  }

  // MARK: Closing

  /// Closes a mailbox, so senders get `closed` from now on. With `drain`, the handler first gets
  /// all messages that were accepted. Otherwise those are dropped.
  package func close(_ id: MailboxID, drain: Bool = false) {
    loop.preconditionOnLoop()
    guard let state = unsafe find(id) else { return }
    guard drain else { return unsafe end(id.slot, state, reason: []) }
    if unsafe stopAdmitting(id.slot, state) { loop.drains.begin(id) }
  }

  /// Closes a mailbox at once, because the program has no use for its messages.
  package func discard(_ id: MailboxID) {
    loop.deadLetters.ignore(id)
    close(id)
  }

  /// Closes a mailbox at once, and reports the messages that waited in it.
  package func abandon(_ id: MailboxID, because cause: DroppedMessages.Cause) {
    loop.preconditionOnLoop()
    guard let state = unsafe find(id) else { return }
    let name: String? = (handler(of: id) as? any SupervisedChild)?.name
    unsafe end(id.slot, state, reason: cause == .failed ? .failed : [])
    loop.deadLetters.report(unsafe state.pointee.queue.depth, of: id, named: name, because: cause)
  }

  /// Makes all mailboxes reject further messages. They handle the others until the loop ends.
  func stopAdmitting() {
    // A draining mailbox without a fence doesn't end by itself.
    unsafe table.forEachSlot { _ = unsafe stopAdmitting($0, $1) }
    // A thread that has found a gate open may still be about to push.
    loop.threadLanes.closeAll()
    ForeignThread.Visits(to: loop.number).waitForEnd()
  }

  /// Returns false if the mailbox had already stopped.
  private func stopAdmitting(_ slot: UInt32, _ state: MailboxState.Pointer) -> Bool {
    guard unsafe state.pointee.flags.isDisjoint(with: [.dead, .draining]) else { return false }
    unsafe state.pointee.flags.insert(.draining)
    unsafe closeGate(slot, state)
    unsafe loop.waitingSenders.rejectAll(slot, state)
    return true
  }

  /// Ends a mailbox at once. An empty `reason` means that it was closed.
  func end(_ slot: UInt32, _ state: MailboxState.Pointer, reason: MailboxFlags) {
    guard unsafe !state.pointee.flags.contains(.dead) else { return }
    loop.workers.recentCalls.watchAll(on: loop)
    unsafe closeGate(slot, state)
    unsafe state.pointee.flags.formUnion(reason.union(.dead))
    unsafe state.pointee.flags.remove(.draining)
    storage.ended.append(slot)
    loop.noteWork()
    unsafe loop.waitingSenders.rejectAll(slot, state)
  }

  private func closeGate(_ slot: UInt32, _ state: MailboxState.Pointer) {
    let (gate, generation) = unsafe (gates.gate(slot), state.pointee.generation)
    if gate.load().isOpen(generation), gate.close(generation: generation) {
      unsafe state.pointee.flags.insert(.watched)
    }
  }

  // MARK: Reports

  /// Calls `hook` at the end of each watched mailbox of this loop, after its handler's `closed`.
  package func addClosedHook(_ hook: @escaping (MailboxID, MailboxCloseReason) -> Void) {
    storage.closedHooks.append(hook)
  }

  /// Watches a mailbox whose gate is already closed. Returns false if the mailbox has ended.
  func watchDraining(_ id: MailboxID) -> Bool {
    unsafe find(id)?.pointee.flags.insert(.watched) != nil
  }

  @inline(__always)
  var hasReports: Bool {
    unsafe !storage.ended.isEmpty || loop.feeders.hasReports || !storage.replaced.isEmpty
  }

  /// Reports crossed water marks and ended mailboxes to their handlers.
  func deliverReports() {
    loop.feeders.deliverReports()
    while !storage.ended.isEmpty {
      loop.workList.callEach(exchange(&storage.ended, with: [])) { $0.mailboxes.remove($1) }
    }
    while let handler = unsafe storage.replaced.popLast() { unsafe handler.release() }
  }

  private func remove(_ slot: UInt32) {
    let state: MailboxState.Pointer = unsafe table.state(slot)
    let (id, flags) = unsafe (id(slot, state), state.pointee.flags)
    assert(flags.contains(.dead) && !flags.contains(.awaited), "a mailbox is removed too early")
    while let block: MessageBlock = unsafe state.pointee.queue.pop() { drop(block, from: slot) }
    unsafe loop.feeders.detachAll(slot, state)
    loop.waitingSenders.removeQueue(of: slot)
    if !storage.rejections.isEmpty { storage.rejections[slot] = nil }
    let reason: MailboxCloseReason =
      flags.contains(.failed) ? .failed : flags.contains(.shutdown) ? .shutdown : .closed
    loop.mailStatistics.closed.add(1)
    let handler: Unmanaged<MailboxHandler>? = unsafe state.pointee.handler
    unsafe forgetAdapter(handler)
    loop.activity.during(LoopCall(.mailboxEvent, id.rawValue)) {
      unsafe handler?._withUnsafeGuaranteedRef { $0.closed(id, reason) }
    }
    unsafe storage.options.give(state.pointee.options)
    storage.table.remove(slot)
    unsafe handler?.release()
    if flags.contains(.watched) { for hook in storage.closedHooks { hook(id, reason) } }
  }

  /// Counts and releases a message that its handler won't get.
  func drop(_ block: MessageBlock, from slot: UInt32) {
    unsafe table.counts(slot).pointee.dropped += 1
    loop.mailStatistics.dropped.add(1)
    MessageBlock.release(block)
  }
}
