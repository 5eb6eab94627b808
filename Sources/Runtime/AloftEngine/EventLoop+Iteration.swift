import AloftAtomics
import AloftQueue
import Synchronization

/// The length of a timer's tick.
@inlinable package var nanosecondsPerTick: UInt64 { 1_000_000 }

/// Collects output during an iteration of a loop, and writes all of it at the end.
///
/// The class is public only because other modules inherit from it, as with `ConnectionHandler`.
open class TurnEndHandler: @unchecked Sendable {
  // @unchecked: the class has no state, and subclasses give their own proofs.
  public init() {}

  /// Called on the loop, before the iteration's writes are submitted to the driver.
  open func turnEnds() {}
}

/// The iteration, which identifiers call a *turn*, and the sleep between two of them.
extension EventLoop {
  struct Iteration {
    /// The time at which the iteration began, in nanoseconds and in ticks.
    fileprivate var now: UInt64
    fileprivate var tick: UInt64
    /// The loop has begun to stop, so nothing new may start.
    var isStopping: Bool = false
    /// The handlers to call at the iteration's end, and a second array that keeps its capacity.
    fileprivate var endHandlers: [TurnEndHandler] = []
    fileprivate var spareEndHandlers: [TurnEndHandler] = []
    fileprivate var busyPolling: BusyPolling
    fileprivate var answerPolling: AnswerPolling
    /// The tick at which unused message memory is next released.
    fileprivate var nextTrim: UInt64 = 0

    init(now: UInt64, options: EventLoopOptions) {
      (self.now, tick) = (now, now / nanosecondsPerTick)
      busyPolling = BusyPolling(windowMax: options.busyPollMax)
      answerPolling = AnswerPolling(window: options.answerPollMax)
    }
  }

  /// The most jobs and messages that one iteration handles.
  private static var jobsMax: Int { 4_096 }
  private static var messagesMax: Int { 16_384 }

  /// The driver's time in nanoseconds at which this iteration began, or the loop was created.
  package var turnTime: UInt64 { iteration.now }
  /// That time in ticks, and the low bits of it that connections and messages store.
  @inline(__always) var tick: UInt64 { iteration.tick }
  @inline(__always) var tickBits: UInt32 { UInt32(truncatingIfNeeded: iteration.tick) }

  /// Runs one iteration: passes the events to handlers, and submits the resulting operations.
  ///
  /// `final` is false in the middle of a poll, when only the events are handled.
  package func turn(_ events: UnsafePointer<Event>, count: Int, final: Bool) {
    transport.awake()
    // The loop stays pinned until it sleeps, so an iteration reads shared memory without a section.
    if !epochs.isPinned(epochSlot) { epochs.pin(epochSlot) }
    readClock()
    if activity.beginTurn() { notes.wakeMonitor() }
    defer { activity.endTurn() }
    if count > 0 { unsafe dispatch(events, count: count) }
    if final, acceptor.hasArrivals { acceptor.admitArrivals() }
    // Responses leave before any other work begins, because peers wait for them.
    submitOutput()
    sendBuffers.flush()
    if final {
      statistics.turns.add(1)
      if handshakes.needsService { handshakes.serveWaiting() }
      if hasJobs { runJobs() }
      if !timers.isEmpty { fireTimers() }
      if stopRequested.load(ordering: .acquiring) { stop() }
    }
    settle()
    sendBuffers.flush()
    if arena.isReferenced { arena.renew() }
    messages.flush()
    if final, tick >= iteration.nextTrim { trimMemory() }
  }

  /// A task that an event resumes runs before the next event. It then finds its request in the
  /// processor's cache, and leaves its memory and the task itself to the next request.
  @inline(__always)
  private func dispatch(_ events: UnsafePointer<Event>, count: Int) {
    iteration.busyPolling.noteWork(at: iteration.now)
    if iteration.answerPolling.isExpected { iteration.answerPolling.end(now: iteration.now) }
    var hasSliceBegun: Bool = false
    for index in 0..<count {
      let before: Int = scheduler.jobCount
      unsafe connectionEvents.dispatch(events + index)
      if scheduler.jobCount > before { scheduler.runResumedTasks(events: count, &hasSliceBegun) }
    }
  }

  /// Whether any job, message or item from another thread waits.
  @inline(__always)
  var hasJobs: Bool {
    scheduler.hasJobs || delivery.readyCount > 0 || !transport.isEmpty || threadLanes.hasMessages
  }

  /// Serves jobs, the inbox and mailboxes in rounds, until they are empty or have had their share
  /// of the iteration. Each of the three makes some progress, however long the others take.
  @inline(never)
  func runJobs() {
    var (jobsLeft, messagesLeft): (Int, Int) = (Self.jobsMax, Self.messagesMax)
    scheduler.beginJobs()
    repeat {
      jobsLeft -= scheduler.runRound(atMost: jobsLeft)
      // Items that stay in the inbox slow their senders down.
      let received: Int = scheduler.orderedCount < Self.jobsMax ? inboxReader.receive() : 0
      if delivery.readyCount > 0 { messagesLeft -= delivery.serve(atMost: messagesLeft) }
      sendBuffers.flush()
      if received == 0, !scheduler.hasJobs, delivery.readyCount == 0 { break }
    } while jobsLeft > 0 && messagesLeft > 0 && scheduler.mayContinue(after: 1)
    if jobsLeft < Self.jobsMax || messagesLeft < Self.messagesMax {
      iteration.busyPolling.noteWork(at: iteration.now)
    }
    if workList.count > 0 { workList.run() }
  }

  /// Fires due timers for one time slice. The rest stay due, so the loop doesn't sleep.
  @inline(never)
  private func fireTimers() {
    var hasSliceBegun: Bool = false
    for _ in 0...Timers.lateFiringsMax {
      timers.advance()
      while let due: Timers.Due = timers.popDue() {
        if !exchange(&hasSliceBegun, with: true) {
          scheduler.beginSlice(at: driver.now(), for: TurnClock.turnMax)
        }
        switch due {
        case .timer(let index): timers.fire(index)
        case .timeout(let slot): timeouts.check(slot)
        }
        if scheduler.isTimeUp(after: TurnClock.stepWeight) { return }
      }
      if !timers.hasLatePeriods { return }
    }
  }

  /// Submits operations and reports their results to handlers, until only the work list is left.
  /// After the iteration, the driver reuses its arena, and all closed slots that aren't held.
  func settle() {
    repeat {
      submitOutput()
      closeReports.deliver()
      connectionEvents.deliverWritable()
      if mailboxes.hasReports { mailboxes.deliverReports() }
    } while isUnsettled
    connections.releaseReplacedHandlers()
  }

  @inline(__always)
  private var isUnsettled: Bool {
    output.hasOperations || closeReports.hasPending || mailboxes.hasReports
      || !iteration.endHandlers.isEmpty
  }

  /// Lets the handlers of `whenTurnEnds` write, and submits all operations to the driver.
  @inline(__always)
  func submitOutput() {
    if !iteration.endHandlers.isEmpty { callEndHandlers() }
    output.submit()
  }

  /// Calls `handler` once at the end of this iteration, before its writes are sent. A caller asks
  /// at its first output of an iteration, so that further messages only test a flag.
  package func whenTurnEnds(_ handler: TurnEndHandler) {
    iteration.endHandlers.append(handler)
    noteWork()
  }

  @inline(never)
  private func callEndHandlers() {
    var handlers: [TurnEndHandler] = exchange(&iteration.spareEndHandlers, with: [])
    swap(&iteration.endHandlers, &handlers)
    for handler in handlers { handler.turnEnds() }
    handlers.removeAll(keepingCapacity: true)
    iteration.spareEndHandlers = handlers
  }

  @inline(never)
  private func trimMemory() {
    depths.step(mailboxes)
    messages.trim()
    iteration.nextTrim = tick + MessageMemory.trimPeriod
  }

  // MARK: Between iterations

  private func readClock() {
    let now: UInt64 = driver.now()
    iteration.now = now
    iteration.tick = now / nanosecondsPerTick
  }

  /// A host's own callbacks run between two iterations, when the loop's time and the host's planned
  /// sleep are out of date. This call corrects both.
  @inline(__always)
  func readClockBetweenTurns() {
    if !activity.isInTurn { enterBetweenTurns() }
  }

  @inline(never)
  private func enterBetweenTurns() {
    readClock()
    expectTurn()
  }

  /// Keeps a host from sleeping after one of its own callbacks has added work.
  @inline(__always)
  func noteWork() {
    if !activity.isInTurn { expectTurn() }
  }

  @inline(never)
  private func expectTurn() {
    if isRunning { _ = driver.expectTurn() }
  }

  // MARK: Sleep

  /// Notes that a peer is likely to answer as soon as it has read this iteration's output.
  @inline(__always) package func expectAnswer() { iteration.answerPolling.expect() }

  /// Returns for how many milliseconds the loop may sleep, or -1 for no limit.
  package func prepareToSleep() -> Int64 {
    if epochs.isPinned(epochSlot) { epochs.announce(epochSlot) }
    timers.makeImmediateOnesDue()
    if scheduler.hasJobs || !isRunning || handshakes.hasWaiting { return 0 }
    sendBuffers.flush()
    router.returnCredits()
    if isUnsettled || delivery.readyCount > 0 { return 0 }
    let isBlocked: Bool = sendBuffers.hasPending
    if isBlocked, sendBuffers.pollsForCapacity() { return 0 }
    let timeout: UInt64 = sleepTimeout(isBlocked: isBlocked)
    if timeout == 0 || keepsPolling() || !transport.prepareToSleep() { return 0 }
    if isBlocked, !sendBuffers.askForCapacity() {
      transport.awake()
      return 0
    }
    leaveEpoch()
    statistics.sleeps.add(1)
    iteration.busyPolling.noteSleep()
    if threadLanes.hasAny { return Int64(min(timeout, ThreadLanes.sleepMsMax)) }
    return timeout == .max ? -1 : Int64(timeout)
  }

  /// The milliseconds until the loop has work of its own, or `UInt64.max`.
  @inline(__always)
  private func sleepTimeout(isBlocked: Bool) -> UInt64 {
    // A sibling may miss the request for capacity, so a blocked loop sleeps for one tick only.
    var timeout: UInt64 = isBlocked ? 1 : .max
    if let deadline: UInt64 = timers.nextDeadline() {
      timeout = min(timeout, deadline.saturatingMinus(nowMs), UInt64(Int32.max))
    }
    messages.flush()
    return messages.hasExcess ? min(timeout, MessageMemory.trimPeriod) : timeout
  }

  @inline(__always)
  private func keepsPolling() -> Bool {
    options.busyPollMax > 0 && iteration.busyPolling.polls(now: driver.now())
      || iteration.answerPolling.isExpected && iteration.answerPolling.polls(now: driver.now())
  }

  func leaveEpoch() {
    if epochs.isPinned(epochSlot) { epochs.unpin(epochSlot) }
  }
}
