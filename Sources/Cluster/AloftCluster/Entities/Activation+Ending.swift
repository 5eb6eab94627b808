import AloftAtomics
import AloftEngine
import AloftMembership
import AloftSession

/// Stores what a step has changed, and tells those who wait for it.
extension Activation {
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
  func write(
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
      if key != 0 { fingerprint = request.fingerprint }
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
      guard isResumable else { return batch?.store(in: &record, nowMs: nowMs) ?? () }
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
    var handled: UInt64?
    if case .batch(let batch) = work, !kind.sharesCommits { handled = batch.solePull?.firstNumber }
    record.outbox.add(changes.messages, nowMs: nowMs, handled: handled) { host.randomWord() }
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

  func end(_ batch: EntityBatch, _ error: EntityError?) {
    // An answer may bring the next call at once, which must wait until all have theirs.
    let wasAdvancing: Bool = exchange(&isAdvancing, with: true)
    batch.finish(error) { request, answer in
      pace?.remove(request, beginsAt: nil)
      host.answer(request, answer)
    } pull: {
      inbox?.finish($0, handled: $1, $2, of: self)
    }
    effects?.finish(batch, error, of: self)
    isAdvancing = wasAdvancing
  }

  func fail(_ error: EntityError) {
    discardWorker(error)
    advance(now: host.scheduler.now())
  }

  /// Its worker goes with it, and a write that still waits isn't sent.
  func discardStorage() {
    guard let former: EntityStorage = storage.take() else { return }
    former.giveUp()
    cancelEffects()
    if effects.take() != nil {
      host.alarms.note(host.clockMs(at: host.scheduler.now()) + 1_000, of: id)
    }
    publisher = nil
    discardWorker(.lost)
  }

  /// The step under way, if there is one, ends with the error. If it `isCounted`, the shutdown's
  /// report has it already.
  func discardWorker(_ error: EntityError, isCounted: Bool = false) {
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

  func refuseOverdue(now: UInt64) {
    let text: String = "it was busy with earlier work for all of the call's time"
    refuse(queue.removeAll { now >= $0.deadline }, EntityError(.busy, text))
  }

  func refuse(_ requests: [EntityRequest], _ error: EntityError) {
    for request in requests { pace?.remove(request, beginsAt: nil) }
    for request in requests { host.answer(request, .failure(error)) }
  }
}
