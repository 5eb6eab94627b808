import AloftAtomics

/// When a pool stops counting on its attempts to open a resource. Times are nanoseconds.
///
/// An attempt whose packets were dropped learns of the upstream's return only when TCP repeats
/// them, up to a minute later. One that is merely slow looks the same, and so isn't given up.
struct OpenRetries {
  var lastAttemptAt: UInt64 = 0
  var lastRequestAt: UInt64 = 0
  var lastTimeoutAt: UInt64 = 0
  /// Since when attempts have been under way, and no first one has succeeded.
  var openingSince: UInt64 = 0
  /// The duration of the quickest success. A slot with several attempts gives no measurement,
  /// because it isn't known which of them has succeeded (Karn's algorithm).
  var quickest: UInt64?
  /// The upstream of the last retry.
  var upstream: Int = 0

  /// When the next retry is due, if requests still wait then.
  func due(after interval: UInt64) -> UInt64? {
    if let quickest { return lastAttemptAt &+ max(interval, 2 &* quickest) }
    // Opening may always take this long, so only a request that finds it overdue gets a retry.
    let wantedAt: UInt64 = max(lastRequestAt, lastTimeoutAt)
    guard wantedAt > lastAttemptAt, wantedAt >= openingSince &+ interval else { return nil }
    return lastAttemptAt &+ interval
  }

  /// Whether waiting has already failed a request. Until then a program that may rely on the
  /// pool's size is spared a second attempt in a slot.
  func isOutage(interval: UInt64, now: UInt64) -> Bool {
    lastTimeoutAt > openingSince && now >= openingSince &+ 2 &* interval
  }
}

// Requests that wait behind calls which may hang.
extension PoolCore {
  /// When `relieveWaiters` has something to do; `.max` for never.
  @inline(never)
  mutating func nextRelief() -> UInt64 { min(nextRetry() ?? .max, lacksSlot() ? nextYield : .max) }

  @inline(never)
  mutating func relieveWaiters(_ now: UInt64, _ actions: inout [PoolAction]) {
    if let due: UInt64 = nextRetry(), now >= due { retry(now, &actions) }
    guard now >= nextYield, lacksSlot() else { return }
    nextYield = .max
    for slot in slots.indices where slots[slot].state == .closing && slots[slot].dueAt != .max {
      if now >= slots[slot].yieldsAt {
        slots[slot].yieldsAt = .max
        actions.append(.yield(slot: slot))
      } else {
        nextYield = min(nextYield, slots[slot].yieldsAt)
      }
    }
  }

  private mutating func isFull() -> Bool { openCount + openingCount + closingCount >= limits.slots }

  private mutating func lacksSlot() -> Bool {
    closingCount > 0 && queue.count > openingCount + unparkingCount && isFull()
  }

  private mutating func nextRetry() -> UInt64? {
    guard limits.openRetry > 0, openingCount > 0, queue.count > unparkingCount else { return nil }
    return retries.due(after: limits.openRetry)
  }

  /// Upstreams take turns. Without a vacant slot, all retries of one upstream share a slot, so that
  /// the others are left alone.
  private mutating func retry(_ now: UInt64, _ actions: inout [PoolAction]) {
    retries.lastAttemptAt = now
    var best: (rank: Int, slot: Int)?
    for slot in slots.indices where slots[slot].state == .opening {
      let upstream: Int = slots[slot].upstream
      guard limits.breaker.keepsTrying || now >= breakers[upstream].reopensAt ?? 0 else { continue }
      let turn: Int = (upstream + limits.upstreams - retries.upstream - 1) % limits.upstreams
      let rank: Int = 2 * turn + (slots[slot].retries > 0 ? 0 : 1)
      if rank <= best?.rank ?? .max { best = (rank, slot) }
    }
    guard let slot: Int = best?.slot else { return }
    let upstream: Int = slots[slot].upstream
    retries.upstream = upstream
    if !isFull(), breakers[upstream].permits(now: now), let vacant: Int = vacant.first {
      return open(vacant, at: upstream, now, &actions)
    }
    slots[slot].retries &+= 1
    // By these ranks half of the retries last for two intervals, a quarter for four, and so on. So
    // an upstream that has become slow is reached, too, with few attempts at a time.
    let rank = UInt8(slots[slot].retries.trailingZeroBitCount)
    let isRequired: Bool =
      limits.allowsOverlap || retries.isOutage(interval: limits.openRetry, now: now)
    actions.append(.retry(slot: slot, upstream: upstream, rank: rank, isRequired: isRequired))
  }

  /// The verdict by which a resource has passed its check may have been another call's.
  package mutating func checkAgain(_ slot: Int, into actions: inout [PoolAction]) {
    if slots[slot].state == .out { want(slot, .check, &actions) }
  }

  /// A slot's resource has been opened.
  mutating func timeOpening(_ slot: Int, _ now: UInt64) {
    if slots[slot].retries > 0 {
      // The upstream is back, so the next slot that hangs needn't wait for its retry.
      retries.lastAttemptAt = 0
    } else {
      // Attempts end by themselves, so requests that time out are no sign of an outage.
      retries.openingSince = now
      retries.quickest = min(retries.quickest ?? .max, now.saturatingMinus(slots[slot].begunAt))
    }
  }
}
