import AloftAtomics
import AloftPool

/// Carries out the actions of the pool's logic, on the home's thread.
extension PoolCoordinator {
  func admit(_ waiter: PoolWaiter, _ now: UInt64) {
    let id = core.queue.reserve(context: waiter.passRetained())
    waiter.index = id.index
    waiter.generation = id.generation
    if state.isSharedIdleEmpty, state.hasAskedLoops,
      core.joinQueue(id, since: min(waiter.since, now), deadline: waiter.deadline)
    {
      return
    }
    core.leaseRequested(
      id, since: waiter.since, deadline: waiter.deadline, now: now, into: &state.actions)
  }

  func answer(_ id: WaiterID) -> PoolWaiter {
    let address = core.queue.release(id)
    endWaiting()
    return PoolWaiter.takeRetained(at: address)
  }

  /// Once for each time that the gate was closed.
  @inline(__always)
  func endWaiting() {
    // The gate is open again: from now on loops may keep resources that home doesn't know of.
    if table.core.endWaiting() { (state.hasAskedLoops, state.isSharedIdleEmpty) = (false, false) }
  }

  /// Carries out the actions, and those that result from them, as far as the budget allows.
  @inline(__always)
  func perform(_ now: UInt64) {
    while !state.actions.isEmpty || state.wantsSeek, !state.budget.isSpent {
      state.beginPerforming()
      performGathered(now)
    }
  }

  @inline(never)
  func performGathered(_ now: UInt64) {
    while state.performed < state.performing.count {
      if state.budget.isSpent { return }
      state.performed += 1
      perform(state.performing[state.performed - 1], now)
    }
    state.performed = 0
    state.performing.removeAll(keepingCapacity: true)
    if state.wantsSeek, state.actions.isEmpty {
      state.wantsSeek = false
      seek(now)
    }
  }

  private func perform(_ action: PoolAction, _ now: UInt64) {
    switch action {
    case .open(let slot, let upstream):
      calling(.poolOpen) { handler.open(slot, upstream: upstream) }
      state.budget.count(on: loop)
    case .retry(let slot, let upstream, let rank, let isRequired):
      calling(.poolOpen) {
        handler.retry(slot, upstream: upstream, rank: rank, isRequired: isRequired)
      }
      state.budget.count(on: loop)
    case .close(let slot):
      state.doubted.remove(slot)
      calling(.poolClose) { handler.close(slot) }
      state.budget.count(on: loop)
    case .check(let slot):
      watches[slot]?.beginCheck()
      let resets: Bool = state.doubted.remove(slot) != nil
      calling(.poolCheck) { resets ? handler.reset(slot) : handler.check(slot) }
      state.budget.count(on: loop)
    case .lend(let slot, let id): lend(slot, to: id)
    case .refuse(let id, let refusal):
      let waiter: PoolWaiter = answer(id)
      if case .queueFull = refusal {
        loop.limits.report("waitersMax", "pool \(name) has rejected a request for a lease")
      }
      calling(.leased) { waiter.refused(refusal) }
      state.budget.count(on: loop)
    case .shareIdle(let slot):
      state.isSharedIdleEmpty = false
      if table.core.shareIdle(slot) == .mustWake { state.wantsSeek = true }
    case .park(let slot):
      state.isSharedIdleEmpty = false
      parked.insert(slot)
    case .recall(let slot, let isWanted): table.core.setRecall(slot, isWanted)
    case .fetch(let slot):
      if table.core.takeHome(slot) {
        core.cameBack(slot, .sound, now: now, into: &state.actions)
      } else if parked.take(slot) {
        core.unparked(slot, now: now, into: &state.actions)
      } else {
        askLoops(now)
      }
    case .reclaim(let slot): reclaim(slot, now)
    case .yield(let slot):
      if handler.overlapsCalls { abandon(slot, at: "idleCheckMax", now) }
    case .abandon(let slot): abandon(slot, at: core.timeLimitName(of: slot), now)
    case .seek: state.wantsSeek = true
    case .shut: table.core.setShut(true)
    case .drained: drained()
    }
  }

  /// Gives up the call that is under way in a slot, because the option `limit` is exceeded.
  private func abandon(_ slot: Int, at limit: String, _ now: UInt64) {
    guard handler.abandon(slot) else { return }
    if core.isOpen {
      loop.limits.report(limit, "pool \(name) has given up a resource that was too slow to answer")
    }
    core.abandoned(slot, now: now, random: random.next(), into: &state.actions)
  }

  /// A task of this loop that gets a resource runs before the loop's other tasks, because the
  /// resource is idle until it runs.
  func lend(_ slot: Int, to id: WaiterID) {
    let lease = LeaseHandle(pool: number, slot: slot, generation: table.core.lend(slot).generation)
    let waiter = answer(id)
    guard isHere else { return waiter.granted(lease.rawValue) }
    loop.scheduler.beginHandOver()
    calling(.leased) { waiter.granted(lease.rawValue) }
    loop.scheduler.endHandOver()
    state.budget.count(on: loop)
  }

  @inline(__always)
  private func calling(_ kind: LoopCall.Kind, _ body: () -> Void) {
    loop.activity.during(LoopCall(kind, UInt64(truncatingIfNeeded: number)), body)
  }

  // MARK: Finding idle resources

  private func seek(_ now: UInt64) {
    if !state.isSharedIdleEmpty || core.hasRecalled || !core.isOpen { takeSharedIdle(now) }
    guard core.waitingCount > 0 else { return }
    if !state.hasAskedLoops {
      state.hasAskedLoops = true
      askLoops(now)
    }
    finishSeeking(now)
  }

  /// Has parked resources checked for the remaining waiters, before any is opened for them.
  private func finishSeeking(_ now: UInt64) {
    while core.wantsParked, let slot = parked.takeAny() {
      core.unparked(slot, now: now, into: &state.actions)
    }
    core.sought(loopsAsked: state.asked.contains { $0.keptSome }, now: now, into: &state.actions)
  }

  /// Brings home shared idle resources, as long as there are waiters or home wants them.
  func takeSharedIdle(_ now: UInt64) {
    while core.waitingCount > 0 || !core.isOpen {
      guard let slot = table.core.takeHome() else {
        // The waiters closed the gate before this look.
        state.isSharedIdleEmpty = parked.isEmpty
        break
      }
      core.cameBack(slot, .sound, now: now, into: &state.actions)
    }
    guard core.hasRecalled else { return }
    for slot in core.recalledSlots where table.core.takeHome(slot) {
      core.cameBack(slot, .sound, now: now, into: &state.actions)
    }
  }

  /// Has every loop send home the kept resources that home wants.
  private func askLoops(_ now: UInt64) {
    for position in loops.indices {
      if position == loop.position {
        table.core.flush(position) {
          core.cameBack($0, .sound, now: now, into: &state.actions)
        }
        continue
      }
      let isNew = table.core.requestFlush(of: position)
      if table.core.keptCount(by: position) > 0 { state.asked[position].keptSome = true }
      if state.asked[position].isUnderWay {
        // It may have begun to answer an earlier request before it could see this one.
        if isNew { state.asked[position].again = true }
      } else if isNew {
        ask(position)
      }
    }
  }

  private func ask(_ position: Int) {
    state.asked[position].isUnderWay = true
    loops[position].executeSurely {
      self.table.core.flush(position) { self.send(home: $0, .returned(.sound)) }
      let node = unsafe self.answerMessage(position)
      unsafe node.pointee.kind = .flushed
      unsafe node.pointee.number = UInt32(position)
      unsafe self.post(node)
    }
  }

  func loopAnswered(_ position: Int, _ now: UInt64) {
    let again = state.asked[position].again
    state.asked[position] = State.LoopAsked()
    if again {
      state.asked[position].keptSome = true
      return ask(position)
    }
    finishSeeking(now)
  }

  private func reclaim(_ slot: Int, _ now: UInt64) {
    let observed = table.core.observe(slot)
    guard observed.isLent else { return }
    // A drain takes leases back at the deadline that the program has given to it.
    if core.isOpen {
      loop.limits.report("leaseMax", "pool \(name) has taken a resource back from its borrower")
    }
    let lease = LeaseHandle(pool: number, slot: slot, generation: observed.generation)
    let result =
      position == loop.position
      ? table.core.sendHome(lease, on: loop.position) : table.core.sendHome(lease)
    if result == .mustSendHome {
      noteReclaimed(slot)
      core.cameBack(slot, .reclaimed, now: now, into: &state.actions)
    } else {
      _ = complete(result, lease, .reclaimed)
    }
  }

  func noteReclaimed(_ slot: Int) {
    users.tookBack(slot)
    handler.reclaimed(slot)
  }

  // MARK: Outcomes of opening, closing and checking; any thread

  package func opened(_ slot: Int) { send(home: slot, .opened) }
  package func openFailed(_ slot: Int) { send(home: slot, .openFailed) }
  package func closed(_ slot: Int) { send(home: slot, .closed) }
  package func checked(_ slot: Int, isSound: Bool) {
    let hasReadAll: Bool = watches[slot]?.endCheck() ?? true
    send(home: slot, .checked(isSound: isSound && hasReadAll))
  }

  // MARK: Time

  /// One timer of the loop for all deadlines of the logic, moved only when it would be late.
  func keepTime(_ now: UInt64) {
    guard let next = core.nextDeadline(), next < state.timerAt else { return }
    if let timer { loop.timers.cancel(timer) }
    // Rounded up: a timer that is early finds nothing to do, and would be set again at once.
    let wait = next > now ? (next - now - 1) / nanosecondsPerTick + 1 : 0
    state.timerAt = next
    timer = loop.timers.start(afterMilliseconds: wait) {
      [unowned self] in timeIsUp()
    }
    // No timer is left: the next event at home tries again.
    if timer == nil { state.timerAt = .max }
  }

  private func timeIsUp() {
    access.makeExclusive()
    timer = nil
    state.timerAt = .max
    onHome { home, now in
      home.core.lendsParked = home.parked.wasLentFrom
      home.core.advance(now: now, into: &home.state.actions) { slot in
        let seen = home.table.core.observe(slot)
        let word: UInt64 = 2 * seen.generation + (seen.isLent ? 1 : 0)
        return (word, seen.isIdle, seen.isLent, seen.isParked)
      }
    }
  }

  private func drained() {
    loop.notes.pools.remove(self)
    let told = whenDrained
    whenDrained = []
    for drain in told { drain.then() }
    // A second drain is answered as well, but the handler is called only once.
    guard !state.isHandlerThrough else { return }
    state.isHandlerThrough = true
    users.detach()
    handler.drained()
    if state.hasEnded { return }
    if let timer { loop.timers.cancel(timer) }
    timer = nil
    letGo()
  }
}
