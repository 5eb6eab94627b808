import AloftEngine
import AloftMembership
import AloftSession

/// An entity in its owner's memory: the calls that wait for it, and the worker that takes one step
/// at a time. A worker that fails is replaced by one with the stored state.
///
/// Used on the node's home loop only. Variables that each call uses aren't checked for exclusive
/// access.
final class Activation {
  private enum Work {
    case call(EntityRequest)
    /// `isReplaced`: a flush has stored another alarm, or none.
    case alarm(isReplaced: Bool)
    case stop
  }

  /// The pause after an alarm's failure doubles from a second to about a minute.
  private static var alarmPauseNs: UInt64 { 1_000_000_000 }
  private static var doublingsMax: Int { 6 }
  private static let overloaded = EntityError(
    .busy, "it has more work than it can finish and save in the call's time: try again later")

  let id: SessionID
  let name: EntityName
  let kind: EntityKind
  /// It is in the host's list of those whose deadlines are checked.
  @safe @exclusivity(unchecked) var isWatched: Bool = false
  private let host: EntityHost
  @safe @exclusivity(unchecked) private var queue = EntityQueue()
  @safe @exclusivity(unchecked) private var worker: EntityWorker?
  @safe @exclusivity(unchecked) private var storage: EntityStorage?
  /// The step under way, until its changes are stored.
  @safe @exclusivity(unchecked) private var work: Work?
  /// When the step under way began, or the last one ended.
  @safe @exclusivity(unchecked) private var usedAt: UInt64 = 0
  /// Not nil while a write is in flight: what the worker has asked for meanwhile.
  @safe @exclusivity(unchecked) private var afterWrite: [() -> Void]?
  @safe @exclusivity(unchecked) private var isAdvancing: Bool = false
  @safe @exclusivity(unchecked) private var isAlarmDue: Bool = false
  private var alarmFailures: Int = 0
  private var alarmRetryAt: UInt64 = 0
  /// A handler has begun the alarm since it last succeeded or was replaced.
  private var hasAlarmRun: Bool = false
  /// Its alarm counts among those that wait for their handlers' loops.
  private var isAlarmQueued: Bool = false
  @safe @exclusivity(unchecked) private var pace: EntityPace?

  init(_ id: SessionID, _ name: EntityName, _ kind: EntityKind, at host: EntityHost) {
    self.id = id
    self.name = name
    self.kind = kind
    self.host = host
  }

  var isBusy: Bool { work != nil || !queue.isEmpty }

  /// Whether this node has seen the end of the alarm's last run, so that it wasn't lost.
  var hasAlarmFailed: Bool { alarmFailures > 0 && hasAlarmRun }

  /// Whether its step waits only for the storage, which has a time limit of its own.
  var isSaving: Bool { work != nil && worker?.isPerforming == false }

  func hasStep(since time: UInt64) -> Bool { work != nil && usedAt <= time }

  /// Whether nothing is left that has to be remembered.
  func isSpent(now: UInt64) -> Bool {
    worker == nil && !isBusy && (alarmFailures == 0 || now > alarmRetryAt + 10 * Self.alarmPauseNs)
  }

  /// For the calls that the worker makes.
  var chain: UInt64 {
    guard case .call(let request) = work else { return work == nil ? 0 : host.chainBit }
    return request.chain | host.chainBit
  }

  // MARK: Events

  func accept(_ request: EntityRequest) {
    guard queue.hasRoom(for: request, countMax: kind.options.queueMax) else {
      let text: String = "\(queue.count) calls wait for it, and there is no room for more"
      return host.answer(request, .failure(EntityError(.busy, text)))
    }
    var request: EntityRequest = request
    if isBusy {
      pace = pace ?? EntityPace()
      request.ticket = pace?.admit(request)
      guard request.ticket != nil else { return host.answer(request, .failure(Self.overloaded)) }
    }
    queue.append(request)
    advance(now: request.arrivedAt)
  }

  func noteAlarm(now: UInt64) {
    guard now >= alarmRetryAt else { return }
    isAlarmDue = true
    advance(now: now)
  }

  func noteAlarmBegun() {
    if isAlarmQueued { host.alarms.queuedCount -= 1 }
    isAlarmQueued = false
  }

  /// Time has passed, or the node's part in the cluster has changed.
  func review(now: UInt64) {
    if case .call(let request) = work, case .local = request.caller, now >= request.deadline {
      host.answer(request, .failure(.late))
    }
    if now >= queue.deadline { refuseOverdue(now: now) }
    if !queue.isEmpty, host.drainingSince != nil || host.owner.isForeign(id) {
      refuse(queue.removeAll { host.owner.isForeign(id) || !host.admits($0) }, .unavailable)
    }
    if work != nil, now >= usedAt + kind.limitNs, !isSaving {
      let limit: Duration = kind.options.timeLimit
      discardWorker(EntityError(.uncertain, "its handler hasn't finished within \(limit)"))
    }
    advance(now: now)
  }

  /// Idle entities make room for others.
  func evict(now: UInt64) {
    if worker != nil, !isBusy { perform(.stop, .stop(.idle), now: now) }
  }

  /// The node ends, or can't wait any longer.
  func abort() {
    let shutdown: LoopShutdown = host.scheduler.loop.shutdown
    if case .call = work {
      shutdown.noteCutOff(\.calls)
    } else if worker != nil {
      shutdown.noteCutOff(\.tasks)
    }
    refuse(queue.removeAll { _ in true }, .unavailable)
    discardWorker(.lost, isCounted: true)
  }

  func mayHandOver(_ asking: EntityStorage) -> Bool {
    if storage === asking { checkRight(now: host.scheduler.now()) }
    return storage === asking && asking.handoverEnd != nil
  }

  // MARK: Beginning steps

  private func advance(now start: UInt64) {
    // A step that ends at once must not grow the stack.
    if isAdvancing { return }
    isAdvancing = true
    var now: UInt64 = start
    checkRight(now: now)
    while work == nil, beginStep(now: now), work == nil {
      now = host.scheduler.now()
      checkRight(now: now)
      guard now < start + EntityHost.stretchNs else {
        host.scheduler.after(milliseconds: 1) { [self] in advance(now: host.scheduler.now()) }
        break
      }
    }
    isAdvancing = false
    if isBusy { host.watch(self, dueAt: dueAt) }
  }

  /// The first of the deadlines that `review` enforces.
  private var dueAt: UInt64 {
    var due: UInt64 = min(isSaving ? .max : usedAt + kind.limitNs, storage?.handoverEnd ?? .max)
    if !queue.isEmpty { due = min(due, queue.deadline) }
    if case .call(let request) = work { due = min(due, request.deadline) }
    return due
  }

  /// Ends the work that another node may be doing by now.
  private func checkRight(now: UInt64) {
    host.checkLease(now: now)
    guard let storage else { return }
    if storage.hasMoved {
      storage.noteMove()
      if now >= storage.handoverEnd ?? 0 { return discardWorker(.lost) }
    }
    if storage.hasLease { return }
    if work == nil { discardWorker(.lost) } else { worker?.cancel() }
  }

  /// Returns false if there is nothing to do.
  private func beginStep(now: UInt64) -> Bool {
    let isDraining: Bool = host.drainingSince != nil
    if isDraining { isAlarmDue = false }
    if let storage, storage.handoverEnd != nil || isDraining && queue.isEmpty {
      perform(.stop, .stop(.handOver), now: now)
    } else if queue.isEmpty, !isAlarmDue {
      guard worker != nil, now >= usedAt + kind.idleNs else { return false }
      perform(.stop, .stop(.idle), now: now)
    } else if let obstacle: EntityError = prepareWorker(now: now) {
      isAlarmDue = false
      refuse(queue.removeAll { _ in true }, obstacle)
    } else if isAlarmDue {
      isAlarmDue = false
      let isDue: Bool = storage?.record.alarmMs ?? .max <= host.clockMs(at: now)
      if isDue { beginAlarm(now: now) }
    } else if now >= queue.deadline {
      refuseOverdue(now: now)
    } else if let request: EntityRequest = queue.popFirst() {
      begin(request, now: now)
    }
    return true
  }

  private func begin(_ request: EntityRequest, now: UInt64) {
    let isAwaited: Bool = request.arrivedAt == now || host.isAwaited(request)
    var answer: EntityAnswer? = request.key == 0 ? nil : storage?.formerAnswer(to: request)
    if answer == nil, !hasTime(for: request, now: now) { answer = .failure(Self.overloaded) }
    pace?.remove(request, beginsAt: isAwaited && answer == nil ? now : nil)
    guard isAwaited else { return }
    if let answer { return host.answer(request, answer) }
    perform(.call(request), .call(request.message), now: now)
  }

  /// Only a call with a key is known to need the storage.
  private func hasTime(for request: EntityRequest, now: UInt64) -> Bool {
    pace?.isTooLate(request, now: now) != true
      && (request.key == 0 || host.writes.admits(deadline: request.deadline, now: now))
  }

  private func beginAlarm(now: UInt64) {
    guard let writer: EntityStorage = storage, let alarmMs: UInt64 = writer.record.alarmMs else {
      preconditionFailure("an alarm that isn't set")
    }
    (work, usedAt) = (.alarm(isReplaced: false), now)
    kind.alarmCount += 1
    let stored = Int(writer.record.alarmRuns?.count ?? 0)
    var count: Int = min(stored, 1)
    if !hasAlarmFailed, stored > 0 || host.alarms.mayHaveRun(dueMs: alarmMs, of: id) {
      count = stored + 1
      if stored > 0 { host.alarms.failureCount += 1 }
    }
    guard count != stored else { return performAlarm() }
    writer.write(AlarmRuns(count: count, beganMs: host.clockMs(at: now))) { [self] error in
      guard storage === writer else { return }
      // Without memory for the count it still runs, because it may free some.
      if let error, error.code != .limit { return fail(error) }
      guard worker?.isCancelled == false else { return fail(.lost) }
      usedAt = host.scheduler.now()
      performAlarm()
      host.watch(self, dueAt: usedAt + kind.limitNs)
    }
  }

  private func performAlarm() {
    hasAlarmRun = true
    isAlarmQueued = worker?.queuesSteps == true
    if isAlarmQueued { host.alarms.queuedCount += 1 }
    worker?.perform(.alarm)
  }

  private func endAlarm() {
    noteAlarmBegun()
    isAlarmDue = false
    kind.alarmCount -= 1
  }

  /// Sees to it that there is a worker with the stored state, or returns why there can't be one.
  private func prepareWorker(now: UInt64) -> EntityError? {
    guard host.isServing(now: now) else { return .unavailable }
    let store: SessionStore = host.owner.store
    let reading: SessionReading = host.owner.peek(id, by: .ofEntity(id), now: now)
    guard reading.refusal?.isAbsent ?? true else { return .unavailable }
    let version: UInt64 = reading.ref.map { store.version($0) } ?? 0
    // They differ if a former worker's write, which it had given up, has taken effect after all.
    if storage?.version == version { return nil }
    guard !host.handovers.isHeld(id, now: now) else { return .unavailable }
    var record = EntityRecord()
    if let ref: SessionRef = reading.ref {
      guard let stored = unsafe store.withState(ref, { try? unsafe EntityRecord($0) }) else {
        return EntityError(.invalid, "its record is of a later release: upgrade this node")
      }
      record = stored
    }
    discardWorker(.lost)
    usedAt = now
    storage = EntityStorage(of: self, record, version: version, at: host)
    worker = EntityWorker(of: self, record, on: host.scheduler.loop)
    host.workerCount += 1
    kind.workerCount += 1
    return nil
  }

  private func perform(_ next: Work, _ step: EntityStep, now: UInt64) {
    assert(work == nil && worker != nil)
    work = next
    usedAt = now
    if case .stop = next { kind.workerCount -= 1 }
    worker?.perform(step)
  }

  // MARK: Ending steps

  func flush(
    _ changes: EntityWorker.Changes, of asking: EntityWorker,
    _ done: @escaping (EntityError?) -> Void
  ) {
    guard worker === asking else { return done(.lost) }
    guard afterWrite == nil else {
      return afterWrite?.append { [self] in flush(changes, of: asking, done) } ?? ()
    }
    if changes.isEmpty { return done(nil) }
    if case .alarm = work, changes.alarm != nil { work = .alarm(isReplaced: true) }
    write(changes, reply: nil, flushed: done)
  }

  func finish(_ answer: EntityAnswer, _ changes: EntityWorker.Changes, of asking: EntityWorker) {
    guard worker === asking else { return }
    guard afterWrite == nil else {
      return afterWrite?.append { [self] in finish(answer, changes, of: asking) } ?? ()
    }
    switch answer {
    case .failure(let error): fail(asking.isCancelled ? .lost : error)
    case .success(let reply) where reply.count > EntityCall.bytesMax:
      let most: Int = EntityCall.bytesMax
      fail(EntityError(.limit, "a reply must have at most \(most) bytes, not \(reply.count)"))
    case .success(let reply):
      var all: EntityWorker.Changes = changes
      if case .alarm(isReplaced: false) = work, all.alarm == nil { all.alarm = .cancel }
      let endsRuns: Bool = author == .alarm && storage?.record.alarmRuns != nil
      if all.isEmpty, key == 0, !endsRuns { return succeed(reply) }
      write(all, reply: reply, flushed: nil)
    }
  }

  private var key: UInt64 { if case .call(let request) = work { request.key } else { 0 } }

  private var author: EntityStorage.Author {
    switch work {
    case .call(let request): .call(key: request.key)
    case .alarm: .alarm
    case .stop, nil: .stop
    }
  }

  /// A write with a reply ends the step.
  private func write(
    _ changes: EntityWorker.Changes, reply: [UInt8]?, flushed: ((EntityError?) -> Void)?
  ) {
    guard let writer: EntityStorage = storage else { preconditionFailure("a write of no worker") }
    afterWrite = []
    let changesAlarm: Bool = changes.alarm != nil
    writer.write(changes, of: author, reply: reply) { [self] error in
      guard storage === writer else { return flushed?(error ?? .lost) ?? () }
      let waiting: [() -> Void] = afterWrite.take() ?? []
      if let error {
        fail(error)
      } else if case .call = work, changesAlarm {
        (alarmFailures, alarmRetryAt, hasAlarmRun) = (0, 0, false)
      }
      // Before `flushed`, which may ask for a later write.
      for next in waiting { next() }
      flushed?(error)
      if let reply, error == nil { succeed(reply) }
    }
  }

  private func succeed(_ reply: [UInt8]) {
    let beganAt: UInt64 = usedAt
    usedAt = host.scheduler.now()
    switch work.take() {
    case .call(let request):
      pace?.noteStep(tookNs: usedAt - min(usedAt, beganAt))
      host.answer(request, .success(reply))
    case .alarm:
      (alarmFailures, hasAlarmRun) = (0, false)
      endAlarm()
    case .stop: discardWorker(.lost)
    case nil: preconditionFailure("a step ends twice")
    }
    advance(now: usedAt)
  }

  private func fail(_ error: EntityError) {
    discardWorker(error)
    advance(now: host.scheduler.now())
  }

  /// The step under way, if there is one, ends with the error. If it `isCounted`, the shutdown's
  /// report has it already.
  private func discardWorker(_ error: EntityError, isCounted: Bool = false) {
    guard let former: EntityWorker = worker.take() else { return }
    if storage?.handoverEnd != nil { host.handovers.remove(id) }
    storage?.isGivenUp = true
    storage = nil
    host.workerCount -= 1
    if !former.isStopping { kind.workerCount -= 1 }
    let waiting: [() -> Void] = afterWrite.take() ?? []
    let unfinished: Work? = work.take()
    if case .alarm = unfinished {
      endAlarm()
      host.alarms.failureCount += 1
      alarmRetryAt = host.scheduler.now() + Self.alarmPauseNs << alarmFailures
      alarmFailures = min(alarmFailures + 1, Self.doublingsMax)
    }
    if case .stop = unfinished, !isCounted {
      host.scheduler.loop.shutdown.noteCutOff(\.tasks)
    } else if former.isPerforming, !isCounted {
      host.noteStraggler(former)
    }
    former.detach()
    for next in waiting { next() }
    switch unfinished {
    case .call(let request): host.answer(request, .failure(error))
    case .alarm, .stop: kind.options.onFailure?(former.name, error.text)
    case nil: break
    }
  }

  private func refuseOverdue(now: UInt64) {
    let text: String = "it was busy with earlier work for all of the call's time"
    refuse(queue.removeAll { now >= $0.deadline }, EntityError(.busy, text))
  }

  private func refuse(_ requests: [EntityRequest], _ error: EntityError) {
    for request in requests { pace?.remove(request, beginsAt: nil) }
    for request in requests { host.answer(request, .failure(error)) }
  }
}
