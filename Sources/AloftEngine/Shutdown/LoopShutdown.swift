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
  /// Any thread may read it once the loop has ended.
  private(set) var lateAnswers: LateAnswers = .init()
  /// Until when worker processes are listened to. One that never falls silent leaves the rest of
  /// the shutdown a tenth of the limit.
  private(set) var lastWordsMs: UInt64 = 0
  private var cutOff = ShutdownReport()
  private var phase: ShutdownPhase?
  /// What the present phase waits for.
  private var account: WorkAccount?
  /// How long the present phase may last beyond the time limit.
  private var patienceMs: UInt64 = 0
  /// When the workers began to stop, and the shutdown's limit.
  private var stopping: (sinceMs: UInt64, limitMs: UInt64) = (0, 0)
  /// The time from which the limits of workers count.
  private var workersSinceMs: UInt64 = 0
  /// How long the phases of answers have taken.
  private var answersMs: UInt64 = 0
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
    guard let phase, phase >= .draining else { return false }
    return unsafe phase >= .connections || connection.pointee.isClient
  }

  /// Closes a connection whose program has no more to say. While a shutdown drains the clients,
  /// the messages that were sent on its behalf are handled first, because they may be answered.
  package func closeWhenAnswered(_ id: ConnectionID) {
    if let phase, phase > .draining { drain.noteLateHold(of: id) }
    drain.hold(id)
  }

  /// Says, within `draining`, that `closeWhenAnswered` follows in a later job.
  package func expectClose(of id: ConnectionID) {
    if phase == .draining { drain.expectHold(of: id) }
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

  /// An async worker was interrupted, which counts once the requests have had their time.
  func noteCancelledWork() { if cancelsTasks { noteCutOff(\.tasks) } }

  /// Returns for how long a process's stop signal may wait. That isn't taken off the time that the
  /// process has afterwards.
  func allowSignalDelay(_ wantedMs: UInt64) -> UInt64 {
    guard phase == .workers else { return wantedMs }
    let spentMs: UInt64 = min(loop.nowMs - stopping.sinceMs, stopping.limitMs)
    let allowedMs: UInt64 = min(wantedMs, stopping.limitMs - spentMs)
    patienceMs = max(patienceMs, spentMs + allowedMs + stopping.limitMs)
    return allowedMs
  }

  // MARK: Phases

  func begin(_ phase: ShutdownPhase, _ time: ShutdownTime) {
    loop.preconditionOnLoop()
    assert(self.phase.map { $0 <= phase } ?? true, "a shutdown's phases have one order")
    if phase != self.phase { countWorkersTime(until: phase) }
    self.phase = phase
    patienceMs = 0
    // A supervisor on another loop may stop a worker here before this loop begins that phase.
    if phase < .workers { discardedBefore = discarded }
    act(in: phase, time)
    let account = WorkAccount(of: phase.parts, on: loop, sinceMs: workersSinceMs)
    if phase > .draining, phase.isForAnswers { lateAnswers.roundBegins(with: account) }
    self.account = account
  }

  /// What workers have had for their answers is taken off their time for the other messages.
  private func countWorkersTime(until next: ShutdownPhase) {
    let nowMs: UInt64 = loop.nowMs
    if phase?.isForAnswers == true { answersMs += nowMs - workersSinceMs }
    if next.isForAnswers { workersSinceMs = nowMs }
    if next == .messages { workersSinceMs = nowMs - answersMs }
  }

  private func act(in phase: ShutdownPhase, _ time: ShutdownTime) {
    switch phase {
    case .listeners:
      loop.driver.keepLingering()
      loop.blockingJobs.shutdownBegan(limitMs: time.limitMs)
      lastWordsMs = loop.nowMs + min(time.leftMs.saturatingMinus(time.limitMs / 10), .max / 2)
    case .pause:
      loop.closeListeners { !$0.isInternal }
      drain.stopRequests()
    case .draining:
      loop.closeListeners { !$0.isInternal }
      drain.tell(.clients)
    case .lastAnswers:
      drain.stuckAfterMs = time.limitMs / 2
      drain.noteUnfinishedWork()
    case .names:
      drain.releaseNamesOfHeld()
    case .requests:
      drain.closeHeld(areAnswered: !time.areAnswersCutOff)
    case .cancellation:
      cancelTasks()
      for id in OpenConnections.list(.clients, of: loop) { drain.cutOff(id) }
    case .workers:
      // However long the requests took, a process gets the whole limit before it is killed.
      patienceMs = time.limitMs
      stopping = (loop.nowMs, min(time.limitMs, .max / 2))
      for supervisor in Array(loop.workers.supervisors.values) { supervisor.shutDown() }
    case .nodes:
      // A shutdown without time is as abrupt for a node as the end of its process.
      if time.limitMs > 0 { patienceMs = node?.depart(within: time.leftMs) ?? 0 }
    case .pools:
      // Those that still wait are refused now.
      noteCutOff(\.leases, loop.homePools.reduce(0) { $0 + $1.statistics().waiting })
      for pool in loop.homePools { pool.drainAtShutdown() }
    case .connections:
      loop.closeListeners { _ in true }
      drain.tell(.all)
    case .refusal:
      loop.refuseMessages()
    case .answers, .leaseAnswers, .remoteMessages, .messages, .leases, .lateMessages, .lastMessages:
      break
    }
  }

  func progress() -> ShutdownProgress {
    guard let phase, let account else { preconditionFailure("no phase has begun") }
    if phase == .workers, loop.workers.processes.isEmpty { patienceMs = 0 }
    let isFinished: Bool = account.isSettled()
    if phase == .draining { lateAnswers.noteTasksAwaited(on: loop) }
    if phase == .leaseAnswers || phase == .lastAnswers && isFinished { lateAnswers.noteSettled() }
    let expectsAnswers: Bool =
      phase <= .answers ? !OpenConnections.list(.clients, of: loop).isEmpty : drain.expectsAnswers
    return ShutdownProgress(
      isFinished: isFinished, patienceMs: isFinished ? 0 : patienceMs,
      expectsAnswers: expectsAnswers)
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
    account = nil
    lateAnswers.loopEnds(loop, with: drain.countPresumedAnswered())
    drain.loopEnds()
    hasEndedInTime = phase == .lastMessages && !loop.isOverdue
    if discardedBefore == nil { discardedBefore = discarded }
    cancelTasks()
    // An overdue shutdown has left that phase out, and no thread may add to a finished report.
    loop.refuseMessages()
    WorkAccount.close(on: loop)
    noteCutOff(\.holds, loop.holds.close())
    loop.overdueMs.store(0, ordering: .relaxed)
    node.take()?.loopEnds()
  }
}
