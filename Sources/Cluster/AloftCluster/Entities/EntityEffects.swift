import AloftAtomics
import AloftEngine
import AloftSession

/// Runs the effects in an entity's outbox, beside its steps.
///
/// A result goes to the entity's next batch, whose write also removes the effect. Where no batch
/// can take it, or its handler fails, one write replaces the effect by the result as a message to
/// the entity. Either way the result exists once. After a failure, one write replaces the effect by
/// its next attempt.
///
/// It lasts as long as its storage. Used on the node's home loop only.
final class EntityEffects {
  private final class Run {
    enum Stage {
      /// The attempt is under way.
      case running
      /// Its result waits for a batch.
      case ready
      /// A batch has its result.
      case inBatch
      /// `next` waits for room in the outbox.
      case unstored
      /// `next` is being written.
      case storing
    }

    var effect: EntityOutbox.Message
    let deadline: UInt64
    var stage: Stage = .running
    var cancel: (() -> Void)?
    var timer: TimerID?
    /// Once the attempt is over: its result, or the effect for the next attempt.
    var next: OutgoingMessage?

    init(_ effect: EntityOutbox.Message, deadline: UInt64) {
      (self.effect, self.deadline) = (effect, deadline)
    }
  }

  /// An effect that this program can't run waits for another release, as such a message does.
  private static var unknownPauseMs: UInt64 { 8_000 }
  /// The first pause of a result whose handler has failed.
  private static var resultPauseMs: UInt64 { 1_000 }
  /// Of one concurrency group. A result that has no room yet stays in memory, so this bounds those.
  private static var runsMax: Int { 64 }

  private let host: EntityHost
  private let storage: EntityStorage
  /// By the number of their effects.
  private var runs: [UInt64: Run] = [:]
  /// The runs at the stage `ready`, oldest first.
  private var ready: [Run] = []
  /// By number: the groups of the effects that have a place, and whose count is being stored.
  private var counting: [UInt64: String] = [:]
  /// An effect that is due has found `runsMax` runs in its group.
  private var hasKeptOthers: Bool = false
  private var isAwaitingAttempts: Bool = false

  init(_ storage: EntityStorage, at host: EntityHost) {
    self.storage = storage
    self.host = host
  }

  var isIdle: Bool { runs.isEmpty && counting.isEmpty }
  var hasReadyResults: Bool { !ready.isEmpty }

  func isRunning(_ number: UInt64) -> Bool { runs[number] != nil || counting[number] != nil }

  /// Whether this effect goes on without the scan.
  func attends(to number: UInt64) -> Bool { runs[number]?.timer != nil }

  /// Begins the effects that are stored and due, and cancels those that were removed.
  func advance(_ entity: Activation) {
    let now: UInt64 = host.scheduler.now()
    let nowMs: UInt64 = host.clockMs(at: now)
    let all: [EntityOutbox.Message] = storage.draft.outbox.messages.filter {
      $0.sent.role == .effect
    }
    var counts: [String: Int] = [:]
    if !isIdle {
      let present = Set(all.map(\.number))
      for (number, run) in runs where !present.contains(number) {
        if run.stage != .storing, run.stage != .inBatch { end(run) }
      }
      for group in runs.values.map(\.effect.sent.group) + counting.values {
        counts[group, default: 0] += 1
      }
    }
    var mayBegin: Bool = true
    for effect in all where effect.dueMs <= nowMs && storage.isStored(effect) {
      if let run: Run = runs[effect.number] {
        if now >= run.deadline { expire(run, of: entity) }
        store(run, of: entity)
      } else if counts[effect.sent.group] ?? 0 >= Self.runsMax {
        hasKeptOthers = true
      } else if mayBegin, counting[effect.number] == nil,
        !isPaused(effect, of: entity, nowMs: nowMs),
        entity.kind.effectPlaces.hasRoom(for: effect, of: entity)
      {
        mayBegin = entity.dispatches(for: storage)
        guard mayBegin else { continue }
        counts[effect.sent.group, default: 0] += 1
        start(effect, of: entity, nowMs: nowMs)
      }
    }
  }

  /// Keeps the runs of effects that have got new numbers.
  func follow(_ renewed: [UInt64: EntityOutbox.Message]) {
    for (former, effect) in renewed {
      guard let run: Run = runs.removeValue(forKey: former) else { continue }
      run.effect = effect
      runs[effect.number] = run
    }
  }

  /// Returns the number of attempts whose outcomes are lost by this. Their effects stay in the
  /// outbox, for the next owner.
  func cancelAll() -> Int {
    let all: [Run] = runs.values.sorted { $0.effect.number < $1.effect.number }
    let count: Int = all.count { $0.stage != .inBatch && $0.stage != .storing }
    ready = []
    for run in all { end(run) }
    return count
  }

  /// Whether a hand-over has to wait for attempts, or for the writes of their outcomes.
  func awaitsAttempts(of entity: Activation) -> Bool {
    guard let end: UInt64 = storage.handoverEnd else { return false }
    storeReadyResults(of: entity)
    guard runs.values.contains(where: { $0.stage != .unstored }) else { return false }
    if !exchange(&isAwaitingAttempts, with: true) {
      let leftMs: UInt64 = end.saturatingMinus(host.scheduler.now()) / 1_000_000 + 1
      host.scheduler.after(milliseconds: leftMs) { [host] in
        entity.advance(now: host.scheduler.now())
      }
    }
    return true
  }

  // MARK: Beginning

  /// Whether the effect's last run was lost, and the pause after that isn't over.
  private func isPaused(
    _ effect: EntityOutbox.Message, of entity: Activation, nowMs: UInt64
  ) -> Bool {
    guard let lost: AlarmRuns = effect.sent.progress?.runs,
      nowMs < lost.resumptionMs(seed: effect.number &* 0x9E37_79B9_7F4A_7C15)
    else { return false }
    host.failures.remember(EntityFailures.lostRun, of: effect.number, at: entity.name)
    return true
  }

  /// Takes a place. An effect's first run costs no write, as an alarm's doesn't: see ``AlarmRuns``.
  private func start(_ effect: EntityOutbox.Message, of entity: Activation, nowMs: UInt64) {
    let places: EffectPlaces = entity.kind.effectPlaces
    places.take(in: effect.sent.group)
    let lost: AlarmRuns? = effect.sent.progress?.runs
    if lost == nil, !host.alarms.mayHaveRun(dueMs: effect.dueMs, of: entity.id) {
      return begin(effect, of: entity)
    }
    if lost != nil { report(EntityFailures.lostRun, of: effect, at: entity) }
    var next: OutgoingMessage = effect.sent
    next.progress?.runs = AlarmRuns(count: Int(lost?.count ?? 0) + 1, beganMs: nowMs)
    storage.noteCount(nowMs: nowMs)
    var counted: EntityOutbox.Message = effect
    entity.change(storage, by: .delivery) { record in
      counted = record.outbox.replace(effect.number, by: next, nowMs: nowMs)
      counting[counted.number] = effect.sent.group
    } done: { [self] error in
      counting[counted.number] = nil
      // Without memory for the count it still runs, because its result may free some.
      let current: EntityOutbox.Message = error == nil ? counted : effect
      guard error?.code ?? .limit == .limit, storage.draft.outbox.contains(current.number),
        entity.dispatches(for: storage)
      else { return places.giveBack(in: effect.sent.group, at: host) }
      begin(current, of: entity)
    }
  }

  private func begin(_ effect: EntityOutbox.Message, of entity: Activation) {
    guard let progress: EffectProgress = effect.sent.progress,
      let start: EffectAttempt.Start = entity.kind.startEffect,
      let loop: EventLoop = entity.worker?.handlerLoop
    else { preconditionFailure("an effect begins although its entity dispatches none") }
    let run = Run(effect, deadline: host.scheduler.deadline(inMs: progress.limitMs))
    runs[effect.number] = run
    let places: EffectPlaces = entity.kind.effectPlaces
    let home: EventLoop = host.scheduler.loop
    // If the loop has no timer left, the scan finds that the time is over.
    run.timer = home.timers.start(afterMilliseconds: UInt64(progress.limitMs)) { [self] in
      run.timer = nil
      expire(run, of: entity)
    }
    nonisolated(unsafe) let returned: (EntityAnswer) -> Void = { [self] answer in
      if host.scheduler.hasStopped { return }
      run.cancel = nil
      finish(run, answer, of: entity)
      places.giveBack(in: effect.sent.group, at: host)
    }
    let isRenamed: Bool = host.owner.store.has(.effectsRenamed)
    let attempt = EffectAttempt(
      entity: entity.name.name, effect: effect.sent.body, type: effect.sent.labels?.type,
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
    guard runs[run.effect.number] === run, run.stage == .running else { return }
    halt(run)
    if case .failure(let error) = answer { report(error.text, of: run.effect, at: entity) }
    let next: OutgoingMessage = successor(of: run.effect.sent, after: answer, at: entity.name)
    run.next = next
    // The result of a counted run is stored first. Its handler may be what ends the process, and
    // a hand-over gives its effect another number.
    guard next.role == .message, run.effect.sent.progress?.runs == nil, entity.kind.sharesCommits
    else {
      run.stage = .unstored
      return store(run, of: entity)
    }
    run.stage = .ready
    ready.append(run)
    entity.noteMessages()
  }

  /// The effect's result, or the effect for its next attempt.
  private func successor(
    of effect: OutgoingMessage, after answer: EntityAnswer, at entity: EntityName
  ) -> OutgoingMessage {
    switch answer {
    case .success(let output):
      return .init(EffectResult(of: effect, output: output), of: effect, to: entity)
    case .failure(let error):
      var next: OutgoingMessage = effect
      next.note(error: error.text)
      next.progress?.runs = nil
      next.delayMs = Self.unknownPauseMs
      guard error.code != .invalid, var progress: EffectProgress = next.progress else {
        return next
      }
      progress.failures += 1
      next.progress = progress
      next.delayMs = progress.pauseMs(chosenMs: error.pauseMs, random: host.randomWord())
      if progress.failures < progress.attempts { return next }
      return .init(EffectResult(of: effect, reason: error.text), of: effect, to: entity)
    }
  }

  // MARK: Results

  /// Adds up to `count` results to the batch.
  func fill(_ batch: EntityBatch, count: Int) {
    let taken: ArraySlice<Run> = ready.prefix(count)
    ready.removeFirst(taken.count)
    for run in taken {
      guard let result: OutgoingMessage = run.next, storage.draft.outbox.contains(run.effect.number)
      else {
        end(run)
        continue
      }
      run.stage = .inBatch
      var item = BatchInput.Item(bytes: result.body, number: run.effect.number, cause: result.cause)
      item.noteOwn(run.effect.sent)
      batch.add(result: item)
    }
  }

  /// The batch's changes are stored, or with an error they may not be.
  func finish(_ batch: EntityBatch, _ error: EntityError?, of entity: Activation) {
    for (number, answer) in batch.results {
      guard let run: Run = runs[number], run.stage == .inBatch else { continue }
      switch error.map({ .failure($0) }) ?? answer {
      case nil:
        run.stage = .ready
        ready.append(run)
      case .success:
        host.delivery.handledCount += 1
        complete(run, of: entity)
      case .failure(let failure):
        report("its result: \(failure.text)", of: run.effect, at: entity)
        run.next?.note(error: failure.text)
        run.next?.delayMs = Self.resultPauseMs
        run.stage = .unstored
        store(run, of: entity)
      }
    }
  }

  /// No batch can begin here, so the results that wait for one become messages.
  func storeReadyResults(of entity: Activation) {
    for run in exchange(&ready, with: []) {
      run.stage = .unstored
      store(run, of: entity)
    }
  }

  /// Replaces the effect by its successor. One that finds no room stays in memory, and the scan
  /// brings the next try.
  private func store(_ run: Run, of entity: Activation) {
    guard run.stage == .unstored, var next: OutgoingMessage = run.next else { return }
    guard entity.keeps(storage), storage.draft.outbox.contains(run.effect.number) else {
      return end(run)
    }
    if !host.storesCauses { next.removeCausalParts() }
    let outbox: EntityOutbox = storage.draft.outbox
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
    run.stage = .storing
    host.lastWriteCount += 1
    entity.change(storage, by: .delivery) {
      $0.outbox.replace(run.effect.number, by: next, nowMs: nowMs)
    } done: { [self] error in
      host.lastWriteCount -= 1
      if error == nil { complete(run, of: entity) } else { run.stage = .unstored }
    }
  }

  private func complete(_ run: Run, of entity: Activation) {
    end(run)
    if exchange(&hasKeptOthers, with: false) {
      host.delivery.addDispatch(of: entity.name, entity.id)
    }
  }

  private func halt(_ run: Run) {
    if let timer: TimerID = run.timer.take() { _ = host.scheduler.loop.timers.cancel(timer) }
    run.cancel.take()?()
  }

  private func end(_ run: Run) {
    runs[run.effect.number] = nil
    if run.stage == .ready { ready.removeAll { $0 === run } }
    halt(run)
  }

  private func report(_ reason: String, of effect: EntityOutbox.Message, at entity: Activation) {
    host.delivery.failureCount += 1
    host.failures.report(
      "its effect \(effect.sent.id ?? ""): \(reason)", of: entity.name, entity.kind)
  }
}
