import AloftAtomics
import AloftEngine
import AloftSession

/// Runs the effects in an entity's outbox, beside its steps. One write replaces an effect by its
/// next attempt, or by its result as a message to the entity, so that result exists once.
///
/// It lasts as long as its storage. Used on the node's home loop only.
final class EntityEffects {
  private final class Run {
    let effect: EntityOutbox.Message
    let deadline: UInt64
    var cancel: (() -> Void)?
    var timer: TimerID?
    /// Once the attempt is over: what is to replace the effect.
    var next: OutgoingMessage?
    var isStoring: Bool = false

    init(_ effect: EntityOutbox.Message, deadline: UInt64) {
      (self.effect, self.deadline) = (effect, deadline)
    }
  }

  /// An effect that this program can't run waits for another release, as such a message does.
  private static var unknownPauseMs: UInt64 { 8_000 }

  /// A result that has no room yet stays in memory, so this bounds those, too.
  private static var runsMax: Int { 64 }

  private let host: EntityHost
  private let storage: EntityStorage
  /// By the number of their effects.
  private var runs: [UInt64: Run] = [:]
  /// The effects whose next run this node has counted.
  private var counted: Set<UInt64> = []

  init(_ storage: EntityStorage, at host: EntityHost) {
    self.storage = storage
    self.host = host
  }

  var isIdle: Bool { runs.isEmpty && counted.isEmpty }

  func isRunning(_ number: UInt64) -> Bool { runs[number] != nil }

  /// Whether this is an effect that goes on without the scan.
  func attends(to message: EntityOutbox.Message, of entity: Activation) -> Bool {
    guard let run: Run = runs[message.number] else {
      return message.sent.role == .effect && entity.kind.effectPlaces.isAwaited(by: entity.id)
    }
    return run.timer != nil
  }

  /// Begins the effects that are stored and due, and cancels those that were removed.
  func advance(_ entity: Activation) {
    let now: UInt64 = host.scheduler.now()
    let nowMs: UInt64 = host.clockMs(at: now)
    let all: [EntityOutbox.Message] = storage.draft.outbox.messages.filter {
      $0.sent.role == .effect
    }
    if !isIdle {
      let present = Set(all.map(\.number))
      counted.formIntersection(present)
      for (number, run) in runs where !run.isStoring && !present.contains(number) { end(run) }
    }
    var hasRoom: Bool = true
    for effect in all where effect.dueMs <= nowMs && storage.isStored(effect) {
      if let run: Run = runs[effect.number] {
        if now >= run.deadline { expire(run, of: entity) }
        store(run, of: entity)
      } else if hasRoom, runs.count < Self.runsMax {
        hasRoom = entity.kind.effectPlaces.hasRoom(for: entity) && entity.dispatches(for: storage)
        if hasRoom, isCounted(effect, of: entity, nowMs: nowMs) { begin(effect, of: entity) }
      }
    }
  }

  /// Their effects stay in the outbox, for the next owner.
  func cancelAll() {
    counted = []
    for run in runs.values.sorted(by: { $0.effect.number < $1.effect.number }) { end(run) }
  }

  // MARK: Beginning

  /// An effect's first run costs no write, as an alarm's doesn't: see ``AlarmRuns``.
  private func isCounted(
    _ effect: EntityOutbox.Message, of entity: Activation, nowMs: UInt64
  ) -> Bool {
    if counted.remove(effect.number) != nil { return true }
    let lost: AlarmRuns? = effect.sent.progress?.runs
    if lost == nil, !host.alarms.mayHaveRun(dueMs: effect.dueMs, of: entity.id) { return true }
    var next: OutgoingMessage = effect.sent
    if let lost {
      guard nowMs >= lost.resumptionMs(seed: effect.number &* 0x9E37_79B9_7F4A_7C15) else {
        host.failures.remember(EntityFailures.lostRun, of: effect.number, at: entity.name)
        return false
      }
      report(EntityFailures.lostRun, of: effect, at: entity)
    }
    next.progress?.runs = AlarmRuns(count: Int(lost?.count ?? 0) + 1, beganMs: nowMs)
    storage.noteCount(nowMs: nowMs)
    entity.change(storage, by: .delivery) { record in
      counted.insert(record.outbox.replace(effect.number, by: next, nowMs: nowMs))
    } done: { [self] error in
      // Without memory for the count it still runs, because its result may free some.
      if error?.code == .limit { counted.insert(effect.number) }
    }
    return false
  }

  private func begin(_ effect: EntityOutbox.Message, of entity: Activation) {
    guard let progress: EffectProgress = effect.sent.progress,
      let start: EffectAttempt.Start = entity.kind.startEffect,
      let loop: EventLoop = entity.worker?.handlerLoop
    else { return }
    let run = Run(effect, deadline: host.scheduler.deadline(inMs: progress.limitMs))
    runs[effect.number] = run
    let places: EffectPlaces = entity.kind.effectPlaces
    places.take()
    let home: EventLoop = host.scheduler.loop
    // If the loop has no timer left, the scan finds that the time is over.
    run.timer = home.startTimer(afterMilliseconds: UInt64(progress.limitMs)) { [self] in
      run.timer = nil
      expire(run, of: entity)
    }
    nonisolated(unsafe) let returned: (EntityAnswer) -> Void = { [self] answer in
      if host.scheduler.hasStopped { return }
      run.cancel = nil
      finish(run, answer, of: entity)
      places.giveBack(at: host)
    }
    let isRenamed: Bool = host.owner.store.has(.effectsRenamed)
    let attempt = EffectAttempt(
      entity: entity.name.name, effect: effect.sent.body,
      id: isRenamed ? "\(effect.number)" : effect.sent.id ?? "",
      number: Int(progress.failures) + 1, loop: loop)
    run.cancel = start(attempt) { answer in home.executeSurely { unsafe returned(answer) } }
  }

  // MARK: Ending

  private func expire(_ run: Run, of entity: Activation) {
    guard !host.scheduler.hasStopped else { return }
    let limit: Duration = .milliseconds(run.effect.sent.progress?.limitMs ?? 0)
    let error = EntityError(.uncertain, "it hasn't finished within \(limit)")
    finish(run, .failure(error), of: entity)
  }

  private func finish(_ run: Run, _ answer: EntityAnswer, of entity: Activation) {
    guard runs[run.effect.number] === run, run.next == nil else { return }
    halt(run)
    var next: OutgoingMessage = run.effect.sent
    switch answer {
    case .success(let output): next = .init(EffectResult(of: next, output: output), to: entity.name)
    case .failure(let error):
      report(error.text, of: run.effect, at: entity)
      next.note(error: error.text)
      next.progress?.runs = nil
      next.delayMs = Self.unknownPauseMs
      guard error.code != .invalid, var progress: EffectProgress = next.progress else { break }
      progress.failures += 1
      (next.progress, next.delayMs) = (progress, progress.pauseMs(random: host.randomWord()))
      guard progress.failures >= progress.attempts else { break }
      next = .init(EffectResult(of: next, reason: error.text), to: entity.name)
    }
    run.next = next
    store(run, of: entity)
  }

  /// What finds no room stays in memory, and the scan brings the next try.
  private func store(_ run: Run, of entity: Activation) {
    guard let next: OutgoingMessage = run.next, !run.isStoring else { return }
    guard case .success(let open) = entity.openStorage(), open === storage else { return end(run) }
    let outbox: EntityOutbox = storage.draft.outbox
    guard outbox.messages.contains(where: { $0.number == run.effect.number }) else {
      return end(run)
    }
    let growth: Int = next.byteCount - run.effect.sent.byteCount
    var most: Int = OutboxRoom.bytesMax(stateBytes: storage.draft.state.count)
    let nowMs: UInt64 = host.clockMs(at: host.scheduler.now())
    // The handler of a result that waits already needs room for what it sends.
    if outbox.byteCount + growth > most / 2,
      outbox.messages.contains(where: { $0.sent.receiver == entity.name && $0.dueMs <= nowMs })
    {
      most /= 2
    }
    guard growth <= 0 || outbox.byteCount + growth <= most else { return }
    run.isStoring = true
    entity.change(storage, by: .delivery) {
      $0.outbox.replace(run.effect.number, by: next, nowMs: nowMs)
    } done: { [self] error in
      run.isStoring = false
      guard error == nil else { return }
      let hasKeptOthers: Bool = runs.count >= Self.runsMax
      end(run)
      if hasKeptOthers { host.delivery.addDispatch(of: entity.name, entity.id) }
    }
  }

  private func halt(_ run: Run) {
    if let timer: TimerID = run.timer.take() { _ = host.scheduler.loop.cancelTimer(timer) }
    run.cancel.take()?()
  }

  private func end(_ run: Run) {
    runs[run.effect.number] = nil
    halt(run)
  }

  private func report(_ reason: String, of effect: EntityOutbox.Message, at entity: Activation) {
    host.delivery.failureCount += 1
    host.failures.report(
      "its effect \(effect.sent.id ?? ""): \(reason)", of: entity.name, entity.kind)
  }
}
