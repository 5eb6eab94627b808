import AloftAtomics

/// Time: the user's timers, and the connections' time-outs.
extension EventLoop {
  // MARK: Timers that call a function

  /// A timer of the application's, of which `timersMax` may run. See `startTimer`.
  /// - Throws: `timerLimit`.
  package func startUserTimer(
    afterMilliseconds delay: UInt64, period: UInt32 = 0, _ action: @escaping () -> Void
  ) throws(AloftError) -> TimerID {
    try startUserTimer(afterMilliseconds: delay, period: period, calling: .closure(action))
  }

  package func startUserTimer(
    afterMilliseconds delay: UInt64, period: UInt32, calling action: consuming TimerAction
  ) throws(AloftError) -> TimerID {
    preconditionOnLoop()
    guard unsafe hot.pointee.timers.usersCount < options.timersMax,
      let timer = startTimer(tick(after: delay), period, isUsers: true, action)
    else {
      let text: String =
        "all \(options.timersMax) timers of event loop \(position) are in use: cancel some, or "
        + "raise timersMax"
      throw limits.rejection(by: "timersMax", AloftError(.timerLimit, text))
    }
    if delay == 0 { noteImmediate(timer) }
    return timer
  }

  /// Calls `action` on the loop, `delay` milliseconds from this moment at the soonest, and again
  /// every `period` milliseconds if that isn't 0. The application's limit isn't for these. Nil when
  /// `ownTimersMax` of them run.
  package func startTimer(
    afterMilliseconds delay: UInt64, period: UInt32 = 0, _ action: @escaping () -> Void
  ) -> TimerID? {
    startTimer(atTick: tick(after: delay), period: period, .closure(action))
  }

  /// The same for a caller that has read the clock already.
  @inline(__always)
  func startTimer(
    atTick due: UInt64, period: UInt32 = 0, _ action: consuming TimerAction
  ) -> TimerID? {
    let own = unsafe hot.pointee.timers.count - hot.pointee.timers.usersCount
    guard own < Self.ownTimersMax else { return nil }
    return startTimer(due, period, isUsers: false, action)
  }

  /// Calls `action` in the next tick, by one of the `reservedTimersMax` that nobody else can take.
  func startReservedTimer(_ action: @escaping () -> Void) {
    let timer = startTimer(tick(after: 1), 0, isUsers: false, .closure(action))
    precondition(timer != nil, "the wheel has room for the loop's reserved timers")
  }

  @inline(__always)
  private func startTimer(
    _ due: UInt64, _ period: UInt32, isUsers: Bool, _ action: consuming TimerAction
  ) -> TimerID? {
    let index = unsafe hot.pointee.timers.insert(period: period, isUsers: isUsers, action: action)
    guard let index else {
      return nil
    }
    let payload = UserTimers.payloadBit | index
    guard let node = unsafe hot.pointee.wheel.start(at: due, payload: payload) else {
      _ = unsafe hot.pointee.timers.remove(index)
      return nil
    }
    unsafe hot.pointee.timers.entries[Int(index)].node = node.rawValue
    unsafe hot.pointee.timers.setDue(index, to: due)
    workCame()
    return TimerID(
      loop: number, index: index,
      generation: unsafe hot.pointee.timers.entries[Int(index)].generation)
  }

  /// The loop behind a timer's ID, for its own thread; nil when the loop is gone.
  package static func owner(of id: TimerID) -> Unmanaged<EventLoop>? {
    if let owner = unsafe LoopTable.owner(loop: id.loop) { return unsafe owner }
    checkGone(id)
    return nil
  }

  /// Moves a running timer; false when it has fired, was cancelled, or never was.
  package func rearmTimer(_ id: TimerID, afterMilliseconds delay: UInt64) -> Bool {
    guard isCurrent else { return noTimerOffLoop() }
    // The entry arrives while the clock is read.
    unsafe hot.pointee.timers.prefetch(id.index)
    let due = tick(after: delay)
    guard id.loop == number, let index = unsafe hot.pointee.timers.find(id) else { return false }
    let node = unsafe TimerIndex(rawValue: hot.pointee.timers.entries[Int(index)].node)
    unsafe hot.pointee.timers.entries[Int(index)].isImmediate = false
    unsafe hot.pointee.timers.setDue(index, to: due)
    if delay == 0 { noteImmediate(id) }
    workCame()
    return unsafe hot.pointee.wheel.rearm(node, payload: UserTimers.payloadBit | index, to: due)
  }

  /// The runtime's own timers wait for the next tick even with a delay of 0, because they poll.
  @inline(never)
  private func noteImmediate(_ id: TimerID) {
    guard unsafe hot.pointee.timers.entries[Int(id.index)].isUsers else { return }
    let now: UInt64 = nowMs
    unsafe hot.pointee.timers.entries[Int(id.index)].isImmediate = true
    unsafe hot.pointee.timers.immediate.append((id, now))
  }

  /// Before a poll: makes the timers without a delay due, so that the loop doesn't sleep. Until now
  /// they have waited for the next tick, so none fires before the sockets have had their turn. A
  /// period still counts from that tick.
  @inline(never)
  func hastenImmediateTimers() {
    for (id, tick) in unsafe hot.pointee.timers.immediate {
      guard let index = unsafe hot.pointee.timers.find(id),
        unsafe hot.pointee.timers.entries[Int(index)].isImmediate
      else { continue }
      let node = unsafe TimerIndex(rawValue: hot.pointee.timers.entries[Int(index)].node)
      _ = unsafe hot.pointee.wheel.rearm(node, payload: UserTimers.payloadBit | index, to: tick)
    }
    unsafe hot.pointee.timers.immediate.removeAll()
  }

  @discardableResult
  package func cancelTimer(_ id: TimerID) -> Bool {
    guard isCurrent else { return noTimerOffLoop() }
    guard id.loop == number, let index = unsafe hot.pointee.timers.find(id) else { return false }
    let node = unsafe TimerIndex(rawValue: hot.pointee.timers.entries[Int(index)].node)
    unsafe hot.pointee.wheel.cancel(node, payload: UserTimers.payloadBit | index)
    _ = unsafe hot.pointee.timers.remove(index)
    return true
  }

  /// An ended loop has no timers, and what comes late for it runs on other threads.
  @inline(never)
  private func noTimerOffLoop() -> Bool {
    if !hasEnded { preconditionOnLoop() }
    return false
  }

  /// At once on the loop's thread, and from others by a job. A loop that is ending drops its timers
  /// by itself.
  package func cancelTimerFromAnyThread(_ id: TimerID) {
    guard isCurrent else { return executeUnrefused { [self] in cancelTimerFromAnyThread(id) } }
    if isRunning { cancelTimer(id) }
  }

  /// The first tick that begins no sooner than `delay` from now: the turn's clock may be old, and
  /// would let a timer fire early.
  func tick(after delay: UInt64) -> UInt64 {
    let now = driver.now()
    let (nanoseconds, overflow) = delay.multipliedReportingOverflow(by: nanosecondsPerTick)
    let (due, past) = now.addingReportingOverflow(nanoseconds)
    if overflow || past { return UInt64.max / nanosecondsPerTick }
    return due / nanosecondsPerTick + (due % nanosecondsPerTick == 0 ? 0 : 1)
  }

  func fireTimers() {
    // Once more for periodic ones that are late by more than one period.
    var rounds = Self.lateFiringsMax
    var isClocked = false
    while true {
      unsafe hot.pointee.hasLateTimers = false
      unsafe hot.pointee.wheel.advance(to: hot.pointee.tick)
      while let due = unsafe hot.pointee.wheel.popDue() {
        if !isClocked {
          isClocked = true
          let now = driver.now()
          unsafe hot.pointee.clock.begin(at: now, for: TurnClock.turnMax)
        }
        if due.payload & UserTimers.payloadBit != 0 {
          fireUserTimer(due.payload & ~UserTimers.payloadBit)
        } else {
          connectionTimeDue(due.payload)
        }
        // The others stay due, so the loop doesn't sleep.
        if isTimeUp(after: TurnClock.stepWeight) { return }
      }
      if unsafe !hot.pointee.hasLateTimers || rounds == 0 { return }
      rounds -= 1
    }
  }

  private func fireUserTimer(_ index: UInt32) {
    let entry = unsafe hot.pointee.timers.entries + Int(index)
    guard unsafe entry.pointee.isRunning else { return }
    statistics.timersFired.add(1)
    let id = unsafe TimerID(loop: 0, index: index, generation: entry.pointee.generation)
    let action: TimerAction?
    if unsafe entry.pointee.period == 0 {
      action = unsafe hot.pointee.timers.remove(index)
    } else {
      action = unsafe entry.pointee.action
      unsafe entry.pointee.isImmediate = false
      let last: UInt64 = unsafe hot.pointee.timers.dues[Int(index)]
      let next: UInt64 = unsafe due(behind: last, period: UInt64(entry.pointee.period))
      let node = unsafe hot.pointee.wheel.start(at: next, payload: UserTimers.payloadBit | index)
      // The node just given back is free, so one is there.
      unsafe hot.pointee.timers.entries[Int(index)].node = node!.rawValue
      unsafe hot.pointee.timers.setDue(index, to: next)
      if unsafe next <= hot.pointee.tick { unsafe hot.pointee.hasLateTimers = true }
    }
    activity.begin(LoopCall(.timer, id.rawValue))
    action?.call()
    activity.end()
  }

  /// Counted from when it was due, not from when it fired: no loop is awake at the very tick, and
  /// what it's late each time would add up. Of a loop that was held up for long, a few firings are
  /// made up for at once, and the others left out.
  private func due(behind last: UInt64, period: UInt64) -> UInt64 {
    let next = last + period
    let tick = unsafe hot.pointee.tick
    if next + Self.lateFiringsMax * period >= tick { return next }
    return tick + period - (tick - last) % period
  }

  private static let lateFiringsMax: UInt64 = 16

  // MARK: The connections'

  /// Milliseconds until the next of a connection's time-outs, and what it means; nil without any.
  /// Negative and zero mean due.
  private func nextTimeout(
    _ state: UnsafeMutablePointer<ConnectionState>, _ handler: ConnectionHandler
  ) -> (left: Int64, reason: CloseReason)? {
    let settings = handler.settings
    let tick = unsafe UInt32(truncatingIfNeeded: hot.pointee.tick)
    let sinceProgress = unsafe Int64(tick &- state.pointee.progress)
    if unsafe state.pointee.phase == .connecting {
      guard settings.connectTimeout > 0 else { return nil }
      return (Int64(settings.connectTimeout) - sinceProgress, .connectTimeout)
    }
    if unsafe state.pointee.phase == .securing {
      // Whoever connects has one limit for all of it.
      let own = unsafe state.pointee.flags.contains(.unannounced) ? 0 : settings.connectTimeout
      let limit = own > 0 ? own : handler.security?.handshakeTimeout ?? 10_000
      return (Int64(limit) - sinceProgress, .connectTimeout)
    }
    var next: (left: Int64, reason: CloseReason)?
    if settings.stallTimeout > 0, unsafe state.pointee.queued > 0 {
      next = (Int64(settings.stallTimeout) - sinceProgress, .writeStalled)
    }
    if settings.idleTimeout > 0, unsafe state.pointee.phase == .open {
      let left = unsafe Int64(settings.idleTimeout) - Int64(tick &- state.pointee.activity)
      if left < next?.left ?? .max { next = (left, .idleTimeout) }
    }
    return next
  }

  /// Sees to it that the wheel comes back to this connection in time. A deadline that is only put
  /// off needs no call: the wheel comes, finds it in the future, and comes again.
  func watchTime(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) {
    unsafe state.pointee.flags.remove(.overdue)
    guard let handler = unsafe state.pointee.handler,
      let next = unsafe handler._withUnsafeGuaranteedRef({ unsafe nextTimeout(state, $0) })
    else { return }
    let due = unsafe hot.pointee.tick &+ UInt64(max(next.left, 1))
    let node = unsafe TimerIndex(rawValue: state.pointee.timer)
    if node.rawValue != 0, unsafe hot.pointee.wheel.rearm(node, payload: slot, to: due) { return }
    guard let fresh = unsafe hot.pointee.wheel.start(at: due, payload: slot) else {
      preconditionFailure("the wheel has room for a timer of every connection")
    }
    unsafe state.pointee.timer = fresh.rawValue
  }

  /// Closes the connection when a time-out has passed, and still has one tick later. Activity may
  /// have come at the very end of its tick, and a thread that was delayed after its poll has yet to
  /// process what arrived meanwhile.
  private func connectionTimeDue(_ slot: UInt32) {
    guard let state = unsafe hot.pointee.table.find(slot),
      let handler = unsafe state.pointee.handler
    else { return }
    unsafe state.pointee.timer = 0
    // A peer can't show that it is active while the runtime alone leaves its input unread.
    // Nor is one idle whose input waits for the end of the program's own pause.
    let flags: ConnectionState.Flags = unsafe state.pointee.flags
    if unsafe state.pointee.queued == 0 && state.pointee.phase == .open,
      flags.contains(.pausedByUser) ? driver.hasUnreadInput(slot) : flags.contains(.pausedByMailbox)
    {
      unsafe state.pointee.activity = UInt32(truncatingIfNeeded: hot.pointee.tick)
    }
    let next = unsafe handler._withUnsafeGuaranteedRef { unsafe nextTimeout(state, $0) }
    guard let next else { return }
    if next.left <= 0, next.reason == .idleTimeout, unsafe isTakingUnsent(slot, state) {
      unsafe state.pointee.activity = UInt32(truncatingIfNeeded: hot.pointee.tick)
      unsafe watchTime(slot, state)
    } else if unsafe next.left > 0 || next.reason == .writeStalled && isTaking(slot, state) {
      unsafe watchTime(slot, state)
    } else if unsafe !state.pointee.flags.contains(.overdue) {
      unsafe watchTime(slot, state)
      unsafe state.pointee.flags.insert(.overdue)
    } else {
      if unsafe state.pointee.queued > 0, unsafe !state.pointee.isInternal {
        shutdown.noteLostOutput(of: unsafe id(slot, state.pointee.generation))
      }
      unsafe drop(slot, state, next.reason, next.reason == .writeStalled ? .reset : .drop)
    }
  }

  /// Whether the system has output left that a reset would destroy, for a peer that isn't stalled.
  private func isTakingUnsent(
    _ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>
  ) -> Bool {
    guard unsafe state.pointee.queued == 0, driver.unsentBytes(of: slot) > 0,
      let since: UInt32 = driver.sinceTaken(by: slot),
      let settings = unsafe state.pointee.handler?._withUnsafeGuaranteedRef({ $0.settings })
    else { return false }
    return since / 2 < max(settings.stallTimeout, settings.idleTimeout)
  }

  /// A system that has a lot for a peer takes nothing more for long, though the peer takes of that:
  /// it is slow, not stalled. And a peer whose buffer is full says that it has read only when a
  /// good part is free again. So it's given twice the time-out from when it last took something,
  /// and four times once it has been seen to take slowly.
  private func isTaking(_ slot: UInt32, _ state: UnsafeMutablePointer<ConnectionState>) -> Bool {
    guard let since = driver.sinceTaken(by: slot), let handler = unsafe state.pointee.handler
    else { return false }
    let limit = unsafe handler._withUnsafeGuaranteedRef { $0.settings.stallTimeout }
    let tick = unsafe UInt32(truncatingIfNeeded: hot.pointee.tick)
    if since < limit {
      if unsafe since < tick &- state.pointee.progress {
        unsafe state.pointee.flags.insert(.takesSlowly)
      }
      unsafe state.pointee.progress = tick &- since
      return true
    }
    let patience: UInt64 = unsafe state.pointee.flags.contains(.takesSlowly) ? 4 : 2
    guard UInt64(since) < UInt64(limit) * patience else { return false }
    // To be looked at again after a quarter of it.
    unsafe state.pointee.progress = tick &- (limit - max(limit / 4, 1))
    return true
  }
}
