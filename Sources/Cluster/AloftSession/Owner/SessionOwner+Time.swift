internal import AloftAtomics
internal import AloftMembership

/// Sessions that aren't used end, by an entry like any other. Each session of this node's slots
/// that has a time-out has one timer, set to the earliest end that was known when it was set.
/// Whether the session was used since is checked when the timer fires.
///
/// Unless its lifetime is firm, none ends before clients that were attached by a node that has
/// died, or to the former owner, have had time to return.
extension SessionOwner {
  private static let armedAtATime = 2_000
  private static let expiredAtATime = 2_000

  /// The session was used. Its timer checks that when it fires.
  @inline(__always)
  func touched(_ number: UInt32) {
    // Read before the stores, after which the record would be looked up again.
    let hasTimer: Bool = store.records[number].hasTimer
    if !store.records[number].isDormant { store.records[number].activeAt = nowMs }
    store.mayHaveUnstoredUses = true
    if hasTimer { return }
    if store.records[number].flags & SessionRecord.timeless != 0,
      store.records[number].phase != .closed
    {
      return
    }
    arm(number)
  }

  /// The time at which it ends if it isn't used, in milliseconds of the clock; nil for never.
  func end(_ number: UInt32) -> UInt64? {
    if store.records[number].phase == .closed { return Upkeep.removalTime(of: number, at: self) }
    guard store.records[number].idleMs != 0 else { return lifeEnd(number) }
    return min(localTime(idleEnd(number)), lifeEnd(number) ?? .max)
  }

  private func lifeEnd(_ number: UInt32) -> UInt64? {
    store.records[number].deadline == 0 ? nil : localTime(store.records[number].deadline)
  }

  /// 0 if it has no lifetime, and otherwise at least 1.
  package func remainingLifetimeMs(_ ref: SessionRef) -> UInt64 {
    lifeEnd(ref.number).map { max($0.saturatingMinus(nowMs), 1) } ?? 0
  }

  func isLifetimeOver(_ number: UInt32) -> Bool {
    store.records[number].phase != .closed && lifeEnd(number) == nowMs
  }

  func arm(_ number: UInt32) {
    if armForLoan(number) { return }
    guard let end = end(number) else { return }
    arm(number, at: isMarkable(number) ? min(end, nextIdleCheck(number)) : end)
  }

  func arm(_ number: UInt32, at end: UInt64) {
    store.timers.set(number, to: max(end, nowMs + 1))
    store.records[number].hasTimer = true
  }

  /// Has the session's timer fire at this time at the latest.
  func advanceTimer(_ number: UInt32, to timeMs: UInt64) {
    if timeMs < store.timers.time(of: number) { arm(number, at: timeMs) }
  }

  /// Returns false unless a timed loan is out, during which only a lifetime ends the session.
  private func armForLoan(_ number: UInt32) -> Bool {
    guard lender.count > 0,
      let checkMs: UInt64 = lender.nextCheckMs(of: store.records[number].id, nowMs: nowMs)
    else { return false }
    arm(number, at: min(checkMs, lifeEnd(number) ?? .max))
    return true
  }

  /// Handles time-outs. Returns the latest time for the next call; nil when there are none.
  package func tick(now: UInt64) -> UInt64? {
    self.now = now
    settleSlots()
    dropOverdue()
    window.tick(now: now)
    armSome()
    if store.isInheriting { inheritSome() }
    let expired: [UInt32] = store.timers.takeDue(at: nowMs, limit: Self.expiredAtATime)
    for number in expired {
      store.records[number].hasTimer = false
      store.withdrawCopy(number)
      expire(number)
    }
    // An entry is applied in one turn, so those of a mass expiry must not gather many ticks.
    // Compaction would lengthen those turns, and move records that are about to go.
    if expired.count > Self.expiredAtATime / 2 {
      closeEntry()
    } else {
      compactor.tick(store, nowMs: nowMs)
    }
    sweepCache()
    upkeep.tick(at: self)
    let (due, isNever) = store.timers.earliest.multipliedReportingOverflow(by: 1_000_000)
    var next: UInt64? = isNever ? nil : max(due, now + 1_000_000)
    if !unarmed.isEmpty || slots.isWaiting || store.isInheriting {
      next = min(next ?? .max, now + 1_000_000)
    }
    if nextToSend < entries.count, retryAt > now { next = min(next ?? .max, retryAt) }
    return next
  }

  /// Whether it has work that it does a part of at each tick.
  package var needsEveryTick: Bool {
    pendingOperations > 0 || upkeep.isUnderWay || compactor.isUnderWay
      || (store.readCache?.orphans ?? 0) > 0
  }

  /// Time has passed without a tick.
  package func note(now: UInt64) { self.now = now }

  /// Starts timers for the slots that came, a few at a time, so that other work doesn't have to
  /// wait.
  private func armSome() {
    var left = Self.armedAtATime
    while left > 0, let slot = unarmed.popLast() {
      guard slots[slot] == .ready else { continue }
      left -= store.count(slot: slot)
      // A session that this node owned before may still have its old timer.
      store.slots.forEach(Int(slot.rawValue)) { number in
        if store.records[number].phase == .closed { store.records[number].activeAt = nowMs }
        arm(number)
      }
    }
  }

  private func expire(_ number: UInt32) {
    let record = store.records[number]
    guard record.isLinked else { return }
    let isUnreported: Bool = store.unreportedReads[number]
    store.unreportedReads.reset(number)
    // Another node owns it, and has its own timer for it.
    if let slot = record.id.slot, slots[slot] != .ready {
      if isUnreported { dueTouches.append((record.id, store.principal(of: number))) }
      return
    }
    // The timer is set again when that operation has come back.
    if record.flags & SessionRecord.ending != 0 { return }
    if record.isFirm, endIfOverdue(number) { return arm(number, at: nowMs + 100) }
    lender.recallIfDue(record.id, at: self)
    if armForLoan(number) { return }
    // Its timer was that of a loan.
    if record.flags & SessionRecord.timeless != 0, record.phase != .closed { return }
    if isInUse(number) {
      if record.isDormant { wake(number) }
      // The node of an attachment may end without a word.
      let next: UInt64 = nowMs + max(UInt64(record.idleMs) / 5, 1_000)
      return arm(
        number, at: isLifetimeOver(number) ? nowMs + 1_000 : min(next, lifeEnd(number) ?? .max))
    }
    guard let end = end(number) else { return }
    if end > nowMs {
      guard isMarkable(number), !record.isDormant, nextIdleCheck(number) <= nowMs else {
        return arm(number)
      }
      return record.inFlight == 0 ? markDormant(number) : arm(number, at: nowMs + 100)
    }
    // Later, if the former owner's connections may return.
    let last: UInt64 = record.phase == .closed ? 0 : returnEnd(record.id)
    if last > nowMs {
      return arm(number, at: record.isFirm ? min(last, lifeEnd(number) ?? last) : last)
    }
    if !proposeEnd(number) { arm(number, at: nowMs + 100) }
  }

  /// Returns true if a firm lifetime is over, or may be: then nothing may use the session.
  @inline(never)
  func endIfOverdue(_ number: UInt32) -> Bool {
    guard isClockSet else { return true }
    guard isLifetimeOver(number) else { return false }
    if store.records[number].flags & SessionRecord.ending == 0 { _ = proposeEnd(number) }
    return true
  }

  var mayPropose: Bool { isAccepting && pendingBytes < limits.queuedBytesMax }

  /// Returns false if that isn't possible now.
  private func proposeEnd(_ number: UInt32) -> Bool {
    let record: SessionRecord = store.records[number]
    let kind: SessionOperationKind = record.phase == .closed ? .remove : .expire
    if lender.isOut(record.id, at: self) {
      lender.recall(record.id, for: identity.id)
      return false
    }
    if record.id.isLocal {
      endLocal(OperationHead(kind: kind, id: record.id, key: 0, expected: nil, principal: nil))
    } else if mayPropose, record.inFlight == 0 {
      if !retireName(number) { propose(kind, number, expected: record.version) }
    } else if mayPropose, isLifetimeOver(number) {
      guard record.inFlight < .max else { return false }
      // It ends behind the writes in flight, of which there may always be some.
      propose(kind, number, time: record.deadline)
    } else {
      return false
    }
    return true
  }

  /// Adds an operation of the owner's own. A session has one of them in flight at a time.
  func propose(
    _ kind: SessionOperationKind, _ number: UInt32, expected: UInt64? = nil, time: UInt64? = nil
  ) {
    assert(store.records[number].flags & SessionRecord.ending == 0, "a second own operation")
    let head = OperationHead(
      kind: kind, id: store.records[number].id, key: 0, expected: expected, principal: nil)
    unsafe withUnsafeBytes(of: (time ?? 0).littleEndian) { bytes in
      let body = unsafe UnsafeRawBufferPointer(rebasing: bytes.prefix(time == nil ? 0 : 8))
      unsafe add(head, body, number, token: 0, isAwaited: false)
    }
    store.records[number].flags |= SessionRecord.ending
  }

  /// Until when clients may return to a session that another node has served.
  func returnEnd(_ id: SessionID) -> UInt64 {
    guard let slot = id.slot, takenOverAt[Int(slot.rawValue)] != 0 else { return 0 }
    return takenOverAt[Int(slot.rawValue)] + limits.graceMs
  }

  /// Whether a connection is attached.
  private func isInUse(_ number: UInt32) -> Bool {
    if store.has(.expiredWhileAttached) || store.records[number].phase == .closed {
      return false
    }
    dropStale(number)
    return store.isKeptAlive(number)
  }

  private func endLocal(_ head: OperationHead) {
    store.localVersion += 1
    let view = unsafe OperationView(head, body: UnsafeRawBufferPointer(start: nil, count: 0))
    stateChanged(store.perform(view, version: store.localVersion), head.id)
  }
}
