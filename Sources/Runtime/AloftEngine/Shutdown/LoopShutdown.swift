import AloftPool
import Synchronization

/// One loop's part in its runtime's shutdown. Used on the loop's thread only.
package final class LoopShutdown {
  unowned var loop: EventLoop!
  /// The node whose home this loop is, until it has stopped.
  package var node: (any DepartingNode)?
  private(set) lazy var drain = ConnectionDrain(loop)
  /// Tasks that have outlived their connections.
  private(set) var tasks: Set<Task<Void, Never>> = []
  /// Posts that still come were accepted when their connections had closed, and so don't count.
  private(set) var hasEndedInTime: Bool = false
  /// Why it had to wait, and for how long it went on. Any thread may read them after its end.
  private(set) var waits: WaitCauses = []
  private(set) var tookMs: UInt64?
  private lazy var mailboxes: MailboxBacklog = .init(loop)
  private var cutOff = ShutdownReport()
  private var phase: ShutdownPhase?
  /// What the present phase waits for.
  private var awaited: [any AcceptedWork] = []
  /// How long the present phase may last beyond the time limit.
  private var patienceMs: UInt64 = 0
  /// When the shutdown began, and its limit.
  private var time: (beganMs: UInt64, limitMs: UInt64) = (0, 0)
  private var phaseBeganMs: UInt64 = 0
  private var cancelsTasks: Bool = false
  /// The value of `discarded` before any supervisor began to stop, or the loop to end.
  private var discardedBefore: UInt64?

  /// Any thread may read it once the loop has ended.
  var report: ShutdownReport {
    var report: ShutdownReport = cutOff
    report.messages += discardedBefore.map { Int(discarded - $0) } ?? 0
    return report
  }

  /// Whether the program's listeners are closed for good, or about to be.
  var refusesListeners: Bool { phase != nil }

  /// Whether clients may still arrive, at any loop of the runtime.
  package var acceptsClients: Bool { phase == nil || phase == .listeners }

  /// Whether a connection that opens now is asked to finish at once.
  func drains(_ connection: UnsafeMutablePointer<ConnectionState>) -> Bool {
    guard let phase, phase >= .requests else { return false }
    return unsafe phase >= .connections || connection.pointee.isClient
  }

  /// The default `draining`. The program hasn't said whether a client is owed something, so it
  /// stays open and unread for half of the limit, and until the runtime is quiet.
  /// - Parameter end: ends it in the way of its protocol, instead of a plain close.
  package func awaitAnswers(_ id: ConnectionID, end: (() -> Void)? = nil) {
    hold(id, for: .halfTime, if: phase.map { $0 <= .requests } ?? false, end: end)
  }

  /// Leaves a client unread while its task finishes a message. The task has the whole limit.
  package func awaitTask(of id: ConnectionID) { drain.hold(id, for: .task, end: nil) }

  /// Calls `body` at half of the limit, for a connection's task that may have others at work.
  /// Returns nil instead if that time has come.
  package func awaitChildTasks(then body: @escaping () -> Void) -> TimerID? {
    guard untilHalfMs > 0 else { return nil }
    return loop.startTimer(afterMilliseconds: untilHalfMs) { [self] in
      noteWait(for: .childTasks)
      body()
    }
  }

  /// Closes a connection whose task has ended. If a shutdown has ended its input, the work that it
  /// has begun is finished first, because that may answer it.
  package func closeWhenAnswered(_ id: ConnectionID, end: (() -> Void)? = nil) {
    hold(id, for: .quiet, if: phase == .requests, end: end)
  }

  /// Counts a connection that ends before its output is complete, if a shutdown is under way.
  package func noteLostOutput(of id: ConnectionID) { if loop.isShuttingDown { drain.count(id) } }

  /// Reads a client again, whose program has begun to end it.
  package func letGo(_ id: ConnectionID) { if loop.isShuttingDown { drain.letGo(id) } }

  private func hold(
    _ id: ConnectionID, for wait: ConnectionDrain.Wait, if isTime: Bool, end: (() -> Void)?
  ) {
    if isTime, loop.isOpen(id), unsafe loop.find(id)?.pointee.isClient == true {
      return drain.hold(id, for: wait, end: end)
    }
    if let end { end() } else { loop.close(id) }
  }

  /// Has a shutdown wait for a task whose connection has ended, and cancel it at the time limit.
  package func waitFor(_ task: Task<Void, Never>) {
    loop.preconditionOnLoop()
    guard tasks.insert(task).inserted else { return }
    if cancelsTasks { cancel(task) }
    Task(executorPreference: loop) { [loop = loop!] in
      await task.value
      if loop.isCurrent { loop.shutdown.tasks.remove(task) }
    }
  }

  /// Counts work that is given up, if the runtime is shutting down or the loop is ending.
  package func noteCutOff(_ kind: WorkKind, _ count: Int = 1) {
    if loop.isShuttingDown || !loop.isRunning { cutOff[keyPath: kind] += count }
  }

  /// Notes a wait that a time has ended, and that the program could have avoided.
  func noteWait(for causes: WaitCauses) { if time.limitMs > 0 { waits.formUnion(causes) } }

  /// An async worker was interrupted, which counts once the requests have had their time.
  func noteCancelledWork() { if cancelsTasks { noteCutOff(\.tasks) } }

  /// Whether a process's stop signal still waits, even if the time for its stop is over.
  var delaysSignals: Bool { phase == .workers && untilHalfMs > 0 }

  private var untilHalfMs: UInt64 { (time.beganMs + time.limitMs / 2).saturatingMinus(loop.nowMs) }

  /// Returns for how long a process's stop signal waits: until half of the limit, if that is more
  /// than it wants. That isn't taken off the time that the process has afterwards.
  func allowSignalDelay(_ wantedMs: UInt64) -> UInt64 {
    guard phase == .workers else { return wantedMs }
    let spentMs: UInt64 = min(loop.nowMs - phaseBeganMs, time.limitMs)
    let allowedMs: UInt64 = min(max(wantedMs, untilHalfMs), time.limitMs - spentMs)
    patienceMs = max(patienceMs, spentMs + allowedMs + time.limitMs)
    return allowedMs
  }

  // MARK: Phases

  /// One look at the loop, which begins the phase if it is the first.
  func progress(in phase: ShutdownPhase, _ moment: ShutdownMoment) -> ShutdownProgress {
    loop.preconditionOnLoop()
    if phase != self.phase { begin(phase, moment) }
    if phase == .requests { drain.release(moment) }
    if phase == .workers, loop.workers.processes.isEmpty { patienceMs = 0 }
    let isFinished: Bool = !awaited.contains { $0.isAwaited() }
    return ShutdownProgress(
      isFinished: isFinished, patienceMs: isFinished ? 0 : patienceMs,
      work: phase.looksForWork ? loop.visibleWork(mailboxes) : VisibleWork(),
      awaitsProcesses: phase <= .messages && loop.awaitsProcessAnswers,
      isReleasing: phase == .requests && drain.isReleasing)
  }

  private func begin(_ phase: ShutdownPhase, _ moment: ShutdownMoment) {
    assert(self.phase.map { $0 < phase } ?? true, "a shutdown's phases have one order")
    self.phase = phase
    (phaseBeganMs, patienceMs) = (loop.nowMs, 0)
    // A supervisor on another loop may stop a worker here before this loop begins that phase.
    if phase < .workers { discardedBefore = discarded }
    act(in: phase, moment)
    awaited = phase.work(on: loop)
  }

  private func act(in phase: ShutdownPhase, _ moment: ShutdownMoment) {
    switch phase {
    case .listeners:
      loop.driver.keepLingering()
      time = (loop.nowMs.saturatingMinus(moment.limitMs - moment.leftMs), moment.limitMs)
    case .pause:
      loop.closeListeners { !$0.isInternal }
      drain.stopRequests()
    case .requests:
      loop.closeListeners { !$0.isInternal }
      drain.tell(.clients, isHurried: !moment.wasQuiet)
    case .cancellation:
      cancelTasks()
      drain.forgetHeld()
      for id in OpenConnections.list(.clients, of: loop) { drain.cutOff(id) }
    case .workers:
      // However long the requests took, a process gets the whole limit before it is killed.
      patienceMs = time.limitMs
      for supervisor in Array(loop.workers.supervisors.values) { supervisor.shutDown() }
    case .nodes:
      // A shutdown without time is as abrupt for a node as the end of its process.
      guard time.limitMs > 0 else { break }
      // It gets a quarter of the limit, whatever the phases before have left.
      patienceMs = node?.depart(within: max(moment.leftMs, time.limitMs / 4)) ?? 0
    case .pools:
      // Those that still wait are refused now.
      noteCutOff(\.leases, loop.homePools.reduce(0) { $0 + $1.statistics().waiting })
      for pool in loop.homePools { pool.drainAtShutdown() }
    case .connections:
      loop.closeListeners { _ in true }
      drain.tell(.all)
    case .refusal:
      loop.refuseMessages()
    case .answers, .remoteMessages, .messages, .lateMessages, .lastMessages:
      break
    }
  }

  /// Accepted messages that were released unhandled. They are counted there, and not in their
  /// mailboxes, because they also wait behind blocked senders, and between loops.
  private var discarded: UInt64 {
    loop.mailStatistics.dropped.load(ordering: .relaxed)
      + loop.mailStatistics.deadLetters.load(ordering: .relaxed)
  }

  private func cancelTasks() {
    guard !cancelsTasks else { return }
    cancelsTasks = true
    for task in tasks { cancel(task) }
  }

  private func cancel(_ task: Task<Void, Never>) {
    noteCutOff(\.tasks)
    task.cancel()
  }

  // MARK: The end

  /// The loop is about to close what is left, with or without the phases before.
  func loopEnds() {
    awaited = []
    drain.forgetHeld()
    if phase != nil { tookMs = loop.nowMs - time.beganMs }
    hasEndedInTime = phase == .lastMessages && !loop.isOverdue
    if discardedBefore == nil { discardedBefore = discarded }
    cancelTasks()
    // An overdue shutdown has left that phase out, and no thread may add to a finished report.
    loop.refuseMessages()
    noteCutOff(\.connections, OpenConnections(.all, of: loop).countUnfinished())
    noteCutOff(\.connections, LingeringOutput(loop).countUnfinished())
    noteCutOff(\.tasks, loop.blockingJobs.count)
    noteCutOff(\.supervisors, loop.workers.supervisors.count)
    noteCutOff(\.leases, loop.countUnfinishedLeases())
    noteCutOff(\.nodes, node == nil ? 0 : 1)
    noteCutOff(\.holds, loop.holds.close())
    loop.overdueMs.store(0, ordering: .relaxed)
    node.take()?.loopEnds()
  }
}
