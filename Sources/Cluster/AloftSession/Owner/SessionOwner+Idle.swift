package import AloftMembership

/// What an owner keeps so that idle time survives it.
struct IdleTracking {
  /// A mark, or its removal, on the way to the log.
  struct Mark {
    /// When the session was first used although the log has the mark, or will.
    var usedAtMs: UInt64?
  }

  var marks: [SessionID: Mark] = [:]
  /// By slot: from when this node got it until it could serve it, in milliseconds.
  var handovers: [Range<UInt64>] = Array(repeating: 0..<0, count: Slot.count)
  var history = ServiceHistory()
  /// By the binary logarithm of a time-out: until when this node has dormant sessions with it.
  var dormantUntilMs: [UInt64] = Array(repeating: 0, count: 32)
  var reportAtMs: UInt64 = 0

  /// In flight, so that marks leave room for the programs' writes.
  static let marksMax: Int = 4_096
  /// How long a read waits for the removal of a mark. Reads go on while storage hangs.
  static let waitMaxMs: UInt64 = 1_000
}

/// Idle time across owners.
///
/// When a session hasn't been used for a fifth of its time-out, its owner logs the time of the last
/// use: the session is *dormant*. The next use removes that mark. So sessions in steady use cost no
/// entry. A new owner continues from the mark, less the gaps of the cluster's `ServiceHistory`. A
/// session without a mark may have been in use until then, and is marked soon unless it still is.
extension SessionOwner {
  /// Takes the cluster's history after each change.
  package func historyChanged(_ history: ServiceHistory, now: UInt64) {
    self.now = now
    idle.history = history
    keepClockAhead()
  }

  /// The times in which this node has served, if the history lacks enough of them to matter to its
  /// dormant sessions. The caller proposes them; if that fails, they are returned again.
  package func takeServiceReport(now: UInt64) -> ServiceHistory? {
    self.now = now
    guard nowMs >= idle.reportAtMs else { return nil }
    idle.reportAtMs = nowMs + 250
    guard canMark, isAccepting, !isDiskLow,
      let exponent: Int = idle.dormantUntilMs.firstIndex(where: { $0 >= nowMs })
    else { return nil }
    var report = ServiceHistory()
    var missingMs: Int = 0
    for period in outages.served {
      idle.history.forEachGap(in: inClusterTime(period)) { gap in
        report.add(gap)
        missingMs += gap.count
      }
    }
    return missingMs >= min(max((1 << exponent) / 64, 500), 60_000) ? report : nil
  }

  private var canMark: Bool { isClockSet && !store.has(.usesUnmarked) }

  private func inClusterTime(_ range: Range<UInt64>) -> Range<UInt64> {
    wallOffsetMs &+ range.lowerBound..<wallOffsetMs &+ range.upperBound
  }

  func handover(_ number: UInt32) -> Range<UInt64> {
    let place = Int(store.records[number].place)
    return place < Slot.count ? idle.handovers[place] : 0..<0
  }

  /// By the cluster's clock; never before the true time.
  func lastUse(_ number: UInt32) -> UInt64 {
    let activeAt: UInt64 = store.records[number].activeAt
    let servedFromMs: UInt64 = handover(number).upperBound
    guard store.records[number].isDormant else {
      return wallOffsetMs &+ max(activeAt, servedFromMs)
    }
    // A mark from the future is from a backup of a cluster with another clock.
    return isClockSet && activeAt <= clusterNowMs ? activeAt : wallOffsetMs &+ servedFromMs
  }

  /// When its idle time is over, by the cluster's clock.
  func idleEnd(_ number: UInt32) -> UInt64 {
    let usedAtMs: UInt64 = lastUse(number)
    let handover: Range<UInt64> = inClusterTime(handover(number))
    var deadline = IdleDeadline(usedAtMs: usedAtMs, timeoutMs: store.records[number].idleMs)
    if usedAtMs < handover.lowerBound {
      idle.history.forEachGap(in: usedAtMs..<handover.lowerBound) { deadline.add(outage: $0) }
    }
    deadline.add(outage: handover)
    for period in outages.periods {
      deadline.add(outage: inClusterTime(period).clamped(to: handover.upperBound..<UInt64.max))
    }
    return deadline.endMs(graceMs: limits.graceMs)
  }

  /// Whether it gets marks. A shorter time-out is over within a new owner's grace period anyway.
  func isMarkable(_ number: UInt32) -> Bool {
    store.records[number].idleMs > limits.graceMs && store.records[number].phase != .closed
      && Int(store.records[number].place) < Slot.count
  }

  /// When the owner has to look at a markable session next, by this node's clock: to mark it, or to
  /// count the outages since its mark, which others may not have reported yet.
  func nextIdleCheck(_ number: UInt32) -> UInt64 {
    let timeoutMs = UInt64(store.records[number].idleMs)
    let servedFromMs: UInt64 = handover(number).upperBound
    guard store.records[number].isDormant else {
      let activeAt: UInt64 = store.records[number].activeAt
      if activeAt > servedFromMs { return activeAt + timeoutMs / 5 }
      return servedFromMs + min(timeoutMs / 16, 60_000)
    }
    guard isClockSet else { return nowMs + 100 }
    let earliestMs: UInt64 = localTime(lastUse(number) + timeoutMs)
    let checkAtMs: UInt64 = earliestMs > nowMs ? earliestMs : nowMs + timeoutMs / 32
    let exponent: Int = 63 - timeoutMs.leadingZeroBitCount
    idle.dormantUntilMs[exponent] = max(idle.dormantUntilMs[exponent], checkAtMs)
    return checkAtMs
  }

  /// Logs the last use of a session that has nothing in flight, or tries again later.
  func markDormant(_ number: UInt32) {
    guard canMark, mayPropose, !isDiskLow, idle.marks.count < IdleTracking.marksMax else {
      let pauseMs: UInt64 = min(UInt64(store.records[number].idleMs) / 64, 60_000)
      return arm(number, at: min(nowMs + pauseMs, end(number) ?? .max))
    }
    idle.marks[store.records[number].id] = IdleTracking.Mark()
    upkeep.storeUse(of: number, at: self)
    propose(.markIdle, number, time: lastUse(number))
  }

  /// A session is used that is dormant, or about to be.
  func wake(_ number: UInt32) {
    // No more can be counted, and writes remove the mark, too.
    guard store.records[number].inFlight < .max else { return }
    let id: SessionID = store.records[number].id
    let mark: IdleTracking.Mark? = idle.marks[id]
    idle.marks[id] = IdleTracking.Mark(usedAtMs: mark?.usedAtMs ?? nowMs)
    if mark == nil { propose(.markIdle, number, time: 0) }
  }

  /// One of the owner's own operations has come back without ending the session.
  func ownOperationReturned(_ id: SessionID, _ outcome: SessionOutcome) {
    let mark: IdleTracking.Mark? = idle.marks.removeValue(forKey: id)
    let number: UInt32 = store.number(of: id)
    guard number != 0 else { return }
    // Only an operation that was applied has a version; others return because the slot is lost.
    let isApplied: Bool = outcome.version != 0 || outcome == SessionOutcome(because: .unresolvable)
    if isApplied, mark?.usedAtMs != nil, store.records[number].isDormant,
      id.slot.map(isReady) == true
    {
      wake(number)
    }
    arm(number)
  }

  /// Counts a use, and returns whether its answer should wait: the log still says that the session
  /// is idle, so a successor would end it early.
  package func isStoringUse(of id: SessionID, by principal: Principal, now: UInt64) -> Bool {
    read(id, by: principal, now: now).ref != nil && isStoringUse(of: id)
  }

  /// The same for a session that has just been read.
  package func isStoringUse(of id: SessionID) -> Bool {
    guard !idle.marks.isEmpty, let usedAtMs: UInt64 = idle.marks[id]?.usedAtMs else { return false }
    return nowMs < usedAtMs + IdleTracking.waitMaxMs
  }

  /// Whether a read of this node's copy won't do, because the owner has to wake or end the session.
  package func needsOwner(_ ref: SessionRef, now: UInt64) -> Bool {
    self.now = now
    let record: SessionRecord = store.records[ref.number]
    if record.isFirm, isLifetimeOver(ref.number) { return true }
    return isAccepting && record.flags & (SessionRecord.dormant | SessionRecord.ending) != 0
  }
}
