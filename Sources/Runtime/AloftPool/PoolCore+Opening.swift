// Opening resources, draining, resizing, and calls that take too long.
extension PoolCore {
  /// Opens one for each waiter that has none under way, within the limits, and up to `keptCount`.
  mutating func openWhatIsMissing(_ now: UInt64, _ actions: inout [PoolAction]) {
    if isSomethingMissing { openMissing(now, &actions) }
    if openingCount + closingCount > 0 { relieveWaiters(now, &actions) }
  }

  // Separate, because the condition is evaluated with each hand-over and seldom true.
  @inline(never)
  private mutating func openMissing(_ now: UInt64, _ actions: inout [PoolAction]) {
    while isSomethingMissing, let upstream = upstreamToAsk(now),
      let slot = vacant.first
    {
      open(slot, at: upstream, now, &actions)
    }
  }

  /// Opens a resource for an event loop although nobody waits. The pool can do without it, so this
  /// happens only within `sizeMax`, one at a time, and at an upstream that hasn't failed.
  package mutating func openAhead(for loop: Int, now: UInt64, into actions: inout [PoolAction]) {
    guard phase == .open, openingCount == 0, openCount + closingCount < limits.sizeMax,
      let slot: Int = vacant.first
    else { return }
    let healthy: [Int] = breakers.indices.filter {
      breakers[$0].failures == 0 && breakers[$0].permits(now: now)
    }
    let least: Int? = healthy.min { openPerUpstream[$0] < openPerUpstream[$1] }
    guard let least else { return }
    open(slot, at: least, now, &actions)
    slots[slot].openedFor = loop
  }

  /// The event loop on which a slot's resource should be opened; nil for the next in turn. Waiters
  /// get only their loop's share, or one burst would leave the other loops without any for good.
  package mutating func assignLoop(to slot: Int, wanted: Int?, loops: Int) -> Int? {
    if let ahead: Int = slots[slot].openedFor { return ahead }
    guard let wanted else { return nil }
    let owned: Int = slots.count { $0.openedFor == wanted && $0.state != .vacant }
    if owned * loops < limits.sizeMax { slots[slot].openedFor = wanted }
    return slots[slot].openedFor
  }

  mutating func open(_ slot: Int, at upstream: Int, _ now: UInt64, _ actions: inout [PoolAction]) {
    if openCount + openingCount + closingCount >= limits.sizeMax { statistics.overflowed += 1 }
    slots[slot].open()
    vacant.remove(slot)
    setDue(slot, limits.openMax, now)
    slots[slot].upstream = upstream
    slots[slot].begunAt = now
    slots[slot].retries = 0
    slots[slot].openedFor = nil
    retries.lastAttemptAt = now
    if openingCount == 0 { retries.openingSince = now }
    if limits.upstreams > 1 {
      slots[slot].slowAt = now &+ Self.slowOpening
      nextDue = min(nextDue, slots[slot].slowAt)
    }
    breakers[upstream].began(now: now)
    openingCount += 1
    openPerUpstream[upstream] += 1
    actions.append(.open(slot: slot, upstream: upstream))
  }

  /// Whether one more would be opened, if an upstream allows an attempt.
  @inline(__always)
  var isSomethingMissing: Bool {
    let open = openCount + openingCount + closingCount
    let forWaiters =
      open < limits.sizeMax + limits.overflowMax
      && queue.count > openingCount - slowCount + unparkingCount
    let toKeep = openCount + openingCount < keptCount && open < limits.sizeMax
    return phase == .open && (forWaiters || toKeep)
  }

  /// Nanoseconds after which waiters no longer count on an attempt, if there is another upstream to
  /// ask: as long as between a host's addresses (RFC 8305, 8).
  private static var slowOpening: UInt64 { 250_000_000 }

  /// Of those that allow an attempt, the upstream with the fewest open resources; one with a slow
  /// attempt last, and never to make up for a slow attempt.
  private func upstreamToAsk(_ now: UInt64) -> Int? {
    func rank(_ index: Int) -> (Int, Int) {
      (min(slowPerUpstream[index], 1), openPerUpstream[index])
    }
    var best: Int?
    let isLastResort: Bool = isLastResort
    for index in breakers.indices
    where breakers[index].permits(now: now, isLastResort: isLastResort) {
      if best == nil || rank(index) < rank(best!) { best = index }
    }
    guard let best, slowPerUpstream[best] > 0 else { return best }
    return isOnlyForSlow ? nil : best
  }

  /// Whether another attempt would only make up for a slow one.
  var isOnlyForSlow: Bool {
    queue.count <= openingCount + unparkingCount && openCount + openingCount >= keptCount
  }

  /// Whether suspended upstreams are tried all the same, because no other one works.
  var isLastResort: Bool {
    limits.breaker.keepsTrying
      && breakers.indices.allSatisfy { breakers[$0].failures > 0 || slowPerUpstream[$0] > 0 }
  }

  mutating func setSlow(_ slot: Int, _ isSlow: Bool) {
    slots[slot].slowAt = .max
    guard slots[slot].isSlow != isSlow else { return }
    slots[slot].isSlow = isSlow
    slowCount += isSlow ? 1 : -1
    slowPerUpstream[slots[slot].upstream] += isSlow ? 1 : -1
  }

  package mutating func opened(
    _ slot: Int, now: UInt64, random: UInt64, into actions: inout [PoolAction]
  ) {
    setSlow(slot, false)
    slots[slot].opened()
    timeOpening(slot, now)
    openingCount -= 1
    openCount += 1
    if openCount >= keptCount { keptCount = limits.sizeMin }
    statistics.opened += 1
    breakers[slots[slot].upstream].succeeded()
    slots[slot].checkedAt = now
    slots[slot].openedAt = now
    slots[slot].seenSince = now
    if limits.lifetimeMax > 0 {
      let spread = limits.lifetimeMax / 1_000 * limits.lifetimeJitter
      slots[slot].expiresAt = now &+ limits.lifetimeMax &- (spread == 0 ? 0 : random % spread)
    }
    // Just opened: no need to check it.
    settle(slot, checks: false, now, &actions)
    openWhatIsMissing(now, &actions)
  }

  package mutating func openFailed(
    _ slot: Int, now: UInt64, random: UInt64, into actions: inout [PoolAction]
  ) {
    setSlow(slot, false)
    slots[slot].openFailed()
    slots[slot].errand = .none
    vacant.insert(slot)
    openingCount -= 1
    statistics.openFailures += 1
    let upstream = slots[slot].upstream
    openPerUpstream[upstream] -= 1
    breakers[upstream].failed(now: now, random: random)
    openWhatIsMissing(now, &actions)
    // Nothing is open, and nothing will be for a while: waiting would be in vain.
    if let down = upstreamsDown(now) { refuseAll(down, now, &actions) }
    endDrainIfEmpty(&actions)
  }

  // MARK: The end

  /// Refuses the waiters, closes resources that come home, and takes lent ones back at `deadline`,
  /// unless that is 0. `drained` follows when nothing is open.
  package mutating func drain(
    deadline: UInt64, now: UInt64, into actions: inout [PoolAction]
  ) {
    if phase == .drained { return actions.append(.drained) }
    // 0: an earlier deadline has passed.
    if deadline > 0 { drainsUntil = min(drainsUntil, deadline) }
    guard phase == .open else { return }
    phase = .draining
    actions.append(.shut)
    refuseAll(.closed, now, &actions)
    bringHome(&actions)
    endDrainIfEmpty(&actions)
  }

  mutating func bringHome(_ actions: inout [PoolAction]) {
    for slot in slots.indices where slots[slot].state == .out {
      setRecall(slot, true, &actions)
      actions.append(.fetch(slot: slot))
    }
  }

  /// Brings these home, from where they are shared with all threads.
  package mutating func fetch(_ idle: [Int], into actions: inout [PoolAction]) {
    for slot in idle where slots[slot].isPlainlyOut && !slots[slot].isParked {
      setRecall(slot, true, &actions)
      actions.append(.fetch(slot: slot))
    }
  }

  mutating func endDrainIfEmpty(_ actions: inout [PoolAction]) {
    guard phase == .draining, openCount + openingCount + closingCount == 0 else { return }
    phase = .drained
    actions.append(.drained)
  }

  // MARK: Calls that take too long

  /// Sets the deadline of opening, checking or closing a slot's resource; `limit` 0 for none.
  mutating func setDue(_ slot: Int, _ limit: UInt64, _ now: UInt64) {
    var due = limit == 0 ? UInt64.max : now &+ limit
    // A pool that drains has little time left, or none.
    if phase != .open, drainsUntil == 0 { due = min(due, now &+ Self.lastCloseMax) }
    slots[slot].dueAt = due
    nextDue = min(nextDue, due)
  }

  /// A slot's reset or close waits for blocking work, which may hang. Requests don't wait long.
  package mutating func putOffCall(_ slot: Int, now: UInt64) {
    if slots[slot].state == .checking { return setDue(slot, limits.idleCheckMax, now) }
    yieldSoon(slot, now)
  }

  /// That call is made now, and has its whole time.
  package mutating func beganCall(_ slot: Int, now: UInt64) { setDue(slot, limits.checkMax, now) }

  /// The time for closing a resource when a drain is overdue.
  private static var lastCloseMax: UInt64 { 1_000_000_000 }

  /// A slot's call was abandoned: its outcome will not be reported.
  package mutating func abandoned(
    _ slot: Int, now: UInt64, random: UInt64, into actions: inout [PoolAction]
  ) {
    switch slots[slot].state {
    case .opening: openFailed(slot, now: now, random: random, into: &actions)
    case .checking: checked(slot, isSound: false, now: now, into: &actions)
    case .closing: closed(slot, now: now, into: &actions)
    case .vacant, .out: preconditionFailure("slot \(slot) was given up in \(slots[slot].state)")
    }
  }

  /// The option that limits the time of the call which is under way in a slot.
  package func timeLimitName(of slot: Int) -> String {
    slots[slot].state == .opening ? "openMax" : "checkMax"
  }

  /// Changes the sizes. Surplus resources are closed as they come home, idle ones first.
  package mutating func resize(
    sizeMin: Int, sizeMax: Int, overflowMax: Int, now: UInt64, into actions: inout [PoolAction]
  ) {
    precondition(sizeMax + overflowMax <= slots.count && sizeMin <= sizeMax)
    let isReplacing: Bool = keptCount > limits.sizeMin && openCount < sizeMax
    keptCount = max(sizeMin, isReplacing ? min(keptCount, sizeMax) : 0)
    limits.sizeMin = sizeMin
    limits.sizeMax = sizeMax
    limits.overflowMax = overflowMax
    guard phase == .open else { return }
    if openCount > sizeMax { bringHome(&actions) }
    openWhatIsMissing(now, &actions)
  }
}
