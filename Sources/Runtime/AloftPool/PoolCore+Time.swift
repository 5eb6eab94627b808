import AloftAtomics

/// What a look at a slot shows. `word` changes with every lease and return, and with nothing else.
/// A parked resource is also idle.
package typealias SlotObservation = (word: UInt64, isIdle: Bool, isLent: Bool, isParked: Bool)

// Deadlines. Leases aren't timed individually: from time to time home looks at each slot, and a
// slot that hasn't changed between two looks was neither lent nor returned in between.
extension PoolCore {
  /// The least interval between two looks, which are otherwise a quarter of the shortest limit
  /// apart.
  private static var sweepMin: UInt64 { 1_000_000 }

  private var sweepEvery: UInt64? {
    let limits = [self.limits.idleMax, self.limits.leaseMax, self.limits.checkEvery]
    let shortest = (limits + [self.limits.lifetimeMax]).filter { $0 > 0 }.min()
    let intervals: [UInt64?] = [shortest.map { $0 / 4 }, parkAfter]
    return intervals.compactMap { $0 }.min().map { max($0, Self.sweepMin) }
  }

  /// For how long a resource has to be seen idle before it is parked. It may have been idle for as
  /// long again when it was first seen.
  private var parkAfter: UInt64? {
    canCheck && limits.checkAfterIdle > 0 ? limits.checkAfterIdle / 2 : nil
  }

  /// The longest interval between checks of a parked resource, in nanoseconds.
  private static var parkedCheckIntervalMax: UInt64 { 30_000_000_000 }

  /// Whether an idle resource is to be checked though nobody waits for it. The intervals of a
  /// parked one grow, so that a quiet pool leaves its upstream alone.
  /// - Parameter spare: how many more parked ones may be taken for a check.
  private func isCheckDue(
    _ slot: Int, idleFor idle: UInt64, spare: inout Int, _ now: UInt64
  ) -> Bool {
    let unchecked: UInt64 = now.saturatingMinus(slots[slot].checkedAt)
    if limits.checkEvery > 0, unchecked >= limits.checkEvery { return true }
    guard slots[slot].isParked, spare > 0 else { return false }
    let interval: UInt64 = lendsParked ? 0 : min(idle / 2, Self.parkedCheckIntervalMax)
    guard min(unchecked, idle) >= max(interval, limits.checkAfterIdle) else { return false }
    spare -= 1
    return true
  }

  /// Why a waiter's time has run out.
  private mutating func refusal(waited: UInt64, _ now: UInt64) -> PoolRefusal {
    guard limits.breaker.keepsTrying, openCount == 0, breakers.allSatisfy(\.hasTripped) else {
      statistics.timedOut += 1
      return .timedOut(waited: waited)
    }
    statistics.refused += 1
    let next: UInt64 = breakers.compactMap { $0.asksAgainAt(isLastResort: true) }.min() ?? now
    return .upstreamDown(
      failures: breakers.map(\.failures).max() ?? 0, retryIn: next.saturatingMinus(now))
  }

  mutating func planSweep(_ now: UInt64) {
    nextSweep = sweepEvery.map { now &+ $0 } ?? .max
  }

  /// When `advance` has to be called next; nil if it need not be. After an `advance` this is always
  /// later than the time given to it.
  package mutating func nextDeadline() -> UInt64? {
    if phase == .drained { return nil }
    var next = min(nextSweep, nextDue)
    if drainsUntil > 0 { next = min(next, drainsUntil) }
    if let wait = queue.nextDeadline { next = min(next, wait) }
    if openingCount + closingCount > 0 { next = min(next, nextRelief()) }
    // Only if a probe would follow: otherwise this deadline would stay in the past.
    if isSomethingMissing {
      let (isForSlow, isLastResort) = (isOnlyForSlow, isLastResort)
      for index in breakers.indices where !isForSlow || slowPerUpstream[index] == 0 {
        next = min(next, breakers[index].asksAgainAt(isLastResort: isLastResort) ?? .max)
      }
    }
    return next == .max ? nil : next
  }

  /// `observe` looks at a slot.
  package mutating func advance(
    now: UInt64, into actions: inout [PoolAction],
    observe: (Int) -> SlotObservation
  ) {
    while let waiter = queue.popDue(now: now) {
      let waited = now.saturatingMinus(queue.remove(waiter))
      statistics.waits.record(waited)
      retries.lastTimeoutAt = now
      actions.append(.refuse(waiter, refusal(waited: waited, now)))
    }
    if now >= nextSweep {
      // Those that will be closed as soon as they come home.
      var leaving = slots.count { $0.state == .out && $0.errand == .close }
      // A request that can't wait must find a resource in a pool that has idle ones.
      var spare: Int = slots.indices.count { slots[$0].isParked && observe($0).isParked } / 2
      for slot in slots.indices where slots[slot].state == .out {
        let left = slots[slot].errand == .close
        sweep(slot, now, &actions, observe(slot), leaving: leaving, spare: &spare)
        if !left, slots[slot].errand == .close { leaving += 1 }
      }
      planSweep(now)
    }
    if drainsUntil > 0, now >= drainsUntil {
      // Over, from now on.
      drainsUntil = 0
      for slot in slots.indices {
        switch slots[slot].state {
        case .out: reclaim(slot, &actions)
        case .opening, .checking: slots[slot].dueAt = now
        case .closing: setDue(slot, limits.checkMax, now)
        case .vacant: break
        }
      }
      nextDue = now
    }
    if now >= nextDue { giveUp(now, &actions) }
    openWhatIsMissing(now, &actions)
  }

  private mutating func giveUp(_ now: UInt64, _ actions: inout [PoolAction]) {
    nextDue = .max
    for slot in slots.indices where slots[slot].slowAt != .max {
      if now >= slots[slot].slowAt { setSlow(slot, true) }
      nextDue = min(nextDue, slots[slot].slowAt)
    }
    for slot in slots.indices where slots[slot].dueAt != .max {
      if now >= slots[slot].dueAt {
        // Only once, because its outcome may be on the way.
        slots[slot].dueAt = .max
        actions.append(.abandon(slot: slot))
      } else {
        nextDue = min(nextDue, slots[slot].dueAt)
      }
    }
  }

  private mutating func sweep(
    _ slot: Int, _ now: UInt64, _ actions: inout [PoolAction],
    _ found: SlotObservation, leaving: Int, spare: inout Int
  ) {
    if slots[slot].seen != found.word {
      slots[slot].seen = found.word
      slots[slot].seenSince = now
      slots[slot].isReclaiming = false
      slots[slot].isParked = slots[slot].isParked && found.isParked
    }
    let unchanged = now.saturatingMinus(slots[slot].seenSince)
    // Also past its lifetime: it is closed when it comes back, which it may never do.
    if found.isLent, limits.leaseMax > 0, unchanged >= limits.leaseMax {
      reclaim(slot, &actions)
    } else if now >= slots[slot].expiresAt {
      want(slot, .close, &actions)
    } else if found.isIdle, limits.idleMax > 0, unchanged >= limits.idleMax,
      openCount - leaving > limits.sizeMin
    {
      // A pool that has too many needs no replacement.
      keptCount = limits.sizeMin
      want(slot, .close, &actions)
    } else if found.isIdle, isCheckDue(slot, idleFor: unchanged, spare: &spare, now) {
      want(slot, .check, &actions)
    } else if found.isIdle, !found.isParked, slots[slot].errand == .none, let parkAfter,
      min(unchanged, now.saturatingMinus(slots[slot].checkedAt)) >= parkAfter
    {
      want(slot, .park, &actions)
    }
  }

  mutating func want(
    _ slot: Int, _ errand: PoolSlot.Errand, _ actions: inout [PoolAction]
  ) {
    guard slots[slot].errand != errand, slots[slot].errand != .close else { return }
    slots[slot].errand = errand
    setRecall(slot, true, &actions)
    actions.append(.fetch(slot: slot))
  }

  private mutating func reclaim(_ slot: Int, _ actions: inout [PoolAction]) {
    guard !slots[slot].isReclaiming else { return }
    slots[slot].isReclaiming = true
    actions.append(.reclaim(slot: slot))
  }
}
