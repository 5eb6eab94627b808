package import AloftAtomics
package import AloftPool
package import AloftQueue
import Synchronization

/// Requests from any thread.
extension PoolCoordinator {
  /// Any thread. The position of the calling thread's loop among the pool's; -1 elsewhere.
  package var position: Int {
    guard let current = unsafe EventLoop.unretainedCurrent else { return -1 }
    // A pool on a loop without siblings has only that loop.
    let index: Int = unsafe min(current._withUnsafeGuaranteedRef { $0.position }, loops.count - 1)
    return unsafe addresses[index] == ThreadLocal.eventLoop ? index : -1
  }

  /// Any thread: waits for a lease. `timeout` is nanoseconds, 0 for none. The waiter is answered
  /// once.
  package func wait(_ waiter: PoolWaiter, timeout: UInt64) {
    let now = loop.driver.now()
    waiter.since = now
    waiter.loopAddress = ThreadLocal.eventLoop
    waiter.deadline = timeout == 0 ? 0 : now &+ timeout
    table.core.beginWaiting()
    if isHere, !state.isServing { return admitHere(waiter, now) }
    if !joinDirectly(waiter) { send(waiter) }
  }

  func send(_ waiter: PoolWaiter) {
    unsafe waiter.messages.pointee.kind = .waiter
    unsafe waiter.messages.pointee.word = waiter.passRetained()
    unsafe post(waiter.messages)
  }

  /// Any thread, once, and after `wait`: it is refused, unless it has been answered.
  package func cancel(_ waiter: PoolWaiter) {
    let node = unsafe waiter.messages + 1
    unsafe node.pointee.kind = .cancel
    unsafe node.pointee.word = waiter.passRetained()
    unsafe post(node)
  }

  /// Any thread: ends a lease; false when there is no such lease.
  package func giveBack(_ lease: LeaseHandle, _ ending: LeaseEnding = .sound) -> Bool {
    guard lease.pool == number else { return false }
    let position = position
    switch ending {
    case .sound:
      let result =
        position < 0 ? table.core.giveBack(lease) : table.core.giveBack(lease, on: position)
      return complete(result, lease)
    case .broken, .doubtful, .lost, .reclaimed:
      // Until home knows of it, no other one is lent without home: they may all be dead.
      let holdsBack = ending != .reclaimed && handler.hasCheck
      if holdsBack { table.core.beginWaiting() }
      let result =
        position < 0 ? table.core.sendHome(lease) : table.core.sendHome(lease, on: position)
      let isDone = complete(result, lease, ending)
      if holdsBack, !isDone { onHome { home, _ in home.state.heldBack += 1 } }
      return isDone
    }
  }

  /// Any thread: whether the loop at this position has ended.
  package func hasEnded(loop position: Int) -> Bool {
    loops[position].ended.load(ordering: .acquiring)
  }

  /// Any thread: the position of a loop that has ended, if there is one.
  package var endedLoop: Int? { loops.indices.first { hasEnded(loop: $0) } }

  /// Any thread: has the loops share the idle resources that they keep, at most once in 10 ms.
  func shareKept() {
    guard !isSharingKept.load(ordering: .relaxed),
      loops.indices.contains(where: { table.core.keptCount(by: $0) > 0 }),
      !isSharingKept.exchange(true, ordering: .relaxed)
    else { return }
    onHome { home, _ in
      let idle = (0..<home.slots).filter { home.table.core.observe($0).isIdle }
      home.core.fetch(idle, into: &home.state.actions)
      let again = { home.isSharingKept.store(false, ordering: .relaxed) }
      if home.loop.timers.start(afterMilliseconds: 10, again) == nil { again() }
    }
  }

  /// Any thread: gives a loop another resource of its own, a parked one or else a new one.
  func provide(for position: Int) {
    onHome { home, now in
      for slot in 0..<home.slots where !home.table.core.isForeign(slot, to: position) {
        guard home.parked.take(slot) else { continue }
        return home.core.reactivate(slot, now: now, into: &home.state.actions)
      }
      home.core.openAhead(for: position, now: now, into: &home.state.actions)
    }
  }

  /// At home, once within the handler's `open`: the position of the loop that the resource is for.
  package func takeBorrowersLoop(for slot: Int) -> Int? {
    guard loops.count > 1 else { return nil }
    let address: UInt? = core.queue.nextToProvideFor().map { PoolWaiter.loopAddress(at: $0) }
    let wanted: Int? = loops.indices.first { unsafe addresses[$0] == address }
    return core.assignLoop(to: slot, wanted: wanted, loops: loops.count)
  }

  /// The borrower of a lease that ends with it.
  package enum Borrower {
    case mailbox(MailboxID)
    case connection(ConnectionID)
    case loop(EventLoop)
  }

  /// Any thread: has the lease taken back when `borrower` ends, or at once when it has ended.
  /// False when there is no such lease. The binding ends with the lease.
  package func bind(_ lease: LeaseHandle, to borrower: Borrower) -> Bool {
    guard isLent(lease) else { return false }
    boundLeases.insert(lease)
    users.willBind(lease.slot)
    let watch = EndWatch(isMoot: { [weak self] in self.map { !$0.isLent(lease) } ?? true }) {
      [weak self] _ in
      // What the borrower left behind is closed.
      _ = self?.giveBack(lease, .reclaimed)
    }
    switch borrower {
    case .mailbox(let id): EndWatch.monitor(id, watch)
    case .connection(let id): EndWatch.monitor(id, watch)
    case .loop(let loop): EndWatch.monitor(loop, watch)
    }
    return true
  }

  /// Any thread, a moment ago.
  package func isLent(_ lease: LeaseHandle) -> Bool {
    guard lease.pool == number, lease.slot < slots else { return false }
    let seen = table.core.observe(lease.slot)
    return seen.isLent && seen.generation == lease.generation
  }

  /// Any thread, a moment ago: the lease that a slot has, or has had last.
  func lastLease(of slot: Int) -> LeaseHandle {
    LeaseHandle(pool: number, slot: slot, generation: table.core.observe(slot).generation)
  }

  /// Any thread: the second half of a return.
  package func complete(
    _ result: LeaseReturn, _ lease: LeaseHandle, _ ending: LeaseEnding = .sound
  ) -> Bool {
    switch result {
    case .idle: return true
    case .mustWake:
      if table.core.claimWake() { unsafe post(wakeMessage) }
      return true
    case .mustSendHome:
      if ending == .sound, !isHere, handOverDirectly(lease.slot) { return true }
      send(home: lease.slot, .returned(ending))
      return true
    case .mustForward(let position):
      guard table.core.claimReturn(lease) else { return false }
      let node = unsafe messages + 2 * lease.slot + 1
      unsafe node.pointee.kind = .returned(ending)
      unsafe node.pointee.word = UInt(lease.rawValue)
      unsafe forward(node, to: position)
      return true
    case .stale: return false
    }
  }

  func send(home slot: Int, _ kind: PoolMessage.Kind) {
    if isHere, !state.isServing { return cameBackHere(slot, kind, loop.driver.now()) }
    let node = unsafe messages + 2 * slot
    unsafe node.pointee.kind = kind
    unsafe node.pointee.number = UInt32(slot)
    unsafe post(node)
  }
}
