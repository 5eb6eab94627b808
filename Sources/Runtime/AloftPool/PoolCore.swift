import AloftAtomics

/// The logic of one pool: waiters, and resources to open, check, lend and close.
///
/// Events in, actions out: each call appends actions to `actions`. Time and randomness are
/// arguments: `now` is in nanoseconds and never falls, `random` is one random number. One thread at
/// a time.
///
/// Idle resources, shared or kept by a loop, and lent ones look the same from here: `out`. A
/// resource comes home when it is returned while there are waiters, when it was recalled, or when
/// the engine fetches it (`seek`, `fetch`). Then it is, in this order of preference, closed,
/// checked, lent to the longest waiter, or shared. One that has been idle for long is parked, and
/// is checked whenever it comes home from there (`unparked`).
package struct PoolCore: ~Copyable {
  enum Phase: Equatable { case open, draining, drained }

  package internal(set) var limits: PoolLimits
  /// Counts only: `PoolCoordinator.statistics` adds the present state.
  package internal(set) var statistics = PoolStatistics()
  package var queue: WaiterQueue
  package internal(set) var breakers: [CircuitBreaker]
  /// Resources that are open, lent or not, and those that are being opened and closed.
  package internal(set) var openCount = 0
  package internal(set) var openingCount = 0
  package internal(set) var closingCount = 0
  var slots: [PoolSlot]
  /// Those of them that hold nothing: the first one is opened next.
  var vacant: SlotSet
  var recalledCount = 0
  var openPerUpstream: [Int]
  /// Attempts to open that take long.
  var slowCount = 0
  var slowPerUpstream: [Int]
  var phase = Phase.open
  var nextSweep: UInt64
  var drainsUntil = UInt64.max
  /// No deadline for opening, checking or closing is before this.
  var nextDue = UInt64.max
  /// No slot's `yieldsAt` is before this.
  var nextYield: UInt64 = .max
  var retries: OpenRetries = .init()
  /// The handler can check resources.
  var canCheck = false
  /// For each upstream: until then, doubt about one resource doesn't extend to the others.
  var trustedUntil: [UInt64]
  /// Parked resources that are being checked for waiters.
  var unparkingCount: Int = 0
  /// Requests that can't wait for a check have taken parked resources.
  package var lendsParked: Bool = false
  /// Resources that are opened without a request: `sizeMin`, or more until those that were closed
  /// on a doubt have been replaced. A request that can't wait opens none, so it would find none.
  var keptCount: Int

  /// `slots`: the most that there can be, after resizing.
  package init(limits: PoolLimits, slots: Int, now: UInt64) {
    precondition(limits.slots <= slots)
    self.limits = limits
    keptCount = limits.sizeMin
    self.slots = Array(repeating: PoolSlot(), count: slots)
    vacant = SlotSet(all: slots)
    queue = WaiterQueue(max: limits.waitersMax, now: now)
    breakers = Array(repeating: CircuitBreaker(limits.breaker), count: limits.upstreams)
    openPerUpstream = Array(repeating: 0, count: limits.upstreams)
    slowPerUpstream = openPerUpstream
    trustedUntil = Array(repeating: 0, count: limits.upstreams)
    nextSweep = .max
    planSweep(now)
  }

  // Some of these only read, and are `mutating` nevertheless: otherwise the compiler copies the
  // whole state for each call, half a kilobyte, and there are ten such calls per lease.

  package var waitingCount: Int { mutating get { queue.count } }
  package var slotsMax: Int { slots.count }
  package var isOpen: Bool { mutating get { phase == .open } }
  package var isDrained: Bool { phase == .drained }

  package var hasRecalled: Bool { mutating get { recalledCount > 0 } }

  /// Open resources that home wants back.
  package var recalledSlots: [Int] {
    slots.indices.filter { slots[$0].isRecalled && slots[$0].state == .out }
  }

  // MARK: Requests

  /// First call: opens the resources that are kept.
  package mutating func start(
    canCheck: Bool = true, now: UInt64, into actions: inout [PoolAction]
  ) {
    self.canCheck = canCheck
    planSweep(now)
    openWhatIsMissing(now, &actions)
  }

  /// `waiter` comes from `queue.reserve`; each is answered once, by `lend` or `refuse`. It has
  /// waited since `since`, on its way here.
  package mutating func leaseRequested(
    _ waiter: WaiterID, since: UInt64, deadline: UInt64, now: UInt64,
    into actions: inout [PoolAction]
  ) {
    if phase != .open { return refuse(waiter, .closed, &actions) }
    if queue.count >= limits.waitersMax {
      return refuse(
        waiter, .queueFull(waiting: queue.count, max: limits.waitersMax), &actions)
    }
    if let down = upstreamsDown(now) { return refuse(waiter, down, &actions) }
    queue.append(waiter, since: min(since, now), deadline: deadline)
    retries.lastRequestAt = now
    actions.append(.seek)
  }

  /// The usual case of `leaseRequested` in a busy pool, for a caller who knows that nothing is
  /// idle: no more can be opened, and so there is nothing to do but to wait. Else false, and
  /// nothing is done.
  package mutating func joinQueue(_ waiter: WaiterID, since: UInt64, deadline: UInt64) -> Bool {
    guard isSaturated else { return false }
    queue.append(waiter, since: since, deadline: deadline)
    return true
  }

  /// Whether `joinQueue` would succeed.
  package var isSaturated: Bool {
    mutating get {
      phase == .open && recalledCount == 0 && queue.count < limits.waitersMax
        && openCount >= limits.slots
    }
  }

  /// The answer to `seek`: all shared idle resources have come back. `loopsAsked`: loops that may
  /// keep more have been asked, and another `sought` follows their answers.
  package mutating func sought(
    loopsAsked: Bool, now: UInt64, into actions: inout [PoolAction]
  ) {
    if !loopsAsked { openWhatIsMissing(now, &actions) }
  }

  package mutating func leaseCancelled(
    _ waiter: WaiterID, now: UInt64, into actions: inout [PoolAction]
  ) {
    guard queue.isWaiting(waiter) else { return }
    statistics.waits.record(now.saturatingMinus(queue.remove(waiter)))
    statistics.cancelled += 1
    actions.append(.refuse(waiter, .cancelled))
  }

  /// Why waiting would be in vain, if it would.
  mutating func upstreamsDown(_ now: UInt64) -> PoolRefusal? {
    guard !limits.breaker.keepsTrying, openCount + openingCount + closingCount == 0 else {
      return nil
    }
    var soonest = UInt64.max
    var failures = 0
    for breaker in breakers {
      guard breaker.isDown(now: now) else { return nil }
      soonest = min(soonest, breaker.reopensAt ?? now)
      failures = max(failures, breaker.failures)
    }
    return .upstreamDown(failures: failures, retryIn: soonest - min(soonest, now))
  }

  mutating func refuse(
    _ waiter: WaiterID, _ why: PoolRefusal, _ actions: inout [PoolAction]
  ) {
    statistics.refused += 1
    actions.append(.refuse(waiter, why))
  }

  mutating func refuseAll(
    _ why: PoolRefusal, _ now: UInt64, _ actions: inout [PoolAction]
  ) {
    while let waiter = queue.first {
      statistics.waits.record(now.saturatingMinus(queue.remove(waiter)))
      refuse(waiter, why, &actions)
    }
  }

  // MARK: Resources that come home

  package mutating func cameBack(
    _ slot: Int, _ why: LeaseEnding, now: UInt64, into actions: inout [PoolAction]
  ) {
    precondition(slots[slot].state == .out, "slot \(slot) came back and was not out")
    slots[slot].isParked = false
    switch why {
    case .reclaimed:
      statistics.reclaimed += 1
      closeBroken(slot, now, &actions)
    case .broken, .lost:
      slots[slot].isDoubted = why == .lost
      doubtOthers(slot, now, &actions)
      closeBroken(slot, now, &actions)
    case .doubtful:
      slots[slot].isDoubted = true
      doubtOthers(slot, now, &actions)
      settle(slot, checks: true, now, &actions)
    case .sound where slots[slot].errand == .park:
      slots[slot].errand = .none
      if queue.count > 0 { return unparked(slot, now: now, into: &actions) }
      park(slot, now, &actions)
    case .sound:
      settle(slot, checks: slots[slot].errand == .check || limits.checksReturns, now, &actions)
    }
    openWhatIsMissing(now, &actions)
  }

  /// Whether a parked resource should be brought for the waiters.
  package var wantsParked: Bool { mutating get { queue.count > unparkingCount } }

  /// A parked resource has come home.
  package mutating func unparked(_ slot: Int, now: UInt64, into actions: inout [PoolAction]) {
    precondition(slots[slot].state == .out, "slot \(slot) was parked and was not out")
    slots[slot].isParked = false
    if mustClose(slot, now) {
      if queue.count > 0 { actions.append(.seek) }
      return close(slot, now, &actions)
    }
    // No waiter counts on one that is in doubt: a new resource may well come sooner.
    let isForWaiter: Bool = wantsParked && slots[slot].errand != .check
    slots[slot].idleCheck = isForWaiter ? .forWaiter : .inBackground
    if slots[slot].idleCheck == .forWaiter { unparkingCount += 1 }
    check(slot, within: limits.idleCheckMax, now, &actions)
  }

  /// A parked resource has come home to be used again: after its check it is shared, not parked.
  package mutating func reactivate(_ slot: Int, now: UInt64, into actions: inout [PoolAction]) {
    unparked(slot, now: now, into: &actions)
    if slots[slot].idleCheck == .inBackground { slots[slot].idleCheck = nil }
  }

  private mutating func park(_ slot: Int, _ now: UInt64, _ actions: inout [PoolAction]) {
    if mustClose(slot, now) { return close(slot, now, &actions) }
    setRecall(slot, limits.checksReturns || openCount > limits.sizeMax, &actions)
    slots[slot].isParked = true
    actions.append(.park(slot: slot))
  }

  /// Nanoseconds within which the end of an unused resource is taken for the upstream's refusal.
  private static var earlyEnd: UInt64 { 1_000_000_000 }

  /// A slot's resource has died: it is closed now if it is idle, or else when it comes home.
  /// `wasLent`: at any time since it was opened.
  package mutating func evict(
    _ slot: Int, wasLent: Bool, now: UInt64, into actions: inout [PoolAction]
  ) {
    let state: PoolSlot.State = slots[slot].state
    guard state != .vacant, state != .closing else { return }
    if state == .opening || !wasLent && now < slots[slot].openedAt &+ Self.earlyEnd {
      breakers[slots[slot].upstream].hold(now: now)
    }
    if state == .out { want(slot, .close, &actions) } else { slots[slot].errand = .close }
  }

  /// Whether a slot has a resource that is neither being opened nor being closed.
  package mutating func hasResource(_ slot: Int) -> Bool {
    slots[slot].state == .out || slots[slot].state == .checking
  }

  /// The usual case of `cameBack` in a busy pool, whose only action would be to lend a sound
  /// resource to the returned waiter. Else nil, and nothing is done.
  package mutating func handOver(_ slot: Int, now: UInt64) -> WaiterID? {
    guard phase == .open, !limits.checksReturns, openCount <= limits.sizeMax, !isSomethingMissing,
      slots[slot].isPlainlyOut, now < slots[slot].expiresAt
    else { return nil }
    return serveFirst(now)
  }

  private mutating func serveFirst(_ now: UInt64) -> WaiterID? {
    guard let waiter = queue.first else { return nil }
    statistics.waits.record(now.saturatingMinus(queue.remove(waiter)))
    statistics.waited += 1
    return waiter
  }

  /// A sound resource is at home.
  mutating func settle(
    _ slot: Int, checks: Bool, _ now: UInt64, _ actions: inout [PoolAction]
  ) {
    if mustClose(slot, now) {
      close(slot, now, &actions)
    } else if checks {
      check(slot, within: limits.checkMax, now, &actions)
    } else {
      place(slot, now, &actions)
    }
  }

  package mutating func checked(
    _ slot: Int, isSound: Bool, now: UInt64, into actions: inout [PoolAction]
  ) {
    slots[slot].checked()
    slots[slot].checkedAt = now
    if isSound { slots[slot].isDoubted = false }
    let purpose: PoolSlot.IdleCheck? = slots[slot].idleCheck.take()
    if purpose == .forWaiter { unparkingCount -= 1 }
    if isSound, purpose == .inBackground, queue.count == 0 {
      park(slot, now, &actions)
    } else if isSound {
      settle(slot, checks: false, now, &actions)
    } else {
      statistics.checksFailed += 1
      doubtOthers(slot, now, &actions)
      closeBroken(slot, now, &actions)
    }
    // Its waiter may need another parked one.
    if purpose == .forWaiter, wantsParked { actions.append(.seek) }
    openWhatIsMissing(now, &actions)
  }

  /// An upstream that was restarted has closed all connections to it: when one resource is in
  /// doubt, the others are checked before they are lent again. Unrelated errors look the same, so
  /// this happens at most once a second.
  private mutating func doubtOthers(
    _ slot: Int, _ now: UInt64, _ actions: inout [PoolAction]
  ) {
    let upstream = slots[slot].upstream
    guard canCheck, phase == .open, now >= trustedUntil[upstream] else { return }
    trustedUntil[upstream] = now &+ 1_000_000_000
    for other in slots.indices
    where other != slot && slots[other].state == .out && slots[other].upstream == upstream
      && slots[other].errand != .close
    {
      want(other, .check, &actions)
    }
  }

  private mutating func mustClose(_ slot: Int, _ now: UInt64) -> Bool {
    if phase != .open || slots[slot].errand == .close || now >= slots[slot].expiresAt {
      return true
    }
    // Beyond `sizeMax` it stays open only for waiters, and only within `overflowMax`.
    let allowed = limits.sizeMax + (queue.count > 0 ? limits.overflowMax : 0)
    return openCount > allowed
  }

  private mutating func check(
    _ slot: Int, within limit: UInt64, _ now: UInt64, _ actions: inout [PoolAction]
  ) {
    slots[slot].errand = .none
    slots[slot].check()
    setDue(slot, limit, now)
    actions.append(.check(slot: slot))
  }

  /// To the longest waiter, or to the shared idle ones.
  private mutating func place(_ slot: Int, _ now: UInt64, _ actions: inout [PoolAction]) {
    slots[slot].isReclaiming = false
    setRecall(slot, limits.checksReturns || openCount > limits.sizeMax, &actions)
    guard let waiter = serveFirst(now) else { return actions.append(.shareIdle(slot: slot)) }
    actions.append(.lend(slot: slot, to: waiter))
  }

  mutating func setRecall(_ slot: Int, _ isWanted: Bool, _ actions: inout [PoolAction]) {
    guard slots[slot].isRecalled != isWanted else { return }
    slots[slot].isRecalled = isWanted
    recalledCount += isWanted ? 1 : -1
    actions.append(.recall(slot: slot, isWanted))
  }

  /// What has broken a resource may well make its close hang, too.
  private mutating func closeBroken(_ slot: Int, _ now: UInt64, _ actions: inout [PoolAction]) {
    if slots[slot].isDoubted {
      keptCount = max(keptCount, min(openCount + openingCount, limits.sizeMax))
    }
    close(slot, now, &actions)
    yieldSoon(slot, now)
  }

  mutating func yieldSoon(_ slot: Int, _ now: UInt64) {
    guard limits.idleCheckMax > 0 else { return }
    slots[slot].yieldsAt = now &+ limits.idleCheckMax
    nextYield = min(nextYield, slots[slot].yieldsAt)
  }

  private mutating func close(
    _ slot: Int, _ now: UInt64, _ actions: inout [PoolAction]
  ) {
    setRecall(slot, false, &actions)
    slots[slot].close()
    setDue(slot, limits.checkMax, now)
    openCount -= 1
    closingCount += 1
    openPerUpstream[slots[slot].upstream] -= 1
    actions.append(.close(slot: slot))
  }

  package mutating func closed(
    _ slot: Int, now: UInt64, into actions: inout [PoolAction]
  ) {
    slots[slot].closed()
    vacant.insert(slot)
    closingCount -= 1
    statistics.closed += 1
    openWhatIsMissing(now, &actions)
    if queue.count > 0, let down = upstreamsDown(now) { refuseAll(down, now, &actions) }
    endDrainIfEmpty(&actions)
  }
}
