import AloftAtomics
package import AloftSupervision

/// Carries out on an event loop what `SupervisorCore` decides. Everything belongs to that loop.
@safe
package final class Supervisor: SupervisedChild, @unchecked Sendable {
  // @unchecked: all that changes is touched on the loop's thread only, which entries check.
  package let loop: EventLoop
  package let name: String?
  private let options: SupervisorLimits
  /// Spare processes of its workers, and of those of the supervisors below it.
  package let stocks: ProcessStocks
  private let seed: UInt64
  @safe @exclusivity(unchecked) private var core: SupervisorCore
  /// By the index of their IDs.
  @safe @exclusivity(unchecked) private var children: [(any SupervisedChild)?] = []
  private var names: [String: ChildID] = [:]
  /// Those that come back when the supervisor itself is restarted.
  private var lasting: [(child: any SupervisedChild, kind: ChildKind)] = []
  @safe @exclusivity(unchecked) private var isPerforming = false
  /// Actions are left, for which it is on the loop's work list.
  @safe @exclusivity(unchecked) private var isPostponed = false
  private var timer: TimerID?
  @safe @exclusivity(unchecked) private var timerDue: UInt64 = .max
  /// Of children that have failed, until it has been told: who they are and why.
  @safe @exclusivity(unchecked) private var failures = ChildFailures()
  private var turnEnd: TurnEnd?
  @safe @exclusivity(unchecked) private var isGathering = false
  /// While it gathers: a child has ended since the last turn's end.
  private var hasGatheredMore = false
  @safe @exclusivity(unchecked) package var observer: ((SupervisorEvent) -> Void)?
  /// Called once when all children have come up, or with the end when that came first.
  private var onUp: ((SupervisorEnding?) -> Void)?
  private var onEnded: [() -> Void] = []

  // As a child itself.
  private weak var parent: Supervisor?
  private var idAsChild: ChildID?

  /// - Parameter parent: the one above, on the same loop.
  package init(
    on loop: EventLoop, name: String? = nil, options: SupervisorLimits,
    below parent: Supervisor? = nil,
    seed: UInt64 = .random(in: 0 ... .max)
  ) {
    self.loop = loop
    self.name = name
    stocks = parent?.stocks ?? ProcessStocks()
    self.options = options
    self.seed = seed
    core = SupervisorCore(options, seed: seed)
  }

  private var now: UInt64 { loop.nowMs }

  package var statistics: SupervisorStatistics {
    SupervisorStatistics(
      children: core.count, restarts: core.restarts, spares: stocks.spareCount)
  }
  package var isEnding: Bool { core.isEnding }

  // MARK: Children

  /// Takes in a child, and starts it if the supervisor runs.
  /// - Throws: `nameTaken`, `closed` when the supervisor ends or has, `childLimit`.
  @discardableResult
  package func add(
    _ child: any SupervisedChild, _ kind: ChildKind, lasts: Bool = false
  ) throws(AloftError) -> ChildID {
    loop.preconditionOnLoop()
    // Names of those that have gone may wait for the end of the turn.
    perform()
    if let name = child.name, let other = names[name], core.knows(other) {
      throw AloftError(.nameTaken, "a child named \"\(name)\" exists already")
    }
    if core.isEnding { throw AloftError(.closed, "the supervisor has ended") }
    guard let id = core.add(kind, reusesIndex: !core.hasActions, now: now) else {
      let text: String =
        "the supervisor has \(core.count) children; childrenMax is \(options.childrenMax)"
      throw loop.limits.rejection(by: "childrenMax", AloftError(.childLimit, text))
    }
    enter(child, id)
    if lasts { lasting.append((child, kind)) }
    perform()
    return id
  }

  private func enter(_ child: any SupervisedChild, _ id: ChildID) {
    let index = Int(id.index)
    while children.count <= index { children.append(nil) }
    children[index] = child
    if let name = child.name { names[name] = id }
    child.adopted(by: self, as: id)
  }

  package func find(_ name: String) -> ChildID? {
    loop.preconditionOnLoop()
    return names[name]
  }

  package func child(_ id: ChildID) -> (any SupervisedChild)? {
    loop.preconditionOnLoop()
    // Stale IDs are found out by the logic; here an index out of range would be a trap.
    guard core.knows(id) else { return nil }
    return children[Int(id.index)]
  }

  package func child(named name: String) -> (any SupervisedChild)? {
    find(name).flatMap { child($0) }
  }

  package func forEachChild(_ body: (any SupervisedChild) -> Void) {
    core.forEach { id in
      if let child = children[Int(id.index)] { body(child) }
    }
  }

  /// Milliseconds that a child's stop may take.
  func stopLimit(of id: ChildID) -> UInt32? { core.stopLimit(of: id) }

  func isTemporary(_ id: ChildID) -> Bool { core.isTemporary(id) }

  package func startChild(_ id: ChildID) -> Bool { order { $0.startChild(id, now: now) } }
  package func stopChild(_ id: ChildID) -> Bool { order { $0.stopChild(id, now: now) } }
  package func restartChild(_ id: ChildID) -> Bool { order { $0.restartChild(id, now: now) } }
  package func removeChild(_ id: ChildID) -> Bool { order { $0.removeChild(id, now: now) } }

  private func order(_ body: (inout SupervisorCore) -> Bool) -> Bool {
    let isDone = body(&core)
    perform()
    return isDone
  }

  // MARK: Its own life

  /// Starts all children in order. `whenUp` is told when all are up, or that it has ended.
  package func begin(whenUp: ((SupervisorEnding?) -> Void)? = nil) {
    loop.preconditionOnLoop()
    if core.isEnding {
      whenUp?(SupervisorEnding(end: .shutDown))
      return
    }
    onUp = whenUp
    if parent == nil { loop.workers.supervisors[ObjectIdentifier(self)] = self }
    core.begin(now: now)
    perform()
  }

  /// Stops all children in order, then calls `action`; at once when it has ended before.
  package func shutDown(keep: Bool = false, then action: (() -> Void)? = nil) {
    loop.preconditionOnLoop()
    if core.hasEnded, !isPostponed {
      action?()
      return
    }
    if let action { onEnded.append(action) }
    core.shutDown(keep: keep, now: now)
    perform()
  }

  // MARK: What children answer

  package func childStarted(_ id: ChildID) {
    guard core.started(id, now: now) else { return }
    if let observer, let child = children[Int(id.index)] {
      observer(.started(child: child.name))
    }
    perform()
  }

  /// - Parameters:
  ///   - isUnasked: no order to stop had reached the child.
  ///   - isStable: the child has finished a message since its start.
  package func childEnded(
    _ id: ChildID, _ how: ChildEnd, _ error: (any Error)? = nil, isUnasked: Bool = false,
    isStable: Bool = false
  ) {
    // A loop that ends takes all its workers with it; nobody is to be restarted.
    guard loop.isRunning else { return }
    let gathers = core.isSteady && options.strategy != .oneForOne
    if core.knows(id) { failures[id] = .init(name: children[Int(id.index)]?.name, error: error) }
    guard core.ended(id, how, isUnasked: isUnasked, isStable: isStable, now: now) else { return }
    if gathers || isGathering { gather() } else { perform() }
  }

  /// Where one takes others with it, all that fail in this turn are waited for: each of them would
  /// have the whole group started once more.
  private func gather() {
    hasGatheredMore = true
    guard !isPerforming, !isGathering else { return }
    isGathering = true
    awaitTurnEnd()
  }

  /// A turn that ran out of time has left mailboxes or links unserved, whose workers may fail as
  /// well. The wait ends with the first turn in which none does.
  private func endGathering() {
    let unserved: Int = loop.delivery.readyCount + loop.workList.count
    if hasGatheredMore, loop.isRunning, unserved > 0 {
      hasGatheredMore = false
      return loop.executeUnrefused { self.awaitTurnEnd() }
    }
    isGathering = false
    perform()
  }

  private func awaitTurnEnd() {
    let handler = turnEnd ?? TurnEnd(self)
    turnEnd = handler
    loop.whenTurnEnds(handler)
  }

  private final class TurnEnd: TurnEndHandler, @unchecked Sendable {
    // @unchecked: used on the supervisor's loop alone.
    private weak var supervisor: Supervisor?
    init(_ supervisor: Supervisor) { self.supervisor = supervisor }
    override func turnEnds() { supervisor?.endGathering() }
  }

  /// Carries out what is to be done. A child's answer may come from within, and then the outermost
  /// call goes on.
  private func perform(within budget: CallBudget = CallBudget()) {
    guard !isPerforming, !isPostponed else { return }
    isPerforming = true
    var budget: CallBudget = budget
    while !isPostponed, let action = core.nextAction() {
      loop.activity.during(LoopCall(.supervision)) { perform(action) }
      budget.count(on: loop)
      if budget.isSpent, core.hasActions { postpone() }
    }
    isPerforming = false
    setTimer()
  }

  private func postpone() {
    isPostponed = true
    loop.workList.postpone { [self] in
      isPostponed = false
      perform(within: CallBudget(resumedAt: loop.driver.now()))
    }
  }

  private func perform(_ action: SupervisorAction) {
    switch action {
    case .start(let id):
      failures[id] = nil
      children[Int(id.index)]?.start()
    case .stop(let id, let keep): children[Int(id.index)]?.stop(keep: keep)
    case .drain(let id): children[Int(id.index)]?.drain()
    case .kill(let id, let keep): kill(id, keep: keep)
    case .release(let id):
      if !core.isEnding { failures[id] = nil }
      children[Int(id.index)]?.release()
    case .remove(let id):
      if !core.isEnding { failures[id] = nil }
      forget(id)
    case .restarting(let id, let wait):
      loop.notes.noteRestart(of: children[Int(id.index)]?.name, by: name)
      let failure = failures[id]
      observer?(
        .restarting(
          child: children[Int(id.index)]?.name, error: failure?.error,
          after: .milliseconds(Int64(clamping: wait))))
    case .up:
      let told = onUp
      onUp = nil
      told?(nil)
      if let idAsChild { parent?.childStarted(idAsChild) }
    case .ended(let end): ended(end)
    }
  }

  private func kill(_ id: ChildID, keep: Bool) {
    guard let child: any SupervisedChild = children[Int(id.index)] else { return }
    let isTooSlow: Bool = core.isTooSlow(id)
    let stopLimit: UInt32 = core.stopLimit(of: id) ?? 0
    child.kill(keep: keep)
    if isTooSlow {
      loop.uncaught?.report(.worker, of: nil, named: child.name, WorkerFailure(.startTookTooLong))
    } else if stopLimit > 0 {
      let subject: String = child.name.map { "child \"\($0)\"" } ?? "a child"
      loop.limits.report(
        "stopWithin", "\(subject) had not stopped after \(stopLimit) ms, and is ended by force")
    }
  }

  private func forget(_ id: ChildID) {
    guard let child = children[Int(id.index)] else { return }
    children[Int(id.index)] = nil
    if let name = child.name, names[name] == id { names[name] = nil }
    child.remove()
  }

  private func describe(_ end: SupervisorEnd) -> SupervisorEnding {
    var ending = SupervisorEnding(end: end, window: options.intensity.window)
    switch end {
    case .shutDown: break
    case .startFailed(let id), .intensityExceeded(let id, _, _), .childKeptFailing(let id, _):
      ending.child = failures[id]?.name
      ending.error = failures[id]?.error
    }
    failures = ChildFailures()
    return ending
  }

  private func ended(_ end: SupervisorEnd) {
    let ending = describe(end)
    if parent == nil { stocks.close() }
    // Who waits for its start is told of a failure.
    if let failure: AloftError = ending.failure, onUp == nil {
      loop.uncaught?.report(.supervisor, of: nil, named: name, failure)
    }
    observer?(.ended(error: ending.failure))
    let told = onUp
    onUp = nil
    told?(ending)
    loop.workers.supervisors[ObjectIdentifier(self)] = nil
    guard let parent, let idAsChild else {
      removeAll()
      reportEnded()
      return
    }
    reportEnded()
    if end == .shutDown {
      parent.childEnded(idAsChild, .normal)
    } else {
      parent.childEnded(
        idAsChild, .failure, WorkerFailure(.supervisorEnded(ending.description)))
    }
  }

  /// The loop has ended before it has: nothing is carried out any more, and nobody waits on.
  func loopEnded() {
    let ending = SupervisorEnding(end: .shutDown)
    dropUntaken()
    stocks.close()
    observer?(.ended(error: nil))
    let told = onUp
    onUp = nil
    told?(ending)
    reportEnded()
  }

  private func dropUntaken() {
    for case let worker as ProcessWorker in children { worker.dropUntaken() }
    for case let below as Supervisor in children { below.dropUntaken() }
  }

  private func reportEnded() {
    let told = onEnded
    onEnded = []
    for action in told { action() }
  }

  private func removeAll() {
    let all = children
    children = []
    names = [:]
    lasting = []
    for child in all { child?.remove() }
  }

  private func setTimer() {
    let due = core.nextDeadline() ?? .max
    guard due != timerDue else { return }
    timerDue = due
    if let timer { loop.timers.cancel(timer) }
    timer = nil
    guard due != .max else { return }
    let current = now
    timer = loop.timers.start(
      afterMilliseconds: due > current ? due - current : 0
    ) { [weak self] in self?.timerFired() }
  }

  private func timerFired() {
    timer = nil
    timerDue = .max
    core.timer(now)
    perform()
  }
}

/// A supervisor below another, on the same loop.
extension Supervisor {
  package var place: (supervisor: Supervisor, id: ChildID)? {
    guard let parent, let idAsChild else { return nil }
    return (parent, idAsChild)
  }

  package func adopted(by supervisor: Supervisor, as id: ChildID) {
    precondition(supervisor.loop === loop, "a supervisor lives on the loop of the one above")
    parent = supervisor
    idAsChild = id
  }

  /// For the first time, or once more: those that were there from the beginning come back, with
  /// the mailboxes that they have; those that were added later are gone.
  package func start() {
    if core.hasEnded { startAnew() }
    begin()
  }

  /// - Parameter isKept: its children's mailboxes are those of its last life.
  private func startAnew(isKept: Bool = false) {
    let before = children
    children = []
    names = [:]
    core = SupervisorCore(options, seed: seed &+ 1)
    for (child, kind) in lasting {
      guard let id = core.add(kind, isKept: isKept, now: now) else { continue }
      enter(child, id)
    }
    let staying = Set(lasting.map { ObjectIdentifier($0.child) })
    for case let child? in before where !staying.contains(ObjectIdentifier(child)) {
      child.remove()
    }
  }

  package func stop(keep: Bool) { shutDown(keep: keep) }

  /// Its children have what waited for them when it ended: they handle it, and end.
  package func drain() {
    if core.hasEnded { startAnew(isKept: true) }
    shutDown()
  }

  /// It can't be given up: its children are told, and end within their own limits.
  package func kill(keep: Bool) { shutDown() }

  package func release() {
    for case let child? in children { child.release() }
  }

  package func remove() {
    removeAll()
    observer = nil
  }
}
