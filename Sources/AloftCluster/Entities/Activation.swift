import AloftAtomics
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
    case batch(EntityBatch)
    /// `isReplaced`: a flush has stored another alarm, or none.
    case alarm(isReplaced: Bool)
    case stop
  }

  /// The pause after an alarm's failure doubles from a second to about a minute.
  private static var alarmPauseNs: UInt64 { 1_000_000_000 }
  private static var doublingsMax: Int { 6 }
  /// So long before a hand-over's end, the write that clears the counts of runs has to begin.
  private static var lastWriteNs: UInt64 { 1_000_000_000 }
  private static let overloaded = EntityError(
    .busy, "it has more work than it can finish and save in the call's time: try again later")

  let id: SessionID
  let name: EntityName
  @safe @exclusivity(unchecked) var kind: EntityKind {
    didSet { storage?.durability = kind.options.durability }
  }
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
  @safe @exclusivity(unchecked) private var inbox: EntityInbox?
  /// Calls and messages take turns.
  private var prefersMessages: Bool = false
  /// A batch begins after the loop's other work, which may bring more calls for it.
  private var isGathering: Bool = false
  private var hasGathered: Bool = false
  @safe @exclusivity(unchecked) private var pace: EntityPace?

  init(_ id: SessionID, _ name: EntityName, _ kind: EntityKind, at host: EntityHost) {
    self.id = id
    self.name = name
    self.kind = kind
    self.host = host
  }

  var isBusy: Bool { work != nil || !queue.isEmpty || hasMessages }
  private var hasMessages: Bool { inbox?.readyCount ?? 0 > 0 }

  /// Whether this node has seen the end of the alarm's last run, so that it wasn't lost.
  var hasAlarmFailed: Bool { alarmFailures > 0 && hasAlarmRun }

  /// Whether its step waits only for the storage, which has a time limit of its own.
  var isSaving: Bool { work != nil && worker?.isPerforming == false }

  func hasStep(since time: UInt64) -> Bool { work != nil && usedAt <= time }

  /// Whether nothing is left that has to be remembered.
  func isSpent(now: UInt64) -> Bool {
    worker == nil && !isBusy && (alarmFailures == 0 || now > alarmRetryAt + 10 * Self.alarmPauseNs)
      && storage?.isWriting != true && inbox?.isSpent(now: now) != false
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

  func pull(from sender: EntityName) {
    inbox = inbox ?? EntityInbox(at: host)
    inbox?.pull(from: sender, for: self)
  }

  func noteMessages() { advance(now: host.scheduler.now()) }

  func noteStepBegun() {
    guard let worker, exchange(&worker.isQueued, with: false) else { return }
    host.alarms.queuedCount -= 1
    host.delivery.schedule()
  }

  /// Time has passed, or the node's part in the cluster has changed.
  func review(now: UInt64) {
    if case .call(let request) = work, case .local = request.caller, now >= request.deadline {
      host.answer(request, .failure(.late))
    } else if case .batch(let batch) = work, now >= batch.deadline {
      for request in batch.calls where now >= request.deadline {
        if case .local = request.caller { host.answer(request, .failure(.late)) }
      }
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
    } else if case .batch(let batch) = work, !batch.calls.isEmpty {
      shutdown.noteCutOff(\.calls, batch.calls.count)
    } else if worker != nil {
      shutdown.noteCutOff(\.tasks)
    }
    refuse(queue.removeAll { _ in true }, .unavailable)
    discardWorker(.lost, isCounted: true)
    discardStorage()
    inbox?.dropReady(of: self)
  }

  func mayHandOver(_ asking: EntityStorage) -> Bool {
    if storage === asking { checkRight(now: host.scheduler.now()) }
    return storage === asking && asking.handoverEnd != nil
  }

  // MARK: Its record, beside the steps

  /// The record for a reader or a writer that isn't its handler.
  func openStorage() -> Result<EntityStorage, EntityError> {
    let now: UInt64 = host.scheduler.now()
    checkRight(now: now)
    guard storage?.handoverEnd == nil, storage?.hasLease != false, host.drainingSince == nil else {
      return .failure(.unavailable)
    }
    return prepareStorage(now: now)
  }

  func change(
    _ storage: EntityStorage, by author: EntityStorage.Author, _ body: (inout EntityRecord) -> Void,
    done: @escaping (EntityError?) -> Void
  ) {
    storage.change(by: author) { record, _ in
      body(&record)
    } done: { [self] error in
      done(error)
      advance(now: host.scheduler.now())
    }
  }

  /// Its receipts and cursors stay for their time, so that no key or message is applied twice.
  func remove(_ storage: EntityStorage, done: @escaping (EntityError?) -> Void) {
    // The failure of the step under way must not begin another one first.
    let wasAdvancing: Bool = exchange(&isAdvancing, with: true)
    discardWorker(EntityError(.uncertain, "it was removed while its handler ran"))
    (alarmFailures, alarmRetryAt, hasAlarmRun, isAlarmDue) = (0, 0, false, false)
    isAdvancing = wasAdvancing
    change(
      storage, by: .step,
      {
        ($0.state, $0.alarmMs, $0.alarmRuns, $0.outbox) = ([], nil, nil, EntityOutbox())
        $0.forgetFlushOfAlarm()
      }, done: done)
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
    switch work {
    case .call(let request): return min(due, request.deadline)
    case .batch(let batch): return min(due, batch.deadline)
    case .alarm, .stop, nil: return due
    }
  }

  /// Ends the work that another node may be doing by now.
  private func checkRight(now: UInt64) {
    host.checkLease(now: now)
    guard let storage else { return }
    if storage.isGivenUp { return discardStorage() }
    if storage.hasMoved {
      if worker != nil { storage.noteMove() }
      guard let end: UInt64 = storage.handoverEnd, now < end else { return discardStorage() }
      if now + Self.lastWriteNs >= end { storage.forgetOwnRuns() }
    }
    if storage.hasLease { return }
    if work == nil { discardStorage() } else { worker?.cancel() }
  }

  /// Returns false if there is nothing to do.
  private func beginStep(now: UInt64) -> Bool {
    let isDraining: Bool = host.drainingSince != nil
    if isDraining {
      isAlarmDue = false
      storage?.forgetOwnRuns()
      inbox?.dropReady(of: self)
    }
    if worker != nil, storage?.handoverEnd != nil || isDraining && queue.isEmpty {
      perform(.stop, .stop(.handOver), now: now)
    } else if queue.isEmpty, !isAlarmDue, !hasMessages {
      guard worker != nil, now >= usedAt + kind.idleNs else { return false }
      perform(.stop, .stop(.idle), now: now)
    } else if worker == nil && storage?.unsettledCount ?? 0 > 0 || isGatheringBatch() {
      return false
    } else if let obstacle: EntityError = prepareWorker(now: now) {
      isAlarmDue = false
      inbox?.dropReady(of: self)
      refuse(queue.removeAll { _ in true }, obstacle)
    } else if isAlarmDue {
      isAlarmDue = false
      let isDue: Bool = storage?.record.alarmMs ?? .max <= host.clockMs(at: now)
      if isDue { beginAlarm(now: now) }
    } else if now >= queue.deadline {
      refuseOverdue(now: now)
    } else if kind.sharesCommits || hasMessages && (queue.isEmpty || prefersMessages) {
      beginBatch(now: now)
    } else if let request: EntityRequest = queue.popFirst() {
      if hasMessages { prefersMessages = true }
      guard mayBegin(request, now: now) else { return true }
      pace?.remove(request, beginsAt: now)
      let isResuming: Bool = request.key != 0 && storage?.hasFlushed(callWith: request.key) == true
      perform(.call(request), .call(request.message), isResuming: isResuming, now: now)
    }
    return true
  }

  private func isGatheringBatch() -> Bool {
    guard kind.sharesCommits, !hasGathered else { return false }
    if exchange(&isGathering, with: true) { return true }
    host.scheduler.after(milliseconds: 0) { [self] in
      (isGathering, hasGathered) = (false, true)
      advance(now: host.scheduler.now())
      hasGathered = false
    }
    return true
  }

  private func beginBatch(now: UInt64) {
    guard let storage else { preconditionFailure("a step without a record") }
    let batch = EntityBatch(of: name)
    let countMax: Int = kind.sharesCommits ? EntityBatch.countMax : 1
    // A slow handler gets only to the first ones.
    if prefersMessages { inbox?.fill(batch, count: countMax, of: self, storage) }
    while kind.sharesCommits, batch.count < countMax, let next: EntityRequest = queue.popFirst() {
      guard !batch.hasKey(of: next) else {
        queue.prepend(next)
        break
      }
      if mayBegin(next, now: now) { batch.add(next) }
    }
    inbox?.fill(batch, count: countMax - batch.count, of: self, storage)
    prefersMessages = kind.sharesCommits && !prefersMessages
    let inputs: [BatchInput.Item] = batch.inputs
    guard let first: BatchInput.Item = inputs.first else { return }
    if batch.hasMessages { noteStepQueued() }
    guard kind.sharesCommits else {
      // An ending flush counts as the message's effect, so it stores the cursor, too.
      _ = batch.note([.success([])]) { _ in }
      return perform(
        .batch(batch), .call(first.bytes), room: outboxRoom.left(for: first),
        isResuming: batch.solePull?.isResuming(in: storage.record) == true, now: now)
    }
    perform(.batch(batch), .batch(BatchInput(items: inputs, room: outboxRoom)), now: now)
  }

  /// Answers a call that isn't to run.
  private func mayBegin(_ request: EntityRequest, now: UInt64) -> Bool {
    let isAwaited: Bool = request.arrivedAt == now || host.isAwaited(request)
    var answer: EntityAnswer? = request.key == 0 ? nil : storage?.formerAnswer(to: request)
    if answer == nil, !hasTime(for: request, now: now) { answer = .failure(Self.overloaded) }
    if isAwaited, answer == nil { return true }
    pace?.remove(request, beginsAt: nil)
    if isAwaited, let answer { host.answer(request, answer) }
    return false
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
      if stored > 0 {
        host.alarms.failureCount += 1
        host.failures.report("its alarm: \(EntityFailures.lostRun)", of: name, kind)
      }
    }
    guard count != stored else { return performAlarm() }
    writer.change(by: .step) { record, nowMs in
      writer.noteCount(nowMs: nowMs)
      record.alarmRuns = AlarmRuns(count: count, beganMs: nowMs)
    } done: { [self, asking = worker] error in
      guard worker === asking else { return advance(now: host.scheduler.now()) }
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
    noteStepQueued()
    worker?.perform(.alarm, room: outboxRoom, isResuming: storage?.record.hasFlushedAlarm == true)
  }

  private func noteStepQueued() {
    guard let worker, worker.queuesSteps else { return }
    worker.isQueued = true
    host.alarms.queuedCount += 1
  }

  private func endAlarm() {
    isAlarmDue = false
    kind.alarmCount -= 1
  }

  /// Sees to it that there is a copy of the stored record, or returns why there can't be one.
  private func prepareStorage(now: UInt64) -> Result<EntityStorage, EntityError> {
    guard host.isServing(now: now) else { return .failure(.unavailable) }
    let reading: SessionReading = host.owner.peek(id, by: .ofEntity(id), now: now)
    guard reading.refusal?.isAbsent ?? true else { return .failure(.unavailable) }
    let version: UInt64 = reading.ref.map { host.owner.store.version($0) } ?? 0
    // They differ if a write that was given up has taken effect after all.
    if let storage, storage.version == version || storage.isWriting { return .success(storage) }
    guard !host.handovers.isHeld(id, now: now) else { return .failure(.unavailable) }
    guard let read = EntityStorage(of: self, reading.ref, at: host) else {
      return .failure(EntityError(.invalid, "its record is of a later release: upgrade this node"))
    }
    discardStorage()
    // The failure of a step may have brought the next call at once.
    let current: EntityStorage = storage ?? read
    storage = current
    return .success(current)
  }

  /// The same for a worker.
  private func prepareWorker(now: UInt64) -> EntityError? {
    switch prepareStorage(now: now) {
    case .failure(let error): return error
    case .success(let storage) where worker == nil:
      usedAt = now
      worker = EntityWorker(of: self, storage.record, on: host.scheduler.loop)
      host.workerCount += 1
      kind.workerCount += 1
    case .success: break
    }
    return nil
  }

  private func perform(
    _ next: Work, _ step: EntityStep, room: OutboxRoom? = nil, isResuming: Bool = false, now: UInt64
  ) {
    assert(work == nil && worker != nil)
    work = next
    usedAt = now
    if case .stop = next { kind.workerCount -= 1 }
    worker?.perform(step, room: room ?? outboxRoom, isResuming: isResuming)
  }

  private var outboxRoom: OutboxRoom {
    storage?.outboxRoom ?? OutboxRoom()
  }

  // MARK: Ending steps

  func flush(
    _ form: EntityFlush, _ changes: EntityWorker.Changes, of asking: EntityWorker,
    _ done: @escaping (EntityError?) -> Void
  ) {
    guard worker === asking else { return done(.lost) }
    guard afterWrite == nil else {
      return afterWrite?.append { [self] in flush(form, changes, of: asking, done) } ?? ()
    }
    var all: EntityWorker.Changes = changes
    if case .alarm(isReplaced: false) = work {
      if form == .ending { (work, all.alarm) = (.alarm(isReplaced: true), all.alarm ?? .cancel) }
    } else if all.isEmpty, !needsWrite {
      return done(nil)
    }
    write(all, reply: nil, isResumable: form == .resumable, flushed: done)
  }

  func finish(_ answer: EntityAnswer, _ changes: EntityWorker.Changes, of asking: EntityWorker) {
    guard worker === asking else { return }
    guard afterWrite == nil else {
      return afterWrite?.append { [self] in finish(answer, changes, of: asking) } ?? ()
    }
    do throws(EntityError) {
      let reply: [UInt8] = try answer.mapError { asking.isCancelled ? .lost : $0 }.get()
      try EntityCall.check(reply: reply)
      var all: EntityWorker.Changes = changes
      if case .alarm(isReplaced: false) = work, all.alarm == nil { all.alarm = .cancel }
      if all.isEmpty, !needsWrite { return succeed(reply) }
      write(all, reply: reply, flushed: nil)
    } catch {
      fail(error)
    }
  }

  /// The calls that the batch's handler hasn't reached wait for the next one.
  func noteAnswers(_ answers: [EntityAnswer?]) {
    guard case .batch(let batch) = work else { preconditionFailure("answers without a batch") }
    let now: UInt64 = host.scheduler.now()
    let left: [EntityRequest] = batch.note(answers) { pace?.remove($0, beginsAt: now) }
    for request in left.reversed() { queue.prepend(request) }
  }

  /// Whether the step's end has to be stored, even if its handler has changed nothing.
  private var needsWrite: Bool {
    switch work {
    case .call(let request): request.key != 0
    case .batch(let batch): batch.needsWrite
    case .alarm: storage?.record.alarmRuns != nil
    case .stop, nil: false
    }
  }

  /// A write with a reply ends the step.
  private func write(
    _ changes: EntityWorker.Changes, reply: [UInt8]?, isResumable: Bool = false,
    flushed: ((EntityError?) -> Void)?
  ) {
    guard let storage else { preconditionFailure("a write of no worker") }
    afterWrite = []
    var (author, key, isInAlarm): (EntityStorage.Author, UInt64, Bool) = (.step, 0, false)
    var fingerprint: UInt32 = 0
    var batch: EntityBatch?
    switch work {
    case .call(let request):
      (author, key) = (.call, request.key)
      if key != 0 { fingerprint = storage.fingerprint(of: request) }
    case .batch(let own): (author, batch) = (own.hasMessages ? .step : .call, own)
    case .alarm: isInAlarm = true
    case .stop, nil: break
    }
    let replacesAlarm: Bool = changes.alarm != nil && !isInAlarm
    storage.change(by: author) { record, nowMs in
      apply(changes, isFlush: reply == nil, isInAlarm: isInAlarm, to: &record, nowMs: nowMs)
      if key != 0 {
        let stored: UInt64 = isResumable ? EntityRecord.flushKey(of: key) : key
        record.receipts.add(key: stored, fingerprint: fingerprint, reply: reply, nowMs: nowMs)
      }
      guard isResumable else { return batch?.store(in: &record, of: storage, nowMs: nowMs) ?? () }
      batch?.solePull?.noteFlush(in: &record)
      if isInAlarm { record.noteFlushOfAlarm() }
    } done: { [self, asking = worker] error in
      guard worker === asking else {
        flushed?(error ?? .lost)
        return advance(now: host.scheduler.now())
      }
      let waiting: [() -> Void] = afterWrite.take() ?? []
      if let error {
        fail(error)
      } else if replacesAlarm {
        (alarmFailures, alarmRetryAt, hasAlarmRun) = (0, 0, false)
      }
      if reply == nil, !isResumable, error == nil, case .batch(let own) = work {
        own.solePull?.isEndedByFlush = true
      }
      // Before `flushed`, which may ask for a later write.
      for next in waiting { next() }
      flushed?(error)
      if let reply, error == nil { succeed(reply) }
    }
  }

  private func apply(
    _ changes: EntityWorker.Changes, isFlush: Bool, isInAlarm: Bool, to record: inout EntityRecord,
    nowMs: UInt64
  ) {
    if let state: [UInt8] = changes.state { record.state = state }
    switch changes.alarm {
    case .set(let afterMs): record.alarmMs = nowMs + afterMs + 1
    case .cancel: record.alarmMs = nil
    case nil: break
    }
    if changes.alarm != nil { record.forgetFlushOfAlarm() }
    if isInAlarm, isFlush, record.alarmMs != nil {
      // The run may still be lost, and the alarm that it has set won't be overdue then.
      if changes.alarm != nil, record.alarmRuns == nil {
        storage?.noteCount(nowMs: nowMs)
        record.alarmRuns = AlarmRuns(count: 1, beganMs: nowMs)
      }
    } else if isInAlarm || changes.alarm != nil {
      record.alarmRuns = nil
    }
    if changes.messages.isEmpty { return }
    record.outbox.add(changes.messages, nowMs: nowMs) { host.randomWord() }
  }

  private func succeed(_ reply: [UInt8]) {
    let beganAt: UInt64 = usedAt
    usedAt = host.scheduler.now()
    noteStepBegun()
    switch work.take() {
    case .call(let request):
      pace?.noteStep(tookNs: usedAt.saturatingMinus(beganAt))
      host.answer(request, .success(reply))
    case .batch(let batch):
      if kind.sharesCommits { pace?.noteStep(tookNs: usedAt.saturatingMinus(beganAt)) }
      end(batch, nil)
    case .alarm:
      (alarmFailures, hasAlarmRun) = (0, false)
      endAlarm()
    case .stop: discardWorker(.lost)
    case nil: preconditionFailure("a step ends twice")
    }
    advance(now: usedAt)
  }

  private func end(_ batch: EntityBatch, _ error: EntityError?) {
    // An answer may bring the next call at once, which must wait until all have theirs.
    let wasAdvancing: Bool = exchange(&isAdvancing, with: true)
    batch.finish(error) { request, answer in
      pace?.remove(request, beginsAt: nil)
      host.answer(request, answer)
    } pull: {
      inbox?.finish($0, handled: $1, $2, of: self)
    }
    isAdvancing = wasAdvancing
  }

  private func fail(_ error: EntityError) {
    discardWorker(error)
    advance(now: host.scheduler.now())
  }

  /// Its worker goes with it, and a write that still waits isn't sent.
  private func discardStorage() {
    guard let former: EntityStorage = storage.take() else { return }
    former.giveUp()
    discardWorker(.lost)
  }

  /// The step under way, if there is one, ends with the error. If it `isCounted`, the shutdown's
  /// report has it already.
  private func discardWorker(_ error: EntityError, isCounted: Bool = false) {
    noteStepBegun()
    guard let former: EntityWorker = worker.take() else { return }
    if storage?.handoverEnd != nil || host.drainingSince != nil { storage?.forgetOwnRuns() }
    if storage?.handoverEnd != nil || storage?.isGivenUp == true { discardStorage() }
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
    case .batch(let batch): end(batch, error)
    case .alarm, .stop: host.failures.report(error.text, of: name, kind)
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
