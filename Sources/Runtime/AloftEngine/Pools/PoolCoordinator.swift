package import AloftAtomics
package import AloftPool
import AloftSystem
import Synchronization

/// A pool in the list of its home loop. The loop retains it until it is drained, and keeps a weak
/// reference afterwards: later requests have to be refused when the loop ends.
struct PoolEntry {
  private var held: PoolCoordinator?
  /// Set as late as possible, because reference counting is slower for objects with weak
  /// references.
  private weak var known: PoolCoordinator?

  init(_ home: PoolCoordinator) { held = home }

  var home: PoolCoordinator? { held ?? known }

  mutating func letGo() {
    known = held
    held = nil
  }
}

/// Runs a pool's logic on one event loop, the pool's home.
///
/// A lease of an idle resource needs none of this: the borrower takes it from `table`, and returns
/// it there. The coordinator serves all others. Waiters, and resources that are returned while
/// there are waiters, are sent to the home in a mailbox of intrusive messages, so that nothing is
/// allocated or refused. On the home's own thread they are served at once. Tasks in a busy pool
/// need no message either: see ``PoolAccess``.
@safe
package final class PoolCoordinator: @unchecked Sendable {
  // @unchecked: `table` and the mailboxes are atomic, and messages belong to their senders. Every
  // `var` is used on the home's thread only, and after that has ended by one thread at a time
  // (`EventLoop.executeSurely`). Other threads use `core` and `state` as `access` permits.

  package let number: Int
  private let givenName: Locked<String?> = .init(nil)
  let slots: Int
  package let loop: EventLoop
  package let table: LeaseTable
  package let loops: [EventLoop]
  /// Their addresses, for comparisons only.
  let addresses: UnsafeMutablePointer<UInt>
  package let handler: PoolHandler
  let stateMemory: UnsafeMutablePointer<State>
  let coreMemory: UnsafeMutablePointer<PoolCore>
  let access: PoolAccess = .init()
  let parked: ParkedResources
  let users: ResourceUsers
  let watches: ResourceWatches = .init()
  let boundLeases: BoundLeases
  var timer: TimerID?
  var random: SplitMix64
  var whenDrained: [(endsWithLoop: Bool, then: () -> Void)] = []
  /// Its place in the loop's list; nil before its start.
  var entryIndex: Int?
  /// The loops were asked for their idle resources a moment ago.
  let isSharingKept = Atomic<Bool>(false)
  /// Evictions that have been put into the mailbox.
  let evictionsPosted: Atomic<Int> = .init(0)
  /// A word for the home's mailbox, then one for each loop's, a line each.
  private let mailboxes: WordBlock
  /// For each slot one to the home and one to a loop; then one for the wake-up; then one for each
  /// loop's answer.
  let messages: UnsafeMutablePointer<PoolMessage>

  /// `slots`: the most that resizing may ask for. `share`: idle resources that each loop keeps.
  package init(
    on loop: EventLoop, limits: PoolLimits, slots: Int, share: Int, handler: PoolHandler
  ) throws(PoolError) {
    guard let number = PoolNumbers.claim() else {
      throw PoolError(
        .poolLimit, "this process has \(LeaseHandle.poolsMax - 1) pools, the maximum")
    }
    self.number = number
    self.slots = slots
    boundLeases = BoundLeases(slots: slots)
    self.loop = loop
    self.handler = handler
    loops = loop.siblings.isEmpty ? [loop] : loop.siblings
    unsafe addresses = .allocate(capacity: loops.count)
    for index in loops.indices {
      let loop = unsafe Unmanaged.passUnretained(loops[index])
      unsafe (addresses + index).initialize(to: UInt(bitPattern: loop.toOpaque()))
    }
    table = LeaseTable(slots: slots, loops: loops.count, share: share)
    parked = ParkedResources(table.core, slots: slots)
    users = ResourceUsers(on: loop, awaitsHolders: handler.awaitsHolders)
    unsafe stateMemory = .allocate(capacity: 1)
    unsafe stateMemory.initialize(to: State(loops: loops.count, slots: slots))
    unsafe coreMemory = .allocate(capacity: 1)
    unsafe coreMemory.initialize(to: PoolCore(limits: limits, slots: slots, now: loop.driver.now()))
    random = SplitMix64(seed: UInt64(number) &* 0x9E37_79B9_7F4A_7C15 &+ loop.driver.now())
    mailboxes = WordBlock(words: (1 + loops.count) * MemoryLine.words)
    let count = 2 * slots + 1 + loops.count
    unsafe messages = .allocate(capacity: count)
    unsafe messages.initialize(repeating: PoolMessage(), count: count)
  }

  deinit {
    unsafe stateMemory.deinitialize(count: 1)
    unsafe stateMemory.deallocate()
    unsafe coreMemory.deinitialize(count: 1)
    unsafe coreMemory.deallocate()
    unsafe messages.deallocate()
    unsafe addresses.deallocate()
    PoolNumbers.release(number)
  }

  /// Any thread: what snapshots and reports of stalls call it.
  package var name: String {
    get { givenName.value ?? "\(number)" }
    set { givenName.value = newValue }
  }

  /// Any thread, once: opens the resources that are kept open, and starts the timer.
  package func start() {
    loop.notes.pools.add(self)
    if handler.awaitsJobs { users.attach(self) }
    // An errand, because it also runs if the loop ends first. The pool is then in no list, and
    // nobody else would refuse its requests.
    post(
      PoolErrand { home, now in
        guard home.isHere, home.loop.isRunning else { return home.end(now) }
        home.loop.homePools.add(self)
        // A drain from another thread has come first.
        if home.state.isHandlerThrough { return home.letGo() }
        home.core.start(canCheck: home.handler.hasCheck, now: now, into: &home.state.actions)
      })
  }

  /// Has the loop stop retaining the pool.
  func letGo() {
    if let entryIndex { loop.homePools.letGo(at: entryIndex) }
  }

  var wakeMessage: UnsafeMutablePointer<PoolMessage> { unsafe messages + 2 * slots }
  func answerMessage(_ position: Int) -> UnsafeMutablePointer<PoolMessage> {
    unsafe messages + 2 * slots + 1 + position
  }

  // MARK: Messages to the home

  private var mailbox: MailboxWord { mailbox(0) }
  private func mailbox(_ index: Int) -> MailboxWord {
    unsafe MailboxWord(
      at: mailboxes.memory.address(ofWord: index * MemoryLine.words))
  }

  /// Any thread.
  func post(_ node: UnsafeMutablePointer<PoolMessage>) {
    let wasEmpty = unsafe mailbox.push(UnsafeMutableRawPointer(node))
    if isHere {
      if !state.isServing { serve(loop.driver.now()) }
      return
    }
    if wasEmpty { callHome() }
  }

  /// Any thread: has the mailbox served by the home's thread, or by this one if that has ended.
  private func callHome() {
    // The last lease may release the coordinator before it is served.
    let hold = unsafe Unmanaged.passRetained(self)
    loop.executeSurely { self.serve(self.loop.driver.now()) }
    unsafe hold.release()
  }

  /// Any thread: has `body` run at home, with the time; not at all when the home has ended.
  package func onHome(_ body: sending @escaping (PoolCoordinator, UInt64) -> Void) {
    if isHere, !state.isServing { return serve(loop.driver.now(), body) }
    access.beginErrand()
    loop.executeUnrefused {
      self.access.endErrand()
      guard self.state.isServing else { return self.serve(self.loop.driver.now(), body) }
      self.post(PoolErrand(body))
    }
  }

  /// Any thread: has an errand run in order with returns and waiters, also after the home's end.
  func post(_ errand: PoolErrand) {
    let word = unsafe UInt(bitPattern: Unmanaged.passRetained(errand).toOpaque())
    let node = UnsafeMutablePointer<PoolMessage>.allocate(capacity: 1)
    unsafe node.initialize(to: PoolMessage(kind: .errand, word: word))
    unsafe post(node)
  }

  /// On the home's thread, while the loop lives.
  var isHere: Bool { loop.isCurrent && !loop.ended.load(ordering: .relaxed) }

  /// At home: everything that changes the pool runs within this, one call at a time.
  @inline(__always)
  private func serve(_ now: UInt64, _ body: (PoolCoordinator, UInt64) -> Void) {
    precondition(!state.isServing)
    access.makeExclusive()
    let now: UInt64 = state.advanceClock(to: now)
    state.isServing = true
    state.budget = CallBudget()
    body(self, now)
    finishServing(now)
  }

  @inline(__always)
  private func finishServing(_ now: UInt64) {
    perform(now)
    drainMailbox(now)
    if state.budget.isSpent { return postpone(now) }
    // A loop lends what it keeps without a look at what is recalled.
    while state.heldBack > 0, !state.asked.contains(where: { $0.isUnderWay && $0.keptSome }) {
      state.heldBack -= 1
      endWaiting()
    }
    state.isServing = false
    if state.hasEnded { return }
    keepTime(now)
    if state.sharesLogic { access.share() }
  }

  /// Goes on from the loop's work list, at the action or message where it has stopped.
  @inline(never)
  private func postpone(_ now: UInt64) {
    assert(state.isServing && !state.hasEnded, "a pool is postponed after its home's end")
    keepTime(now)
    loop.workList.postpone { [self] in
      let now: UInt64 = state.advanceClock(to: loop.driver.now())
      state.budget = CallBudget(resumedAt: now)
      performGathered(now)
      finishServing(now)
    }
  }

  private func serve(_ now: UInt64) {
    if state.isServing { return }
    serve(now) { _, _ in }
  }

  /// At home: admits a waiter without a message, after those whose messages have arrived.
  func admitHere(_ waiter: PoolWaiter, _ now: UInt64) {
    serve(now) { home, now in
      home.drainMailbox(now)
      if home.state.budget.isSpent { return home.send(waiter) }
      home.admit(waiter, now)
    }
  }

  /// At home: a resource came back there, after what has arrived by message.
  func cameBackHere(_ slot: Int, _ kind: PoolMessage.Kind, _ now: UInt64) {
    serve(now) { home, now in
      home.drainMailbox(now)
      if home.state.budget.isSpent { return home.send(home: slot, kind) }
      home.handle(slot, kind, now)
    }
  }

  private func drainMailbox(_ now: UInt64) {
    while !state.budget.isSpent {
      // It is usually empty, and a look is cheaper than an exchange that takes nothing.
      if unsafe state.taken == nil, !isMailboxEmpty { unsafe state.taken = mailbox.drain() }
      guard let node = unsafe state.taken else { return }
      unsafe state.taken = MailboxWord.next(after: node)
      unsafe handle(node.assumingMemoryBound(to: PoolMessage.self), now)
      perform(now)
    }
  }

  private func handle(_ node: UnsafeMutablePointer<PoolMessage>, _ now: UInt64) {
    switch unsafe node.pointee.kind {
    case .wake:
      table.core.endWake()
      state.isSharedIdleEmpty = false
      takeSharedIdle(now)
    case .waiter:
      let waiter: PoolWaiter = unsafe waiter(of: node)
      if waiter.acceptsDirectGrant { state.sharesLogic = true }
      admit(waiter, now)
    case .cancel:
      let waiter = unsafe waiter(of: node)
      let id = WaiterID(index: waiter.index, generation: waiter.generation)
      core.leaseCancelled(id, now: now, into: &state.actions)
    case .flushed: unsafe loopAnswered(Int(node.pointee.number), now)
    case .errand:
      let address = unsafe UnsafeRawPointer(bitPattern: node.pointee.word)!
      unsafe node.deallocate()
      unsafe Unmanaged<PoolErrand>.fromOpaque(address).takeRetainedValue().body(self, now)
    case .returned(.sound) where hasEvictionsQueued, .checked(true) where hasEvictionsQueued:
      // It might be lent at once, so it goes behind them. `drainMailbox` comes to it again.
      _ = unsafe mailbox.push(UnsafeMutableRawPointer(node))
    default: unsafe handle(Int(node.pointee.number), node.pointee.kind, now)
    }
  }

  private var hasEvictionsQueued: Bool {
    evictionsPosted.load(ordering: .acquiring) > state.evictionsServed
  }

  /// What became of a slot.
  private func handle(_ slot: Int, _ kind: PoolMessage.Kind, _ now: UInt64) {
    switch kind {
    case .returned(let ending):
      if ending == .sound, let id = core.handOver(slot, now: now) { return lend(slot, to: id) }
      if ending == .reclaimed { noteReclaimed(slot) }
      let isUnsure = ending != .sound && ending != .reclaimed
      if isUnsure, handler.hasCheck { state.heldBack += 1 }
      let known = ending == .doubtful && !handler.hasReset ? .lost : ending
      if known == .doubtful { state.doubted.insert(slot) }
      core.cameBack(slot, known, now: now, into: &state.actions)
    case .opened:
      users.opened(slot)
      state.generationsAtOpening[slot] = table.core.observe(slot).generation
      core.opened(slot, now: now, random: random.next(), into: &state.actions)
    case .openFailed: core.openFailed(slot, now: now, random: random.next(), into: &state.actions)
    case .closed: core.closed(slot, now: now, into: &state.actions)
    case .checked(let isSound):
      users.use(of: slot)?.endCheck()
      core.checked(slot, isSound: isSound, now: now, into: &state.actions)
    case .wake, .waiter, .cancel, .flushed, .errand: preconditionFailure("none of a slot's")
    }
  }

  private func waiter(of node: UnsafeMutablePointer<PoolMessage>) -> PoolWaiter {
    PoolWaiter.takeRetained(at: unsafe node.pointee.word)
  }

  // MARK: The end

  /// The runtime's work is done.
  func drainAtShutdown() {
    onHome { home, now in home.core.drain(deadline: 0, now: now, into: &home.state.actions) }
  }

  /// On the loop's thread, after its last turn: refuses the waiters, and brings home all open
  /// resources to close them. Those that come later are closed by the thread that returns them
  /// (`callHome`).
  func loopEnded() {
    serve(loop.driver.now()) { $0.end($1) }
    handler.loopEnded()
    serve(loop.driver.now()) { home, _ in
      let all = home.whenDrained
      home.whenDrained = all.filter { !$0.endsWithLoop }
    }
  }

  private func end(_ now: UInt64) {
    state.hasEnded = true
    loop.notes.pools.remove(self)
    if !core.isDrained { core.drain(deadline: 0, now: now, into: &state.actions) }
  }

  var isMailboxEmpty: Bool { mailboxes.memory.loadSequential(0) == 0 }

  // MARK: Messages to a loop that keeps some resources

  /// Any thread: sends a claimed return to the loop that the lease belongs to.
  func forward(_ node: UnsafeMutablePointer<PoolMessage>, to position: Int) {
    if unsafe mailbox(1 + position).push(UnsafeMutableRawPointer(node)) {
      loops[position].executeSurely { self.serveForwarded(position) }
    }
  }

  private func serveForwarded(_ position: Int) {
    // Once: whoever sends to the emptied mailbox brings another job.
    var next = unsafe mailbox(1 + position).drain()
    while let node = unsafe next {
      unsafe next = MailboxWord.next(after: node)
      let sent = unsafe node.assumingMemoryBound(to: PoolMessage.self)
      let lease = unsafe LeaseHandle(rawValue: UInt64(sent.pointee.word))
      guard case .returned(let ending) = unsafe sent.pointee.kind else {
        preconditionFailure("a loop is sent nothing but returns")
      }
      let result = table.core.returnClaimed(lease, on: position, toHome: ending != .sound)
      _ = complete(result, lease, ending)
    }
  }
}
