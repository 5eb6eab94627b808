import AloftAtomics
import AloftEngine
import AloftMembership
import AloftSession

/// Chooses the next step, and gives it to a worker.
extension Activation {
  func advance(now start: UInt64) {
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
    if stateWaiters != nil { answerStateWaiters(now: now) }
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
  func checkRight(now: UInt64) {
    host.checkLease(now: now)
    guard let storage else { return }
    if storage.isGivenUp { return discardStorage() }
    if storage.hasMoved {
      if worker != nil { storage.noteMove() }
      guard let end: UInt64 = storage.handoverEnd, now < end else { return discardStorage() }
      if now + Self.lastWriteNs >= end {
        let renewed: [UInt64: EntityOutbox.Message] = storage.forgetOwnRuns()
        effects?.follow(renewed)
      }
    }
    if storage.hasLease { return }
    if work == nil { discardStorage() } else { worker?.cancel() }
  }

  /// Returns false if there is nothing to do.
  private func beginStep(now: UInt64) -> Bool {
    let isDraining: Bool = host.drainingSince != nil
    if isDraining {
      isAlarmDue = false
      effects?.storeReadyResults(of: self)
      cancelEffects()
      storage?.forgetOwnRuns()
      inbox?.dropReady(of: self)
    }
    if worker != nil, storage?.handoverEnd != nil || isDraining && queue.isEmpty {
      // The next owner waits for attempts as it does for a step, and then gets their results.
      if effects?.awaitsAttempts(of: self) == true { return false }
      // The entity's right may have ended meanwhile, and its worker with it.
      if worker != nil { perform(.stop, .stop(.handOver), now: now) }
    } else if queue.isEmpty, !isAlarmDue, !hasMessages {
      guard worker != nil, now >= usedAt + kind.idleNs, !hasEffects else { return false }
      perform(.stop, .stop(.idle), now: now)
    } else if worker == nil && storage?.unsettledCount ?? 0 > 0 || isGatheringBatch() {
      return false
    } else if let obstacle: EntityError = prepareWorker(now: now) {
      isAlarmDue = false
      inbox?.dropReady(of: self)
      effects?.storeReadyResults(of: self)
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
    if prefersMessages { addMessages(to: batch, countMax: countMax, storage) }
    while kind.sharesCommits, batch.count < countMax, let next: EntityRequest = queue.popFirst() {
      guard !batch.hasKey(of: next) else {
        queue.prepend(next)
        break
      }
      if mayBegin(next, now: now) { batch.add(next) }
    }
    addMessages(to: batch, countMax: countMax, storage)
    prefersMessages = kind.sharesCommits && !prefersMessages
    let inputs: [BatchInput.Item] = batch.inputs
    guard var first: BatchInput.Item = inputs.first else { return }
    if batch.hasMessages { noteStepQueued() }
    guard kind.sharesCommits else {
      // An ending flush counts as the message's effect, so it stores the cursor, too.
      _ = batch.note([.success([])]) { _ in }
      let isResuming: Bool = batch.solePull?.isResuming(in: storage.record) == true
      // A resumed handler doesn't repeat its earlier messages, so their IDs must not be reused.
      if isResuming { first.cause = nil }
      return perform(
        .batch(batch), .call(first.bytes), room: outboxRoom.left(for: first),
        isResuming: isResuming,
        message: (first.number, first.attempt), now: now)
    }
    let input = BatchInput(items: inputs, room: outboxRoom, nowMs: host.clockMs(at: now))
    perform(.batch(batch), .batch(input), room: input.room, now: now)
  }

  private func addMessages(to batch: EntityBatch, countMax: Int, _ storage: EntityStorage) {
    effects?.fill(batch, count: countMax - batch.count)
    inbox?.fill(batch, count: countMax - batch.count, of: self, storage)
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

  func endAlarm() {
    isAlarmDue = false
    kind.alarmCount -= 1
  }

  /// Sees to it that there is a copy of the stored record, or returns why there can't be one.
  func prepareStorage(now: UInt64) -> Result<EntityStorage, EntityError> {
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
  func prepareWorker(now: UInt64) -> EntityError? {
    switch prepareStorage(now: now) {
    case .failure(let error): return error
    case .success(let storage) where worker == nil:
      usedAt = now
      worker = EntityWorker(of: self, storage.record, on: host.loops)
      host.workerCount += 1
      kind.workerCount += 1
    case .success: break
    }
    return nil
  }

  func perform(
    _ next: Work, _ step: EntityStep, room: OutboxRoom? = nil, isResuming: Bool = false,
    message: EntityWorker.MessageRun? = nil, now: UInt64
  ) {
    assert(work == nil && worker != nil)
    work = next
    usedAt = now
    if case .stop = next { kind.workerCount -= 1 }
    worker?.perform(step, room: room ?? outboxRoom, isResuming: isResuming, message: message)
  }

  private var outboxRoom: OutboxRoom {
    storage?.outboxRoom ?? OutboxRoom()
  }
}
