package import AloftAtomics
package import AloftQueue
import AloftSystem
import Synchronization

/// How one loop is made.
package struct EventLoopOptions: Sendable {
  /// Timers of the user, beside one for each connection.
  package var timersMax = 1 << 20
  package var connectionsMax = 1 << 20
  /// Costs 8 bytes for each 1,024 until they are used.
  package var mailboxesMax = 1 << 24
  /// Words that wait from each sibling loop, and from all foreign threads together.
  package var laneCapacity = 1_024
  package var inboxCapacity = 4_096
  /// Small messages of threads that a loop must find at once to count as behind; see `ThreadLane`.
  package var threadBacklogMin: Int = 128
  /// Threads for blocking work, as many as libuv has by default, and jobs that wait for them.
  package var blockingThreadsMax: Int = 4
  package var blockingQueueMax: Int = 4_096
  /// For how long at most to poll before sleeping, in nanoseconds; 0 sleeps at once.
  package var busyPollMax: UInt64 = 0
  /// The same for times at which an answer is expected.
  package var answerPollMax: UInt64 = 0
  /// Where two counters that come round begin, the second nil for where the last loop of the same
  /// number ended: what happens at their ends can't be waited for.
  package var firstBatch: UInt32 = 1
  package var firstGeneration: UInt32?

  package init() {}
}

/// One event loop: its connections, timers and jobs, and the turn that serves them.
///
/// Everything here belongs to the loop's thread, but for what says "any thread". It does no I/O of
/// its own: a `Driver` hands events in and carries operations out, so the same code runs on sockets
/// and in a simulation.
@safe
package final class EventLoop: @unchecked Sendable {
  // @unchecked: `hot` is touched by the loop's thread only, which every entry checks; the inbox,
  // the statistics and the flags are atomic; the rest is written before the loop starts.

  /// The loop's number in the process, as IDs carry it.
  package let number: Int
  /// Its place among its siblings.
  package let position: Int
  package let options: EventLoopOptions
  package let driver: any Driver
  package let machine: Machine
  package let inbox: LoopInbox
  package let statistics = LoopStatistics()
  package let activity = LoopActivity()
  package let notes = LoopNotes()
  let depths = PublishedDepths()
  let taskCauses = TaskCauses()
  package let taskOwners = TaskOwners()
  let epochs = Epochs.shared
  let epochSlot: Epochs.Slot
  package let mailStatistics = MailStatistics()
  /// Touched on the loop's thread only.
  package let workers = WorkerRoom()
  /// Touched on the loop's thread only.
  package let handlerActors: HandlerActors = .init()
  package let shutdown: LoopShutdown = .init()
  /// Any thread. A runtime's holds are those of its first loop.
  package let holds: ShutdownHolds = .init()
  /// Those of the first loop; set before any loop starts.
  package private(set) var runtimeHolds: ShutdownHolds?
  /// Told on the loop that a mailbox's handler threw; the mailbox is suspended by then. Without it
  /// the mailbox ends. Set on the loop, or before it starts.
  package var onMailboxFailed: ((MailboxID, any Error) -> Void)?
  /// The runtime's, set before the loop starts. A simulation needs none.
  package var uncaught: UncaughtErrors?
  /// The runtime's log of enforced limits, set before the loop starts. A simulated loop keeps this
  /// one, which discards its lines.
  package var limits: LimitLog = .init(output: { _ in })
  let deadLetters: DeadLetters = .init()
  /// All loops of the runtime, this one included; set before any of them starts.
  package private(set) var siblings: [EventLoop] = []
  /// The same for all siblings. Unlike their list it never changes, so any thread may read it.
  private(set) var family: ObjectIdentifier?
  /// Jobs and messages that found the inbox full: unbounded, and in order among themselves.
  let overflow = OverflowStack()
  let actorJobs = ActorJobRunner()
  let backlog = ParcelBacklog()
  package let posts: PostedCalls = .init()
  /// Connections that have missed a broadcast, because the backlog was full.
  let missing = Mutex<Set<ConnectionID>>([])
  let hasMissing = Atomic<Bool>(false)
  let isCalledForMissing = Atomic<Bool>(false)
  let departed = DepartedConnections()
  /// Any thread: the runtime's shutdown or a listener's drain is cutting off clients of this loop.
  let hasCutOffClients: Atomic<Bool> = .init(false)
  let stopRequested = Atomic<Bool>(false)
  /// When a shutdown gives up the broadcasts that are still on their way to connections here.
  let overdueMs = Atomic<UInt64>(UInt64.max)
  /// Nobody drains the inbox any more.
  let ended = Atomic<Bool>(false)
  /// A sibling sleeps until there is room in its lane.
  let isAskedForRoom = Atomic<Bool>(false)
  let givingWayNotice: GivingWayNotice = GivingWayNotice()
  /// When the oldest end came whose report is late, or may become so; see `EndQueue`.
  let oldestLateEnd = Atomic<UInt64>(UInt64.max)
  private let servingLate = Atomic<Bool>(false)
  /// `ThreadLocal.address` of the thread that is in `serveLateWords`, else 0.
  private let lateThread = Atomic<UInt>(0)
  /// Jobs of Swift concurrency that came after the end, and wait for a thread of Swift's own.
  private let lateTasks = OverflowStack()
  package let hot: UnsafeMutablePointer<HotState>
  /// The loop's own, which the table would have to be asked for each time.
  let entry: UnsafeMutablePointer<LoopTable.Entry>
  /// Memory of the messages that are made on the loop's thread.
  package let messages: MessagePool
  /// What IDs of earlier loops with this number end with, and what those of timers begin with.
  private let generationBefore: UInt32
  private let timerGenerationFirst: UInt32
  let inlineCells: InlineCells
  /// The address of the thread lanes, from the first grant on, and of a seat that asks for one.
  let threadLaneMemory = Atomic<UInt>(0)
  let threadLaneApplicant = Atomic<UInt>(0)
  package private(set) lazy var descriptorWatches = DescriptorWatches(self)
  package private(set) lazy var blockingJobs = BlockingJobs(self)
  package private(set) lazy var connectionTimers = ConnectionTimers(self)
  private(set) lazy var roomLine = RoomLine(self)
  private(set) lazy var outputReserve = OutputReserve(self)

  package init(position: Int, loops: Int, options: EventLoopOptions, driver: any Driver)
    throws(AloftError)
  {
    guard let number = LoopTable.claim() else {
      throw AloftError(
        .loopLimit, "this process has \(ConnectionID.loopsMax) event loops, the maximum")
    }
    Fork.isWatched
    self.number = number
    unsafe entry = LoopTable.entries + number
    self.position = position
    self.options = options
    self.driver = driver
    machine = Machine(driver)
    messages = unsafe MessageMemory.makeLoopPool(arenaBytes: driver.arena.count)
    epochSlot = epochs.slot(loop: number)
    let inbox = LoopInbox(
      owner: position, loops: loops, laneCapacity: options.laneCapacity,
      foreignCapacity: options.inboxCapacity)
    inlineCells = InlineCells(ringCapacity: inbox.foreignCapacity)
    self.inbox = inbox
    let generation = unsafe options.firstGeneration ?? entry.pointee.generation
    generationBefore = generation
    timerGenerationFirst = unsafe entry.pointee.timerGeneration
    unsafe hot = .allocate(capacity: 1)
    unsafe hot.initialize(
      to: HotState(
        driver: driver,
        timersMax: options.timersMax + options.connectionsMax + Self.ownTimersMax
          + Self.reservedTimersMax,
        generation: generation, timerGeneration: timerGenerationFirst, number: number,
        mailboxesMax: options.mailboxesMax))
    unsafe hot.pointee.batchNumber = options.firstBatch
    unsafe hot.pointee.answerPolling = AnswerPolling(window: options.answerPollMax)
    beginArena()
    shutdown.loop = self
    let address = unsafe UInt(bitPattern: Unmanaged.passUnretained(self).toOpaque())
    unsafe entry.pointee.receiver.store(address, ordering: .releasing)
  }

  /// Timers of the runtime's parts, such as workers, pools and waiting senders. They take addresses
  /// alone until they run.
  static let ownTimersMax = 1 << 20
  /// One each for senders that wait for room, messages that were left lying, threads that may
  /// still be sending to a drained mailbox, and connections that wait to be admitted.
  static let reservedTimersMax = 5

  deinit {
    closeClientListener()
    unsafe entry.pointee.generation = unsafe hot.pointee.lastGeneration
    unsafe entry.pointee.timerGeneration = unsafe hot.pointee.timers.unusedGeneration
    endArena()
    freeThreadLanes()
    unsafe hot.deinitialize(count: 1)
    unsafe hot.deallocate()
    messages.end()
    inlineCells.deallocate()
    LoopTable.release(number)
  }

  package func setSiblings(_ loops: [EventLoop]) {
    siblings = loops
    runtimeHolds = loops.first?.holds
    family = loops.first.map { ObjectIdentifier($0) }
    for loop in loops where loop !== self { unsafe hot.pointee.mail.outboxes.add(loop) }
  }

  /// Loops know each other in a circle; the runtime opens it when they have ended.
  package func forgetSiblings() {
    closeClientListener()
    unsafe hot.pointee.mail.outboxes.removeAll()
    siblings = []
  }

  /// No thread finds the loop by its number any more, and none that has found it is still with it.
  private func closeClientListener() {
    unsafe entry.pointee.receiver.store(0, ordering: .sequentiallyConsistent)
    ForeignThread.waitUntilGone(from: number)
    endThreadLanes()
  }

  // MARK: The thread

  /// The loop whose thread this is.
  package static var current: EventLoop? {
    unsafe unretainedCurrent?.takeUnretainedValue()
  }

  /// The same, unretained: for what happens with each message.
  @inline(__always)
  static var unretainedCurrent: Unmanaged<EventLoop>? {
    guard let pointer = unsafe UnsafeRawPointer(bitPattern: ThreadLocal.eventLoop) else {
      return nil
    }
    return unsafe Unmanaged<EventLoop>.fromOpaque(pointer)
  }

  @inline(__always)
  package var isCurrent: Bool {
    unsafe entry.pointee.thread.load(ordering: .relaxed) == ThreadLocal.address
  }

  /// Any thread: the driver's clock in milliseconds, read anew.
  package var nowMs: UInt64 { driver.now() / nanosecondsPerTick }

  /// True from the call on. A loop that is behind gets to the first phase much later.
  @inline(__always)
  var isShuttingDown: Bool { overdueMs.load(ordering: .relaxed) != .max }

  @inline(__always)
  var isOverdue: Bool { unsafe hot.pointee.tick >= overdueMs.load(ordering: .relaxed) }

  /// Makes the calling thread the loop's, before the driver runs.
  package func enterThread() {
    unsafe entry.pointee.loop = unsafe .passUnretained(self)
    unsafe entry.pointee.thread.store(ThreadLocal.address, ordering: .releasing)
    ThreadLocal.eventLoop = unsafe UInt(bitPattern: Unmanaged.passUnretained(self).toOpaque())
    unsafe hot.pointee.poolBefore = MessageMemory.enter(messages.address)
    unsafe hot.pointee.mail.drivingTask = CurrentTask.address
  }

  /// The thread is no loop's any more: it is a forked child's.
  static func forgetCurrent() { ThreadLocal.eventLoop = 0 }

  /// The reverse, after the driver has run.
  package func leaveThread() {
    leaveEpoch()
    Self.forgetCurrent()
    messages.flush()
    _ = unsafe MessageMemory.enter(hot.pointee.poolBefore)
    unsafe entry.pointee.thread.store(0, ordering: .releasing)
    unsafe entry.pointee.loop = nil
  }

  @inline(__always)
  func preconditionOnLoop() {
    if !isCurrent { Self.calledOffLoop() }
  }

  // Not a precondition, whose text is left out of what is built for release.
  @inline(never)
  private static func calledOffLoop() -> Never {
    fatalError("called off the event loop's own thread: use EventLoop.execute")
  }

  /// Any thread: whether a connection with this generation can be one of this loop's, and not of an
  /// earlier one with the same number.
  package func mayHave(connection generation: UInt32) -> Bool {
    // From 1 to a whole lap.
    let age = UInt64((generation &- generationBefore &- 1) & 0xFFF_FFFF) + 1
    // A few generations go to connections that came to nothing.
    return age <= statistics.began.load(ordering: .relaxed) + 65_536
  }

  /// The same of a timer.
  func mayHave(timer generation: UInt32) -> Bool {
    Int32(bitPattern: generation &- timerGenerationFirst) >= 0
  }

  /// On the loop's thread, after the driver has run for the last time.
  package func end() {
    unsafe hot.pointee.stopped = true
    runWork()
    oldestLateEnd.store(UInt64.max, ordering: .releasing)
    // Those first who have to do with a pool while it is there.
    workers.loopEnded()
    // What they hold may hold this loop.
    for pool in unsafe hot.pointee.pools { pool.home?.loopEnded() }
    unsafe hot.pointee.pools.removeAll()
    runWork()
    descriptorWatches.loopEnded()
    blockingJobs.loopEnded()
    roomLine.loopEnded()
    posts.loopEnded()
    // What timers keep often keeps this loop in turn.
    for case .deadline(let call) in unsafe hot.pointee.timers.removeAll() { call.homeEnded() }
    endThreadLanes()
    // Nobody else serves what comes late before this thread is through with its own.
    _ = servingLate.exchange(true, ordering: .sequentiallyConsistent)
    ended.store(true, ordering: .sequentiallyConsistent)
    spillOutboxes()
    unsafe hot.pointee.parcel.take()?.drop(on: self)
    while let word = unsafe hot.pointee.jobs.popFirst() { serveLate(word) }
    // It also serves all that has been sent by now: the runtime's end waits for no other thread.
    let spilled: UInt = overflow.take()
    let mark: UInt = inbox.foreignMark
    // Each source has its share of a drain, so every lane has been emptied once after this many.
    var left: Int = siblings.count * options.laneCapacity * 2
    unsafe withUnsafeTemporaryAllocation(of: UInt.self, capacity: 64) { words in
      while !inbox.isEmpty, left > 0 || !inbox.hasTakenForeign(upTo: mark) {
        let count: Int = unsafe takeWords(into: words) { MessageBlock.allocate(count: $0) }
        // A sender was preempted between claiming a slot and filling it.
        if count == 0 { usleep(50) }
        left -= count
        for index in 0..<count { unsafe serveLate(words[index]) }
      }
    }
    overflow.handOut(spilled) { serveLate($0) }
    _ = servingLate.exchange(false, ordering: .sequentiallyConsistent)
    serveLateWords(runsTasks: true)
    uncaught?.flush()
    limits.flush()
  }

  /// Called by a thread that has sent something and then finds the loop ended, so that no word
  /// stays behind. One thread at a time serves, also the words of threads that come meanwhile.
  ///
  /// - Parameter runsTasks: false leaves tasks to a thread of Swift's own. A sender may be within a
  ///   task's cancellation, and Swift aborts if the task goes on under that lock.
  func serveLateWords(runsTasks: Bool = false) {
    // What is served may drop the last reference to this loop.
    let hold = unsafe Unmanaged.passRetained(self)
    defer { unsafe hold.release() }
    func serve(_ word: UInt) {
      let isTask: Bool = word & Tag.mask == Tag.task || word & Tag.mask == Tag.executor
      if isTask, !runsTasks { lateTasks.push(word) } else { serveLate(word) }
    }
    var left = Self.lateWordsMax
    repeat {
      guard !servingLate.exchange(true, ordering: .sequentiallyConsistent) else { return }
      lateThread.store(ThreadLocal.address, ordering: .relaxed)
      if runsTasks { lateTasks.handOut(lateTasks.take(), serve) }
      let spilled = overflow.take()
      let mark: UInt = inbox.foreignMark
      unsafe withUnsafeTemporaryAllocation(of: UInt.self, capacity: 64) { words in
        while left > 0 || spilled != 0 {
          let count = unsafe takeWords(into: words) { MessageBlock.allocate(count: $0) }
          if count == 0, inbox.hasTakenForeign(upTo: mark) { break }
          if count == 0 { usleep(50) }
          left -= count
          for index in 0..<count { unsafe serve(words[index]) }
        }
      }
      overflow.handOut(spilled, serve)
      lateThread.store(0, ordering: .relaxed)
      _ = servingLate.exchange(false, ordering: .sequentiallyConsistent)
      if left <= 0 { return serveLateWordsElsewhere() }
      left -= 1
    } while !inbox.isEmpty || !overflow.isEmpty
    if !lateTasks.isEmpty { serveLateWordsElsewhere() }
  }

  /// Whether nothing else of this loop runs beside the calling code: that is on the loop's thread,
  /// or has come after the end and has its turn.
  var isIsolated: Bool { isCurrent || lateThread.load(ordering: .relaxed) == ThreadLocal.address }

  /// Words that a thread serves for others at most. Tasks that wake each other for ever never come
  /// to an end, and nobody is to wait for that.
  private static let lateWordsMax = 65_536

  /// On a thread of Swift's own, in turn with whatever else runs there.
  private func serveLateWordsElsewhere() {
    Task.detached { [self] in serveLateWords(runsTasks: true) }
  }

  // MARK: The turn

  /// Takes a turn: events in, handlers called, operations out. `final` is false for a turn in the
  /// middle of a poll, which serves the events alone.
  package func turn(_ events: UnsafePointer<Event>, count: Int, final: Bool) {
    inbox.awake()
    enterEpoch()
    readClock()
    if activity.beginTurn() { notes.wakeMonitor() }
    defer { activity.endTurn() }
    if count > 0 {
      eventsCame()
      unsafe dispatch(events, count: count)
    }
    if final, unsafe !hot.pointee.arrivals.waiting.isEmpty { admitArrivals() }
    // Answers leave before anything else is seen to: somebody waits for them.
    notifyTurnEnds()
    submit()
    flushOutboxes()
    if final {
      statistics.turns.add(1)
      if unsafe hot.pointee.secure.waiting.spent > 0 || hot.pointee.secure.waiting.count > 0 {
        serveHandshakes()
      }
      if hasJobs { runJobs() }
      if unsafe hot.pointee.wheel.count > 0 { fireTimers() }
      if stopRequested.load(ordering: .acquiring) { shutDown() }
    }
    settle()
    flushOutboxes()
    settleMessages(final: final)
  }

  private func readClock() {
    let now = driver.now()
    unsafe hot.pointee.now = now
    unsafe hot.pointee.tick = now / nanosecondsPerTick
  }

  /// A host's own callbacks may ask for things between two turns, when the clock that time-outs
  /// count from is as old as the last turn, and so is the time for which the host means to sleep.
  @inline(__always)
  func readClockBetweenTurns() {
    if !activity.isInTurn { enterBetweenTurns() }
  }

  @inline(never)
  func enterBetweenTurns() {
    readClock()
    expectTurn()
  }

  /// After something was asked for on the loop's thread: between two turns, as a host's callbacks
  /// do, the driver has to hear of it.
  @inline(__always)
  func workCame() {
    if !activity.isInTurn { expectTurn() }
  }

  @inline(never)
  private func expectTurn() {
    if isRunning { _ = driver.expectTurn() }
  }

  /// Milliseconds that the loop may sleep: 0 for not at all, -1 for without bound.
  package func prepareToSleep() -> Int64 {
    announceEpoch()
    if unsafe !hot.pointee.timers.immediate.isEmpty { hastenImmediateTimers() }
    if unsafe hasOwnJobs || hot.pointee.stopped { return 0 }
    // Asked for between turns, by a host's own callbacks: the turn after the poll sees to it.
    if unsafe hot.pointee.hasOutput || !hot.pointee.finished.isEmpty
      || !hot.pointee.turnEnds.isEmpty
    {
      return 0
    }
    if unsafe hot.pointee.secure.waiting.count > 0 { return 0 }
    if !mailIsAtRest { return 0 }
    let isHeldUp = unsafe hot.pointee.mail.outboxes.pendingCount > 0
    if isHeldUp && pollsForRoom() { return 0 }
    var sleep: Int64 = -1
    if let deadline = unsafe hot.pointee.wheel.nextDeadline() {
      let now = driver.now() / nanosecondsPerTick
      if deadline <= now { return 0 }
      sleep = Int64(min(deadline - now, UInt64(Int32.max)))
    }
    if isHeldUp { sleep = 1 }
    sleep = boundedByTrim(sleep)
    if options.busyPollMax > 0, keepsPolling() { return 0 }
    if pollsForAnswer() { return 0 }
    guard hasThreadLanes ? prepareToSleepWithThreadLanes() : inbox.prepareToSleep() else {
      return 0
    }
    if !overflow.isEmpty || isHeldUp && !askForRoom() {
      inbox.awake()
      return 0
    }
    if hasThreadLanes { sleep = min(sleep < 0 ? .max : sleep, ThreadLaneAccounts.sleepMax) }
    leaveEpoch()
    statistics.sleeps.add(1)
    unsafe hot.pointee.slept = true
    return sleep
  }

  /// Adaptive polling, as the kernel's halt-polling does it: the window grows when a sleep turned
  /// out short enough to have been polled through, and shrinks when polling was in vain.
  private func keepsPolling() -> Bool {
    let now = driver.now()
    let idle = unsafe now &- hot.pointee.lastWork
    if unsafe hot.pointee.slept {
      unsafe hot.pointee.slept = false
      // Work came just now, after a sleep: polling would have met it if it was near.
      let window = unsafe max(hot.pointee.spin * 2, options.busyPollMax / 8)
      unsafe hot.pointee.spin = min(window, options.busyPollMax)
    }
    if unsafe idle < hot.pointee.spin { return true }
    unsafe hot.pointee.spin = unsafe hot.pointee.spin / 2
    return false
  }

  /// Carries out what the handlers asked for, and tells them what came of it, until nothing is
  /// left but the work list: the driver gives closed slots that aren't held to new connections, and
  /// its arena to new bytes, as soon as the turn is over.
  func settle() {
    repeat {
      notifyTurnEnds()
      submit()
      deliverFinished()
      deliverWritable()
      if unsafe hot.pointee.mail.hasNews { deliverFinishedMailboxes() }
    } while unsafe hot.pointee.hasOutput || !hot.pointee.finished.isEmpty
      || hot.pointee.mail.hasNews || !hot.pointee.turnEnds.isEmpty
    while let handler = unsafe hot.pointee.retired.popLast() { unsafe handler.release() }
  }

  // MARK: The end

  /// Any thread: has the loop close what is open and end its driver's run.
  package func requestStop() {
    stopRequested.store(true, ordering: .releasing)
    driver.wake()
  }

  private func shutDown() {
    guard unsafe !hot.pointee.stopped else { return }
    // From here on nothing begins, whatever handlers and jobs ask for.
    unsafe hot.pointee.stopped = true
    runWork()
    shutdown.loopEnds()
    workers.loopEnds()
    for index in unsafe hot.pointee.listeners.indices { closeListener(UInt16(index)) }
    unsafe hot.pointee.table.forEach { slot, state in
      unsafe drop(slot, state, .shutdown)
    }
    unsafe hot.pointee.mail.table.forEach { slot, state in
      unsafe endMailbox(slot, state, reason: .shutdown)
    }
    settle()
    // Swift's jobs must run somewhere; a task that goes on for ever is not waited for.
    let begun = driver.now()
    for _ in 0..<Self.lastRounds where driver.now().saturatingMinus(begun) < Self.lastNanoseconds {
      runJobs()
      settle()
      if !hasOwnJobs && inbox.isEmpty && overflow.isEmpty { break }
    }
    while unsafe hot.pointee.work.count > 0 {
      runWork()
      settle()
    }
    driver.stop()
  }

  private static let lastRounds = 1_024
  private static let lastNanoseconds: UInt64 = 100_000_000

  package var connectionCount: Int { unsafe hot.pointee.table.count }
}
