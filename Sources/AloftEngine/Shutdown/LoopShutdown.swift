import AloftPool
import Synchronization

/// One loop's part in its runtime's shutdown. Used on the loop's thread only.
package final class LoopShutdown {
  /// What the present phase waits for.
  private enum State {
    case serving
    case listeners(ListenerQuiescence)
    /// And the tasks that have outlived them.
    case clients(ConnectionDrain)
    case messages(MailboxBacklog)
    case workers(MailboxDrain, limitMs: UInt64)
    case leases(LeaseBacklog)
    case node(patienceMs: UInt64)
    case pools
    case connections(ConnectionDrain)
  }

  unowned var loop: EventLoop!
  /// The node whose home this loop is, until it has stopped.
  package var node: (any DepartingNode)?
  /// Any thread may read it once the loop has ended.
  private(set) var report = ShutdownReport()
  private var phase: ShutdownPhase?
  private var state: State = .serving
  /// Tasks that have outlived their connections.
  private var tasks: Set<Task<Void, Never>> = []
  private var calls: (any AcceptedWork)?
  private var cancelsTasks: Bool = false
  private var requestsEndedMs: UInt64 = 0
  private var supervisorsStopping: Int = 0
  /// The loop's count of dropped messages before any supervisor began to stop.
  private var droppedBefore: UInt64?

  /// Whether the program's listeners are closed for good, or about to be.
  var refusesListeners: Bool { phase != nil }

  /// Whether clients may still arrive, at any loop of the runtime.
  package var acceptsClients: Bool { phase == nil || phase == .listeners }

  /// Whether a connection that opens now is asked to finish at once.
  func drains(_ connection: UnsafeMutablePointer<ConnectionState>) -> Bool {
    guard let phase, phase >= .requests else { return false }
    return unsafe phase == .connections || connection.pointee.isClient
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
    if phase != nil || !loop.isRunning { report[keyPath: kind] += count }
  }

  /// An async worker was interrupted, which counts once the requests have had their time.
  func noteCancelledWork() { if cancelsTasks { report.tasks += 1 } }

  // MARK: Phases

  func begin(_ phase: ShutdownPhase, _ time: ShutdownTime) {
    loop.preconditionOnLoop()
    assert(self.phase.map { $0 <= phase } ?? true, "a shutdown's phases have one order")
    self.phase = phase
    switch phase {
    case .listeners:
      state = .listeners(ListenerQuiescence(loop))
    case .requests:
      loop.closeListeners { !$0.isInternal }
      calls = node?.acceptedCalls()
      state = .clients(ConnectionDrain(.clients, of: loop))
    case .cancellation:
      guard case .clients(let drain) = state else { preconditionFailure("requests come first") }
      cancelTasks()
      report.connections += drain.cutOff()
      requestsEndedMs = loop.nowMs
    case .messages, .lastMessages:
      // A supervisor on another loop may stop a worker here before this loop begins that phase.
      if phase == .messages { droppedBefore = dropped }
      state = .messages(MailboxBacklog(loop, beganMs: requestsEndedMs))
    case .workers:
      stopSupervisors()
      state = .workers(MailboxDrain(loop), limitMs: time.limitMs)
    case .leases:
      state = .leases(LeaseBacklog(loop))
    case .nodes:
      // A shutdown without time is as abrupt for a node as the end of its process.
      state = .node(patienceMs: time.limitMs == 0 ? 0 : node?.depart(within: time.leftMs) ?? 0)
    case .pools:
      // Those that still wait are refused now.
      report.leases += loop.homePools.reduce(0) { $0 + $1.statistics().waiting }
      for pool in loop.homePools { pool.drainAtShutdown() }
      state = .pools
    case .connections:
      loop.closeListeners { _ in true }
      state = .connections(ConnectionDrain(.all, of: loop))
    }
  }

  func progress() -> ShutdownProgress {
    switch state {
    case .serving: preconditionFailure("no phase has begun")
    case .listeners(let listeners): return .finished(if: listeners.isOver())
    case .clients(let drain):
      let awaitsCalls: Bool = phase == .requests && (calls?.countUnfinished() ?? 0) > 0
      return .finished(if: drain.isOver() && tasks.isEmpty && !awaitsCalls)
    case .messages(let backlog): return .finished(if: backlog.isOver())
    case .workers(let drain, let limitMs):
      if supervisorsStopping == 0 { return .finished(if: drain.isOver()) }
      // However long the requests took, a process gets the whole limit before it is killed.
      return .waiting(patienceMs: loop.workers.processes.isEmpty ? 0 : limitMs)
    case .leases(let backlog): return .finished(if: backlog.isOver())
    case .node(let patienceMs): return node == nil ? .finished : .waiting(patienceMs: patienceMs)
    case .pools: return .finished(if: !loop.homePools.contains(where: \.hasResourcesToClose))
    case .connections(let drain): return .finished(if: drain.isOver())
    }
  }

  private func stopSupervisors() {
    let all: [Supervisor] = Array(loop.workers.supervisors.values)
    supervisorsStopping = all.count
    for supervisor in all { supervisor.shutDown { [weak self] in self?.supervisorsStopping -= 1 } }
  }

  private var dropped: UInt64 { loop.mailStatistics.dropped.load(ordering: .relaxed) }

  private func cancelTasks() {
    guard !cancelsTasks else { return }
    cancelsTasks = true
    for task in tasks { cancel(task) }
  }

  private func cancel(_ task: Task<Void, Never>) {
    report.tasks += 1
    task.cancel()
  }

  // MARK: The end

  /// The loop is about to close what is left, with or without the phases before.
  func loopEnds() {
    state = .serving
    cancelTasks()
    report.connections += ConnectionDrain.countOfProgram(on: loop)
    // A worker that was slower than its own limit has lost its messages already.
    report.messages += Int(dropped - (droppedBefore ?? dropped))
    report.messages += MailboxBacklog.messageCount(on: loop)
    report.leases += loop.homePools.reduce(0) { $0 + $1.unfinishedLeases }
    report.supervisors += loop.workers.supervisors.count
    guard let left: any DepartingNode = node.take() else { return }
    report.nodes += 1
    left.loopEnds()
  }
}
