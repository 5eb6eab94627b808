import AloftPool
import Synchronization

/// One loop's part in its runtime's shutdown, or in the drain of one listener. Used on the loop's
/// thread only.
///
/// `EventLoop.shutdown` is the runtime's part. It owns the parts of the listeners that are
/// draining, and passes each call about a connection on to the part that is in charge of it.
package final class LoopShutdown {
  unowned var loop: EventLoop!
  /// The tag of the listener that this part drains; nil for the runtime's part.
  let listener: UInt16?
  /// The part of a node that runs on this loop, until the node has stopped.
  package var node: (any DepartingNode)?
  private(set) lazy var drain = ConnectionDrain(self)
  /// In the runtime's part: the parts of the listeners that are draining, by their tags.
  private var listenerParts: [UInt16: LoopShutdown] = [:]
  /// In the runtime's part: tasks that have outlived their connections, with their listeners' tags.
  private var outlivingTasks: [Task<Void, Never>: UInt16] = [:]
  /// Posts that still come were accepted when their connections had closed, and so don't count.
  private(set) var hasEndedInTime: Bool = false
  /// Why it had to wait, and for how long it went on.
  private var waits: WaitCauses = []
  private var tookMs: UInt64?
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

  init(listener: UInt16? = nil) { self.listener = listener }

  /// Any thread may read it once the loop has ended.
  var outcome: ShutdownOutcome {
    var report: ShutdownReport = cutOff
    report.messages += discardedBefore.map { Int(discarded - $0) } ?? 0
    return ShutdownOutcome(report: report, waits: waits, tookMs: tookMs)
  }

  /// The clients that this part waits for, and cuts off at its time limit.
  var clients: OpenConnections.Scope { listener.map { .listener($0) } ?? .clients }

  /// The tasks that have outlived those clients.
  var tasks: [Task<Void, Never>: UInt16] {
    guard let listener else { return outlivingTasks }
    return loop.shutdown.outlivingTasks.filter { $0.value == listener }
  }

  /// Whether this part closes the listener with that handler before it drains its clients.
  func closesListener(of handler: ConnectionHandler) -> Bool {
    listener.map { $0 == handler.listenerTag } ?? !handler.isInternal
  }

  /// Whether the program's listeners are closed for good, or about to be.
  var refusesListeners: Bool { phase != nil }

  /// Whether clients may still arrive, at any loop of the runtime.
  package var acceptsClients: Bool { phase == nil || phase == .listeners }

  // MARK: Connections

  /// The part that asks a connection to finish.
  func part(for id: ConnectionID) -> LoopShutdown {
    listenerParts.isEmpty ? self : listenerParts[listenerTag(of: id)] ?? self
  }

  func drain(of id: ConnectionID) -> ConnectionDrain { part(for: id).drain }

  private func listenerTag(of id: ConnectionID) -> UInt16 {
    unsafe loop.connections.find(id)?.pointee.listener ?? 0
  }

  /// Whether what this part gives up belongs in its report.
  private var isUnderWay: Bool { listener != nil || loop.isShuttingDown }

  /// Whether a connection that opens now is asked to finish at once.
  func drains(_ connection: UnsafeMutablePointer<ConnectionState>) -> Bool {
    let part: LoopShutdown = unsafe listenerParts[connection.pointee.listener] ?? self
    guard let phase: ShutdownPhase = part.phase, phase >= .requests else { return false }
    return unsafe phase >= .connections || connection.pointee.isClient
  }

  /// The default `draining`. The program hasn't said whether a client is owed something, so it
  /// stays open and unread for half of the limit, and until the runtime is quiet. It is then reset
  /// and counted, because its answer may still be coming.
  /// - Parameters:
  ///   - end: ends it in the way of its protocol instead, and decides whether it counts.
  ///   - isTask: a task serves the connection, so the advice for handlers doesn't apply.
  package func awaitAnswers(_ id: ConnectionID, end: (() -> Void)? = nil, isTask: Bool = false) {
    let wait: ConnectionDrain.Wait = .halfTime(isTask ? .socketTasks : .connections)
    if !part(for: id).hold(id, for: wait, end: end) { close(id, by: end) }
  }

  /// Leaves a client unread while its task finishes a message. The task has the whole limit.
  package func awaitTask(of id: ConnectionID) { drain(of: id).hold(id, for: .task, end: nil) }

  /// Keeps a task's client open for as long as `mayAnswer` is true, and then calls `proceed`. A
  /// client that still waits at half of the limit is treated as in `awaitAnswers`, and `proceed`
  /// isn't called.
  package func awaitOtherWriters(
    of id: ConnectionID, while mayAnswer: @escaping () -> Bool, then proceed: @escaping () -> Void
  ) {
    let wait: ConnectionDrain.Wait = .writers(mayAnswer: mayAnswer, proceed: proceed)
    if !mayAnswer() || !part(for: id).hold(id, for: wait, end: nil) { proceed() }
  }

  /// Closes a connection whose task has ended. If a shutdown has ended its input, the work that it
  /// has begun is finished first, because that may answer it.
  package func closeWhenAnswered(_ id: ConnectionID, end: (() -> Void)? = nil) {
    let part: LoopShutdown = part(for: id)
    if part.phase == .requests, part.hold(id, for: .quiet, end: end) { return }
    close(id, by: end)
  }

  /// Ends a connection that the program has opened and has now released. After a client was cut
  /// off, it may carry a part of that client's request, which must not look complete.
  /// - Parameter byCancelledTask: the drain of a listener affects only what such tasks release.
  package func closeReleased(_ id: ConnectionID, byCancelledTask: Bool) {
    let mayBeTruncated: Bool =
      (loop.isShuttingDown || byCancelledTask)
      && loop.siblings.contains { $0.hasCutOffClients.load(ordering: .acquiring) }
    if !mayBeTruncated || !abortRequest(on: id) { loop.connections.close(id) }
  }

  /// Resets a connection that the program has opened, and that carries a truncated request. Returns
  /// false instead if the program has closed it or has finished writing.
  package func abortRequest(on id: ConnectionID) -> Bool {
    guard loop.connections.isOpen(id), !drain.isOutputComplete(id) else { return false }
    if loop.isShuttingDown {
      drain.cutOff(id)
    } else {
      loop.connections.reset(id, because: .shutdown)
    }
    return true
  }

  /// Resets and counts a client that is being drained, and whose request has been truncated.
  package func cutOff(client id: ConnectionID) {
    let part: LoopShutdown = part(for: id)
    if part.isUnderWay, loop.connections.isOpen(id) { part.drain.cutOff(id) }
  }

  /// Reads a client again, whose program has begun to end it.
  package func letGo(_ id: ConnectionID) {
    let part: LoopShutdown = part(for: id)
    if part.isUnderWay { part.drain.letGo(id) }
  }

  /// The connection may be gone, and so can't name its listener.
  func noteRefusedWrite(to id: ConnectionID) {
    if loop.isShuttingDown { drain.noteRefusedWrite(to: id) }
    for part in listenerParts.values { part.drain.noteRefusedWrite(to: id) }
  }

  /// Counts a connection that ends with unfinished output, if it is being drained.
  package func noteLostOutput(of id: ConnectionID) {
    let part: LoopShutdown = part(for: id)
    if part.isUnderWay { part.drain.count(id) }
  }

  /// Returns false if the connection is no open client, or the time for clients is over.
  private func hold(_ id: ConnectionID, for wait: ConnectionDrain.Wait, end: (() -> Void)?) -> Bool
  {
    guard let phase, phase <= .requests, loop.connections.isOpen(id),
      unsafe loop.connections.find(id)?.pointee.isClient == true
    else { return false }
    drain.hold(id, for: wait, end: end)
    return true
  }

  private func close(_ id: ConnectionID, by end: (() -> Void)?) {
    if let end { end() } else { loop.connections.close(id) }
  }

  /// Has a shutdown wait for a task whose connection has ended, and cancel it at the time limit.
  /// For the drain of a listener to do so too, the call must not follow the connection's `closed`.
  package func waitFor(_ task: Task<Void, Never>, of id: ConnectionID) {
    loop.preconditionOnLoop()
    guard outlivingTasks.updateValue(listenerTag(of: id), forKey: task) == nil else { return }
    let canceller: LoopShutdown = cancelsTasks ? self : part(for: id)
    if canceller.cancelsTasks { canceller.cancel(task) }
    Task(executorPreference: loop) { [loop = loop!] in
      await task.value
      if loop.isCurrent { loop.shutdown.outlivingTasks[task] = nil }
    }
  }

  // MARK: The report

  /// Counts work that is given up, if the runtime is shutting down or the loop is ending.
  package func noteCutOff(_ kind: WorkKind, _ count: Int = 1) {
    let isEnding: Bool = !loop.isRunning || loop.stopRequested.load(ordering: .relaxed)
    if isUnderWay || isEnding { cutOff[keyPath: kind] += count }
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

  // MARK: Listeners

  /// Adds the part for a listener, unless the runtime's shutdown has taken charge of its clients.
  func beginPart(ofListener tag: UInt16) {
    assert(tag != 0 && listenerParts[tag] == nil, "a listener has a tag, and drains once")
    guard phase == nil, loop.isRunning else { return }
    let part = LoopShutdown(listener: tag)
    part.loop = loop
    listenerParts[tag] = part
  }

  /// The part for that listener, or the runtime's for nil.
  func part(ofListener tag: UInt16?) -> LoopShutdown? { tag.map { listenerParts[$0] } ?? self }

  /// Removes the part for a listener, and returns its outcome; nil if there is no such part.
  func endPart(ofListener tag: UInt16) -> ShutdownOutcome? {
    guard let part: LoopShutdown = listenerParts.removeValue(forKey: tag) else { return nil }
    part.stopWaiting()
    if listenerParts.isEmpty, phase == nil {
      loop.hasCutOffClients.store(false, ordering: .releasing)
    }
    loop.departed.forget(part.drain.departed)
    return part.outcome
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
      work: phase.looksForWork ? VisibleWork(on: loop, mailboxes) : VisibleWork(),
      awaitsProcesses: phase <= .messages && loop.workers.awaitsProcessAnswers,
      isReleasing: phase == .requests && drain.isReleasing)
  }

  private func begin(_ phase: ShutdownPhase, _ moment: ShutdownMoment) {
    assert(self.phase.map { $0 < phase } ?? true, "a shutdown's phases have one order")
    self.phase = phase
    (phaseBeganMs, patienceMs) = (loop.nowMs, 0)
    // A supervisor on another loop may stop a worker here before this loop begins that phase.
    if phase < .workers, listener == nil { discardedBefore = discarded }
    act(in: phase, moment)
    awaited = phase.work(of: self)
  }

  private func act(in phase: ShutdownPhase, _ moment: ShutdownMoment) {
    switch phase {
    case .listeners:
      if listener == nil { loop.driver.keepLingering() }
      time = (loop.nowMs.saturatingMinus(moment.limitMs - moment.leftMs), moment.limitMs)
    case .pause:
      loop.acceptor.closeAll(admitsWaiting: true, where: closesListener)
      drain.stopRequests()
    case .requests:
      loop.acceptor.closeAll(admitsWaiting: true, where: closesListener)
      drain.tell(clients, isHurried: !moment.wasQuiet)
    case .cancellation:
      cancelTasks()
      drain.forgetHeld()
      for id in OpenConnections.list(clients, of: loop) { drain.cutOff(id) }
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
      noteCutOff(\.leases, loop.homePools.all.reduce(0) { $0 + $1.statistics().waiting })
      for pool in loop.homePools.all { pool.drainAtShutdown() }
    case .connections:
      loop.acceptor.closeAll(admitsWaiting: true) { _ in true }
      drain.tell(.all)
    case .refusal:
      loop.mailboxes.stopAdmitting()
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
    for task in tasks.keys { cancel(task) }
  }

  private func cancel(_ task: Task<Void, Never>) {
    noteCutOff(\.tasks)
    task.cancel()
  }

  // MARK: The end

  private func stopWaiting() {
    awaited = []
    drain.forgetHeld()
    if phase != nil { tookMs = loop.nowMs - time.beganMs }
  }

  /// The loop is about to close what is left, with or without the phases before.
  func loopEnds() {
    stopWaiting()
    for drained in Array(listenerParts.keys).compactMap(endPart) { cutOff.add(drained.report) }
    hasEndedInTime = phase == .lastMessages && !loop.isOverdue
    if discardedBefore == nil { discardedBefore = discarded }
    cancelTasks()
    // An overdue shutdown has left that phase out, and no thread may add to a finished report.
    loop.mailboxes.stopAdmitting()
    noteCutOff(\.connections, OpenConnections(.all, of: loop).countUnfinished())
    noteCutOff(\.connections, LingeringOutput(loop).countUnfinished())
    noteCutOff(\.tasks, loop.blockingJobs.count)
    noteCutOff(\.supervisors, loop.workers.supervisors.count)
    noteCutOff(\.leases, loop.homePools.unfinishedLeaseCount)
    noteCutOff(\.holds, loop.holds.close())
    loop.overdueMs.store(0, ordering: .relaxed)
    node.take()?.loopEnds()
  }
}
