/// Children that have started, and that have ended.
extension SupervisorCore {
  /// A child has started. Returns false if it wasn't being started.
  @discardableResult
  package mutating func started(_ id: ChildID, now: UInt64) -> Bool {
    guard let index = find(id), records[index].state == .starting else { return false }
    disarm(index)
    records[index].state = .running
    records[index].since = UInt32(truncatingIfNeeded: now)
    land(index)
    continueWalk(now)
    return true
  }

  /// A child has ended, by itself or as requested, or has failed to start. Returns false if it
  /// wasn't running.
  /// - Parameters:
  ///   - isUnasked: no request to stop had reached it, though one may be on its way.
  ///   - isStable: it has finished a message since its start. Its restart then counts towards
  ///     neither the back-off nor the intensity, because a bad message is no sign of a bad child.
  @discardableResult
  package mutating func ended(
    _ id: ChildID, _ how: ChildEnd, isUnasked: Bool = false, isStable: Bool = false, now: UInt64
  ) -> Bool {
    guard let index = find(id) else { return false }
    if isUnasked { drainIfStopWasMissed(index, how) }
    let record = records[index]
    switch record.state {
    case .free, .idle, .waiting: return false
    case .starting, .running, .stopping, .killing: break
    }
    disarm(index)
    records[index].state = .idle
    let wasWalking = land(index)
    records[index].flags.subtract([.restarted, .tooSlow, .drained])
    switch record.state {
    case .starting:
      // A child whose work was done at once hasn't failed, unless it is permanent.
      let isDone = how == .normal && kind(index).policy != .permanent
      failed(index, isDone ? .normal : .startFailure, walking: wasWalking, now)
    case .running:
      failed(index, how, walking: false, isStable: isStable, now)
    default:
      if record.flags.contains(.tooSlow) {
        failed(index, .startFailure, walking: wasWalking, now)
      } else {
        stopped(index, record.flags, walking: wasWalking, now)
      }
    }
    continueWalk(now)
    return true
  }

  /// A child that ended before the request to stop arrived has not handled its waiting messages.
  /// They are handled if its policy would have started it again for them.
  private mutating func drainIfStopWasMissed(_ index: Int, _ how: ChildEnd) {
    guard records[index].state == .stopping, !records[index].flags.contains(.kept) else { return }
    let policy: RestartPolicy = kind(index).policy
    guard policy == .permanent || policy == .transient && how != .normal else { return }
    records[index].flags.insert(.drained)
  }

  /// It has stopped, as requested.
  private mutating func stopped(
    _ index: Int, _ flags: ChildRecord.Flags, walking: Bool, _ now: UInt64
  ) {
    if flags.contains(.drained) {
      if walking { walk(index) }
      return issueDrain(index, now)
    }
    if flags.contains(.removed) || kind(index).policy == .temporary && !flags.contains(.restarted) {
      forget(index)
    } else if phase != .ending, flags.contains(.restarted) {
      issueStart(index, now)
    } else if !flags.contains(.kept) {
      // No walk is left that could skip it.
      if !isAhead(index) { records[index].flags.remove(.skipped) }
      release(index)
    }
  }

  /// It has ended without a request.
  private mutating func failed(
    _ index: Int, _ how: ChildEnd, walking: Bool, isStable: Bool = false, _ now: UInt64
  ) {
    let policy = kind(index).policy
    if records[index].flags.contains(.removed) { return forget(index) }
    if phase == .ending {
      if walking { return endWaiting(index, keep: keepsAtEnd, now) }
      // The walk will still reach it, and the messages that wait for it.
      if keepsAtEnd || policy == .temporary { return settle(index) }
      records[index].flags.insert(.kept)
      return
    }
    if walking && isInitial && how == .startFailure {
      finish(.startFailed(id(index)))
      return settle(index)
    }
    // It belongs to a group that is to be started again anyway, so it needn't be stopped.
    if policy != .temporary, how != .startFailure || phase == .stopping, isInGroup(index) {
      records[index].flags.insert(.kept)
      return
    }
    if policy == .temporary { return forget(index) }
    guard policy == .permanent || how != .normal else { return release(index) }
    guard let wait = isStable ? countStableRestart(index) : countRestart(index, how, now) else {
      return
    }
    records[index].flags.insert(.kept)
    emit(.restarting(id(index), after: wait))
    let isAlone = how == .startFailure && overdue == ChildRecord.none
    let culprit = how == .startFailure ? nil : index
    switch options.strategy {
    case .oneForAll where !isAlone:
      restartGroup(from: Int(head), of: culprit, after: wait, now)
    case .restForOne where !isAlone:
      restartGroup(from: index, of: culprit, after: wait, now)
    case .oneForOne, .oneForAll, .restForOne:
      startAgain(index, after: wait, walking: walking, now)
    }
  }

  /// `walking`: the walk that has reached it continues when it has started.
  private mutating func startAgain(
    _ index: Int, after wait: UInt64, walking: Bool, _ now: UInt64
  ) {
    if wait == 0 { return issueStart(index, now, walking: walking) }
    if walking { walk(index) }
    records[index].state = .waiting
    arm(index, at: now + wait)
  }

  /// The restart of a stable child has no pause, and ends the child's run of failures.
  private mutating func countStableRestart(_ index: Int) -> UInt64 {
    restarts += 1
    records[index].attempts = 0
    return 0
  }

  /// The pause before another restart; nil when the limit is exceeded.
  private mutating func countRestart(_ index: Int, _ how: ChildEnd, _ now: UInt64) -> UInt64? {
    let ran = UInt32(truncatingIfNeeded: now) &- records[index].since
    if how != .startFailure, ran >= options.backoff.stableAfter { records[index].attempts = 0 }
    let attempts = records[index].attempts
    let recent = window.add(at: now)
    let allowed = options.intensity.allowed(children: count)
    var reason: SupervisorEnd?
    if recent > allowed {
      reason = .intensityExceeded(id(index), restarts: recent, allowed: allowed)
    } else if options.intensity.consecutiveMax > 0, attempts >= options.intensity.consecutiveMax {
      reason = .childKeptFailing(id(index), attempts: attempts)
    }
    if let reason {
      records[index].flags.insert(.kept)
      finish(reason)
      return nil
    }
    restarts += 1
    records[index].attempts = attempts == .max ? .max : attempts + 1
    return options.backoff.delay(attempts: attempts, random: attempts > 0 ? random.next() : 0)
  }

  /// It is down while the supervisor ends: kept if the supervisor is to be restarted, otherwise
  /// removed.
  mutating func settle(_ index: Int) {
    if kind(index).policy == .temporary {
      forget(index)
    } else if !keepsAtEnd {
      release(index)
    } else {
      records[index].flags.insert(.kept)
    }
  }

  /// A supervisor that has failed may be started again by the one above, with its children's
  /// mailboxes unchanged.
  var keepsAtEnd: Bool { end != nil && (end != .shutDown || isKeptAtEnd) }
}
