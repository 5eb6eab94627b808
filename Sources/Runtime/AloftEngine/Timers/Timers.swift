import AloftAtomics

/// The timers of one loop: the program's, the runtime's own, and one for each connection's
/// timeouts. All of them share a timer wheel with ticks of a millisecond.
@usableFromInline
package struct Timers {
  struct Storage: ~Copyable {
    fileprivate var wheel: TimerWheel
    fileprivate var table: UserTimers
    /// A periodic timer that has just fired is due again.
    fileprivate var hasLatePeriods: Bool = false

    init(options: EventLoopOptions, now: UInt64, firstGeneration: UInt32) {
      let count: Int = options.timersMax + options.connectionsMax + ownMax + reservedMax
      wheel = TimerWheel(timersMax: count, now: now / nanosecondsPerTick)
      table = UserTimers(firstGeneration: firstGeneration)
    }
  }

  /// An entry of the wheel whose time has come.
  enum Due {
    case timer(index: UInt32)
    case timeout(slot: UInt32)
  }

  /// The most timers of workers, pools and other parts. Unused ones take only address space.
  static var ownMax: Int { 1 << 20 }
  /// The parts that call `startReserved` have at most one such timer each.
  private static var reservedMax: Int { 5 }
  /// The most firings of a periodic timer that are made up for after a delay.
  static var lateFiringsMax: UInt64 { 16 }

  @usableFromInline let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.timerStorage }
    nonmutating _modify { yield &loop.timerStorage }
  }

  @inlinable init(loop: EventLoop) { self.loop = loop }

  @inline(__always) var isEmpty: Bool { storage.wheel.count == 0 }
  @inline(__always) var hasLatePeriods: Bool { storage.hasLatePeriods }
  var unusedGeneration: UInt32 { storage.table.unusedGeneration }

  func isRunning(_ id: TimerID) -> Bool { storage.table.find(id) != nil }

  /// The first tick that begins at least `delay` milliseconds from now. This reads the clock,
  /// because the iteration's time may be old, and would let a timer fire early.
  func tick(after delay: UInt64) -> UInt64 {
    let now: UInt64 = loop.driver.now()
    let (nanoseconds, isTooLong) = delay.multipliedReportingOverflow(by: nanosecondsPerTick)
    let (due, isTooLate) = now.addingReportingOverflow(nanoseconds)
    if isTooLong || isTooLate { return UInt64.max / nanosecondsPerTick }
    return due / nanosecondsPerTick + (due % nanosecondsPerTick == 0 ? 0 : 1)
  }

  // MARK: Starting

  /// Starts one of the program's timers, which `timersMax` limits.
  /// - Throws: `timerLimit`.
  package func startForProgram(
    afterMilliseconds delay: UInt64, period: UInt32 = 0, _ action: @escaping () -> Void
  ) throws(AloftError) -> TimerID {
    try startForProgram(afterMilliseconds: delay, period: period, calling: .closure(action))
  }

  package func startForProgram(
    afterMilliseconds delay: UInt64, period: UInt32, calling action: consuming TimerAction
  ) throws(AloftError) -> TimerID {
    loop.preconditionOnLoop()
    guard storage.table.usersCount < loop.options.timersMax,
      let timer: TimerID = insert(at: tick(after: delay), period, isUsers: true, action)
    else {
      let text: String =
        "all \(loop.options.timersMax) timers of event loop \(loop.position) are in use: cancel "
        + "some, or raise timersMax"
      throw loop.limits.rejection(by: "timersMax", AloftError(.timerLimit, text))
    }
    if delay == 0 { noteImmediate(timer) }
    return timer
  }

  /// Starts a timer of the runtime. It calls `action` after `delay` at the earliest, and then every
  /// `period` milliseconds, unless that is 0. Returns nil if `ownMax` such timers are running.
  package func start(
    afterMilliseconds delay: UInt64, period: UInt32 = 0, _ action: @escaping () -> Void
  ) -> TimerID? {
    start(atTick: tick(after: delay), period: period, .closure(action))
  }

  @inline(__always)
  func start(atTick due: UInt64, period: UInt32 = 0, _ action: consuming TimerAction) -> TimerID? {
    guard storage.table.count - storage.table.usersCount < Self.ownMax else { return nil }
    return insert(at: due, period, isUsers: false, action)
  }

  /// Calls `action` in the next tick, even if all other timers are in use.
  func startReserved(_ action: @escaping (EventLoop) -> Void) {
    let call: TimerAction = .closure { [unowned loop] in action(loop) }
    let timer: TimerID? = insert(at: tick(after: 1), 0, isUsers: false, call)
    precondition(timer != nil, "the wheel has capacity for the loop's reserved timers")
  }

  @inline(__always)
  private func insert(
    at due: UInt64, _ period: UInt32, isUsers: Bool, _ action: consuming TimerAction
  ) -> TimerID? {
    let index: UInt32? = storage.table.insert(period: period, isUsers: isUsers, action: action)
    guard let index else { return nil }
    guard let node = storage.wheel.start(at: due, payload: UserTimers.payloadBit | index) else {
      _ = storage.table.remove(index)
      return nil
    }
    unsafe entry(index).pointee.node = node.rawValue
    storage.table.setDue(index, to: due)
    loop.noteWork()
    return unsafe TimerID(
      loop: loop.number, index: index, generation: entry(index).pointee.generation)
  }

  /// The pointer is valid until the next timer starts.
  @inline(__always)
  private func entry(_ index: UInt32) -> UnsafeMutablePointer<UserTimers.Entry> {
    unsafe storage.table.entries + Int(index)
  }

  // MARK: Moving and cancelling

  /// Moves a running timer. Returns false if it has fired or was cancelled.
  package func rearm(_ id: TimerID, afterMilliseconds delay: UInt64) -> Bool {
    guard loop.isCurrent else { return checkEnded() }
    // The entry reaches the cache while the clock is read.
    storage.table.prefetch(id.index)
    let due: UInt64 = tick(after: delay)
    guard id.loop == loop.number, let index: UInt32 = storage.table.find(id) else { return false }
    unsafe entry(index).pointee.isImmediate = false
    storage.table.setDue(index, to: due)
    if delay == 0 { noteImmediate(id) }
    loop.noteWork()
    return move(index, to: due)
  }

  @inline(__always)
  private func move(_ index: UInt32, to due: UInt64) -> Bool {
    let node = unsafe TimerIndex(rawValue: entry(index).pointee.node)
    return storage.wheel.rearm(node, payload: UserTimers.payloadBit | index, to: due)
  }

  /// Stops a timer. Returns false if it has fired or was cancelled before.
  @discardableResult
  package func cancel(_ id: TimerID) -> Bool {
    guard loop.isCurrent else { return checkEnded() }
    guard id.loop == loop.number, let index: UInt32 = storage.table.find(id) else { return false }
    let node = unsafe TimerIndex(rawValue: entry(index).pointee.node)
    storage.wheel.cancel(node, payload: UserTimers.payloadBit | index)
    _ = storage.table.remove(index)
    return true
  }

  /// Cancels at once on the loop's thread, and otherwise by a job. A stopping loop drops its timers
  /// anyway.
  package func cancelFromAnyThread(_ id: TimerID) {
    guard loop.isCurrent
    else { return loop.executeUnrefused { [loop] in loop.timers.cancelFromAnyThread(id) } }
    if loop.isRunning { cancel(id) }
  }

  /// An ended loop has no timers, and its late work runs on other threads. Returns false.
  @inline(never)
  private func checkEnded() -> Bool {
    if !loop.hasEnded { loop.preconditionOnLoop() }
    return false
  }

  /// Releases all actions, because they often hold references to the loop.
  func loopEnded() {
    for case .deadline(let call) in storage.table.removeAll() { call.homeEnded() }
  }

  // MARK: Timers without a delay

  /// The runtime's own timers wait for the next tick even without a delay, because they poll.
  @inline(never)
  private func noteImmediate(_ id: TimerID) {
    guard unsafe entry(id.index).pointee.isUsers else { return }
    let now: UInt64 = loop.nowMs
    unsafe entry(id.index).pointee.isImmediate = true
    storage.table.immediate.append((id, now))
  }

  /// Called before a poll. Timers without a delay have waited for the next tick until now, so none
  /// fires before the sockets were polled. A period still counts from that tick.
  @inline(__always)
  func makeImmediateOnesDue() {
    if !storage.table.immediate.isEmpty { moveImmediateOnes() }
  }

  @inline(never)
  private func moveImmediateOnes() {
    for (id, tick) in storage.table.immediate {
      guard let index: UInt32 = storage.table.find(id), unsafe entry(index).pointee.isImmediate
      else { continue }
      _ = move(index, to: tick)
    }
    storage.table.immediate.removeAll()
  }

  // MARK: Timeouts of connections

  /// Starts or moves the one timer of a connection.
  func setTimeout(_ slot: UInt32, _ state: ConnectionState.Pointer, to due: UInt64) {
    let node = unsafe TimerIndex(rawValue: state.pointee.timer)
    if node.rawValue != 0, storage.wheel.rearm(node, payload: slot, to: due) { return }
    guard let fresh: TimerIndex = storage.wheel.start(at: due, payload: slot) else {
      preconditionFailure("the wheel has capacity for a timer of every connection")
    }
    unsafe state.pointee.timer = fresh.rawValue
  }

  func cancelTimeout(_ slot: UInt32, _ state: ConnectionState.Pointer) {
    let node: UInt32 = unsafe exchange(&state.pointee.timer, with: 0)
    if node != 0 { storage.wheel.cancel(TimerIndex(rawValue: node), payload: slot) }
  }

  // MARK: Firing

  @inline(__always) func nextDeadline() -> UInt64? { storage.wheel.nextDeadline() }

  /// Advances the wheel to the iteration's time.
  @inline(__always)
  func advance() {
    storage.hasLatePeriods = false
    storage.wheel.advance(to: loop.tick)
  }

  @inline(__always)
  func popDue() -> Due? {
    guard let payload: UInt32 = storage.wheel.popDue()?.payload else { return nil }
    let index: UInt32 = payload & ~UserTimers.payloadBit
    return index == payload ? .timeout(slot: payload) : .timer(index: index)
  }

  func fire(_ index: UInt32) {
    let entry: UnsafeMutablePointer<UserTimers.Entry> = unsafe entry(index)
    guard unsafe entry.pointee.isRunning else { return }
    loop.statistics.timersFired.add(1)
    let id = unsafe TimerID(loop: 0, index: index, generation: entry.pointee.generation)
    let action: TimerAction?
    if unsafe entry.pointee.period == 0 {
      action = storage.table.remove(index)
    } else {
      action = unsafe entry.pointee.action
      unsafe entry.pointee.isImmediate = false
      let last: UInt64 = storage.table.dues[Int(index)]
      let next: UInt64 = unsafe nextFiring(after: last, period: UInt64(entry.pointee.period))
      // The wheel has just freed this timer's node, so it has one.
      let node: TimerIndex = storage.wheel.start(at: next, payload: UserTimers.payloadBit | index)!
      unsafe entry.pointee.node = node.rawValue
      storage.table.setDue(index, to: next)
      if next <= loop.tick { storage.hasLatePeriods = true }
    }
    loop.activity.begin(LoopCall(.timer, id.rawValue))
    action?.call()
    loop.activity.end()
  }

  /// A period counts from the time at which the timer was due, so that delays don't add up. After a
  /// long delay, the missed firings are skipped.
  private func nextFiring(after last: UInt64, period: UInt64) -> UInt64 {
    if last + period + Self.lateFiringsMax * period >= loop.tick { return last + period }
    return loop.tick + period - (loop.tick - last) % period
  }
}
