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
  enum Work {
    case call(EntityRequest)
    case batch(EntityBatch)
    /// `isReplaced`: a flush has stored another alarm, or none.
    case alarm(isReplaced: Bool)
    case stop
  }

  /// The pause after an alarm's failure doubles from a second to about a minute.
  static var alarmPauseNs: UInt64 { 1_000_000_000 }
  static var doublingsMax: Int { 6 }
  /// So long before a hand-over's end, the write that clears the counts of runs has to begin.
  static var lastWriteNs: UInt64 { 1_000_000_000 }
  static let overloaded = EntityError(
    .busy, "it has more work than it can finish and save in the call's time: try again later")

  let id: SessionID
  let name: EntityName
  @safe @exclusivity(unchecked) var kind: EntityKind {
    didSet { storage?.durability = kind.options.durability }
  }
  /// It is in the host's list of those whose deadlines are checked.
  @safe @exclusivity(unchecked) var isWatched: Bool = false
  let host: EntityHost
  @safe @exclusivity(unchecked) var queue = EntityQueue()
  @safe @exclusivity(unchecked) var worker: EntityWorker?
  @safe @exclusivity(unchecked) var storage: EntityStorage?
  /// The step under way, until its changes are stored.
  @safe @exclusivity(unchecked) var work: Work?
  /// When the step under way began, or the last one ended.
  @safe @exclusivity(unchecked) var usedAt: UInt64 = 0
  /// Not nil while a write is in flight: what the worker has asked for meanwhile.
  @safe @exclusivity(unchecked) var afterWrite: [() -> Void]?
  @safe @exclusivity(unchecked) var isAdvancing: Bool = false
  @safe @exclusivity(unchecked) var isAlarmDue: Bool = false
  var alarmFailures: Int = 0
  var alarmRetryAt: UInt64 = 0
  /// A handler has begun the alarm since it last succeeded or was replaced.
  var hasAlarmRun: Bool = false
  @safe @exclusivity(unchecked) var inbox: EntityInbox?
  @safe @exclusivity(unchecked) var effects: EntityEffects?
  @safe @exclusivity(unchecked) var publisher: EntityPublisher?
  @safe @exclusivity(unchecked) var stateWaiters: StateWaiters?
  /// Calls and messages take turns.
  var prefersMessages: Bool = false
  /// A batch begins after the loop's other work, which may bring more calls for it.
  var isGathering: Bool = false
  var hasGathered: Bool = false
  @safe @exclusivity(unchecked) var pace: EntityPace?

  init(_ id: SessionID, _ name: EntityName, _ kind: EntityKind, at host: EntityHost) {
    self.id = id
    self.name = name
    self.kind = kind
    self.host = host
  }

  var isBusy: Bool { work != nil || !queue.isEmpty || hasMessages }
  var hasMessages: Bool { inbox?.readyCount ?? 0 > 0 || effects?.hasReadyResults == true }
  var hasEffects: Bool { effects?.isIdle == false }

  /// Whether this node has seen the end of the alarm's last run, so that it wasn't lost.
  var hasAlarmFailed: Bool { alarmFailures > 0 && hasAlarmRun }

  /// Whether its step waits only for the storage, which has a time limit of its own.
  var isSaving: Bool { work != nil && worker?.isPerforming == false }

  func hasStep(since time: UInt64) -> Bool { work != nil && usedAt <= time }

  /// Whether a drain that began then has to wait for it. No attempt begins during a drain.
  func isUnfinished(since time: UInt64) -> Bool { hasStep(since: time) || hasEffects }

  /// Whether nothing is left that has to be remembered.
  func isSpent(now: UInt64) -> Bool {
    worker == nil && !isBusy && (alarmFailures == 0 || now > alarmRetryAt + 10 * Self.alarmPauseNs)
      && storage?.isWriting != true && inbox?.isSpent(now: now) != false
      && storage?.isAmended != true && !hasEffects && publisher?.isIdle != false
      && stateWaiters == nil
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
    if worker != nil, !isBusy, !hasEffects { perform(.stop, .stop(.idle), now: now) }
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
    stateWaiters.take()?.answer(.failure(.unavailable))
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
    if effects != nil { dispatch() }
  }
}
