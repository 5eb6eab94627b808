import AloftAtomics
import AloftQueue
import Synchronization

/// Queues and runs a loop's jobs, and limits the time for which the loop calls the program without
/// polling its sockets. Such a period is a *time slice*.
@usableFromInline
package struct Scheduler {
  struct Storage: ~Copyable {
    fileprivate var jobs: JobQueue = .init()
    fileprivate var clock: TurnClock = .init()
    /// A broadcast that the end of a time slice has interrupted. It continues before any job.
    fileprivate var parcel: Parcel?
    /// Messages may have arrived from other threads since the mailboxes last caught up.
    fileprivate var hasArrivals: Bool = false
    /// No further round of jobs begins in this iteration.
    fileprivate var endsTurnEarly: Bool = false
    fileprivate var steps: UInt64 = 0
    /// The bytes that tasks have read and written since one of them last yielded.
    fileprivate var bytesSinceYield: Int = 0
    /// Also true while a task switches executors, when Swift has no current task.
    fileprivate var isInTaskJob: Bool = false
    /// The task, if any, that was current when the thread entered the loop.
    fileprivate var drivingTask: UInt = 0
  }

  /// The longest time slice for jobs, in nanoseconds.
  private static var sliceMax: UInt64 { 16_000_000 }
  /// The nanoseconds that each event adds to the slice of its resumed tasks. That is several times
  /// what a request takes, so a preemption doesn't end the slice. 256 events stay below `sliceMax`.
  private static var slicePerEvent: UInt64 { 50_000 }
  private static var bytesPerYield: Int { 64 << 10 }

  @usableFromInline let loop: EventLoop
  @inline(__always) private var storage: Storage {
    _read { yield loop.schedulerStorage }
    nonmutating _modify { yield &loop.schedulerStorage }
  }

  @inlinable init(loop: EventLoop) { self.loop = loop }

  // MARK: The queue

  @inline(__always) var jobCount: Int { storage.jobs.count }
  @inline(__always) var hasJobs: Bool { storage.jobs.count > 0 || storage.parcel != nil }
  /// The number of jobs up to the last one that later messages must not overtake.
  @inline(__always) var orderedCount: Int { storage.jobs.ordered }
  /// Whether an arriving message has to wait in the queue, behind a job or a broadcast.
  @inline(__always) var isOrdering: Bool { storage.jobs.ordered > 0 || storage.parcel != nil }

  /// Whether work that is done at once, instead of by `execute`, would overtake a closure.
  package var hasQueuedClosures: Bool { storage.jobs.closures > 0 }

  /// Adds an item from the loop's own thread.
  @inline(__always)
  func append(_ item: UInt) {
    storage.jobs.append(item)
    loop.noteWork()
  }

  /// Accepts an item from another thread. A message enters its mailbox at once, unless it would
  /// overtake an earlier job or broadcast. A task that only resumes delays no message.
  func receive(_ item: UInt) {
    switch item & ItemTag.mask {
    case ItemTag.executor, ItemTag.task, ItemTag.descriptor: storage.jobs.append(item)
    case ItemTag.message where !isOrdering, ItemTag.packet where !isOrdering: run(item)
    default: storage.jobs.appendInOrder(item)
    }
  }

  @inline(__always) func noteArrivals() { storage.hasArrivals = true }

  /// Tasks that are resumed between these two calls run before the other jobs.
  func beginHandOver() { storage.jobs.handsOver += 1 }
  func endHandOver() { storage.jobs.handsOver -= 1 }

  /// Passes all waiting items to `body`, at the loop's end.
  func removeAll(_ body: (UInt) -> Void) {
    storage.parcel.take()?.drop(on: loop)
    while let item: UInt = storage.jobs.popFirst() { body(item) }
  }

  // MARK: Running jobs

  /// Runs the jobs that wait at this moment, and returns their number.
  func runRound(atMost limit: Int) -> Int {
    if let parcel: Parcel = storage.parcel.take() {
      deliver(parcel)
      if storage.parcel != nil { return 1 }
    }
    let round: Int = min(storage.jobs.count, limit)
    var done: Int = 0
    while done < round, let item: UInt = storage.jobs.popFirst() {
      done += 1
      run(item)
      let weight: Int = item & ItemTag.mask == ItemTag.message ? 1 : TurnClock.jobWeight
      if storage.parcel != nil || isTimeUp(after: weight) || isSliceOver { break }
    }
    return done
  }

  /// Runs the tasks that an event has resumed, behind the earlier jobs. Closures alone wait for all
  /// events, because many of them exist to batch the events' work.
  @inline(never)
  func runResumedTasks(events: Int, _ hasSliceBegun: inout Bool) {
    let waiting: Int = storage.jobs.count
    guard waiting > storage.jobs.closures, !storage.endsTurnEarly else { return }
    if !exchange(&hasSliceBegun, with: true) {
      beginSlice(at: loop.turnTime, for: TurnClock.turnMax + UInt64(events) * Self.slicePerEvent)
    }
    _ = runRound(atMost: waiting)
    // Later events of the same poll then leave their tasks to `EventLoop.runJobs`.
    if isSliceOver { endTurnEarly() }
  }

  private func run(_ item: UInt) {
    switch item & ItemTag.mask {
    case ItemTag.job, ItemTag.sureJob:
      let job: JobBox = .take(item)
      if job.followsMessages {
        noteStep()
        if exchange(&storage.hasArrivals, with: false) { loop.delivery.catchUp() }
      }
      loop.activity.begin(LoopCall(.job))
      job.body()
      loop.activity.end()
    case ItemTag.executor, ItemTag.task:
      storage.isInTaskJob = true
      loop.taskOwners.noteRunning(item)
      loop.activity.begin(loop.taskCauses.take(item))
      runTaskJob(item)
      loop.activity.end()
      storage.isInTaskJob = false
    case ItemTag.message:
      let block = MessageBlock(address: item & ~ItemTag.mask)
      unsafe block.header.pointee.arrived = loop.tickBits
      noteArrivals()
      loop.delivery.deliver(block)
    case ItemTag.packet:
      noteArrivals()
      loop.delivery.deliver(MessagePacket(word: item))
    case ItemTag.parcel:
      noteArrivals()
      deliver(Parcel.take(item))
    default: loop.acceptor.adopt(item)
    }
  }

  private func deliver(_ parcel: Parcel) {
    assert(storage.parcel == nil, "a broadcast has overtaken an interrupted one")
    if !parcel.deliver(on: loop) { storage.parcel = parcel }
  }

  /// Counts the callbacks that may begin more work and that no other counter shows: see
  /// `Quiescence`.
  @inline(__always) func noteStep() { storage.steps &+= 1 }
  var steps: UInt64 { storage.steps }

  // MARK: Tasks

  func noteDrivingTask() { storage.drivingTask = CurrentTask.address }

  /// Whether a task is running, and so may continue on another thread. `Task.immediate` begins
  /// without a job. The task that drives the loop doesn't count.
  @inline(__always)
  var isRunningTask: Bool {
    if storage.isInTaskJob { return true }
    let task: UInt = CurrentTask.address
    return task != 0 && task != storage.drivingTask
  }

  /// Runs a job of an actor or a task. `LateWork` also calls this, on other threads.
  func runTaskJob(_ item: UInt) {
    let job: UnownedJob = unsafe unsafeBitCast(item & ~ItemTag.mask, to: UnownedJob.self)
    guard item & ItemTag.mask == ItemTag.task else { return loop.actorJobs.run(job, on: loop) }
    unsafe run(job, on: loop.asUnownedTaskExecutor())
  }

  /// Runs a job of a task that prefers another executor, which borrows this loop's thread.
  package func runTaskJob(_ job: UnownedJob, for executor: UnownedTaskExecutor) {
    guard loop.isCurrent else {
      // The loop has ended, and the enqueuing thread may be in the middle of a cancellation.
      Task.detached(executorPreference: loop) { unsafe job.runSynchronously(on: executor) }
      return
    }
    let outer: Bool = exchange(&storage.isInTaskJob, with: true)
    unsafe run(job, on: executor)
    storage.isInTaskJob = outer
  }

  @inline(__always)
  private func run(_ job: UnownedJob, on executor: UnownedTaskExecutor) {
    let actor: UInt = job.defaultActor
    guard actor != 0, loop.isCurrent, !loop.handlerActors.contains(actor)
    else { return unsafe job.runSynchronously(on: executor) }
    unsafe lendThread(to: job, on: executor)
  }

  /// Swift runs a default actor for all of its waiting callers, on the executor that one of them
  /// prefers. The others' earlier messages may still be in the inbox. So the thread counts as no
  /// loop's meanwhile, and their further messages go behind those.
  @inline(never)
  private func lendThread(to job: UnownedJob, on executor: UnownedTaskExecutor) {
    let (lender, outer): (UInt, UInt) = (ThreadLocal.eventLoop, ThreadLocal.lendingLoop)
    (ThreadLocal.eventLoop, ThreadLocal.lendingLoop) = (0, lender)
    unsafe loop.entry.pointee.thread.store(0, ordering: .relaxed)
    unsafe job.runSynchronously(on: executor)
    unsafe loop.entry.pointee.thread.store(ThreadLocal.address, ordering: .relaxed)
    (ThreadLocal.eventLoop, ThreadLocal.lendingLoop) = (lender, outer)
  }

  /// Whether a task whose reads and writes never suspend should now yield to the loop's queue. That
  /// is due after 64 KiB of all tasks together, and at the end of the time slice.
  package func isTimeToYield(after bytes: Int) -> Bool {
    isYieldDue(after: max(bytes, 1)) || isTimeUp(after: TurnClock.stepWeight)
  }

  /// A send costs less than reading the clock, so a sending task yields after 1,024 messages.
  @inline(__always)
  func isTimeToYieldAfterSend() -> Bool { isYieldDue(after: Self.bytesPerYield / 1_024) }

  @inline(__always)
  private func isYieldDue(after bytes: Int) -> Bool {
    storage.bytesSinceYield &+= bytes
    guard storage.bytesSinceYield >= Self.bytesPerYield else { return false }
    storage.bytesSinceYield = 0
    return true
  }

  // MARK: Time slices

  /// The number of calls between two readings of the clock.
  @inline(__always) var pace: Int { storage.clock.pace }
  /// Whether the slice had ended when the clock was last read.
  @inline(__always) var isSliceOver: Bool { storage.clock.isOver }

  func beginSlice(at now: UInt64, for length: UInt64) { storage.clock.begin(at: now, for: length) }

  /// Begins the slice for an iteration's jobs and messages.
  @inline(__always)
  func beginJobs() {
    let now: UInt64 = loop.driver.now()
    beginSlice(at: now, for: sliceLength(at: now))
    storage.endsTurnEarly = false
  }

  /// A slice is as long as the iteration has been so far, since each call may have left work.
  @inline(__always)
  func sliceLength(at now: UInt64) -> UInt64 {
    min(max(TurnClock.turnMax, now.saturatingMinus(loop.turnTime)), Self.sliceMax)
  }

  /// Runs `body` in a slice of its own, and then continues with the present deadline.
  @inline(__always)
  func withSlice(of length: UInt64, _ body: () -> Void) {
    let outer: TurnClock = storage.clock
    beginSlice(at: loop.driver.now(), for: length)
    body()
    storage.clock.resume(outer)
  }

  /// Counts calls of the program without reading the clock.
  @inline(__always) func count(calls: Int) { _ = storage.clock.count(calls) }

  /// Counts calls of the program, and returns whether the rest must wait for the next iteration.
  @inline(__always)
  func isTimeUp(after calls: Int) -> Bool { storage.clock.count(calls) && readClock() }

  /// Counts calls of the program, and returns whether another round of jobs may begin.
  @inline(__always)
  func mayContinue(after calls: Int) -> Bool {
    !storage.endsTurnEarly && !isSliceOver && !isTimeUp(after: calls)
  }

  @inline(never)
  private func readClock() -> Bool {
    let now: UInt64 = loop.driver.now()
    return storage.clock.read(now)
  }

  /// Makes the loop poll after the current round of jobs. Use this for output that waits for the
  /// peer's answer, which further rounds could only delay.
  package func endTurnEarly() { storage.endsTurnEarly = true }
}
