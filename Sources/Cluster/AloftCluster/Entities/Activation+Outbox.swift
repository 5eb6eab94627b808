import AloftEngine
import AloftSession

/// What is in an entity's outbox for no other entity: its effects and its events.
extension Activation {
  /// Some of them may be able to go on.
  func dispatch() {
    guard case .success(let storage) = openStorage() else { return }
    let messages: [EntityOutbox.Message] = storage.draft.outbox.messages
    if effects == nil, messages.contains(where: { $0.sent.role == .effect }) {
      effects = EntityEffects(storage, at: host)
    }
    if publisher == nil, messages.contains(where: { $0.sent.role == .events }) {
      publisher = EntityPublisher(storage, at: host)
    }
    if kind.isHosted { publisher?.advance(self) }
    effects?.advance(self)
    guard let first = messages.first(where: { $0.sent.role != .message }),
      let obstacle: EntityError = obstacle(to: first.sent.role)
    else { return }
    host.failures.remember(obstacle.text, of: first.number, at: name)
    host.failures.noteWait("its outbox", of: name, sinceMs: first.dueMs, for: obstacle)
  }

  /// Cancels the attempts under way. A shutdown's report counts them.
  func cancelEffects() {
    guard let count: Int = effects?.cancelAll(), count > 0 else { return }
    host.scheduler.loop.shutdown.noteCutOff(\.tasks, count)
  }

  /// Whether this is still its storage, and may be written. That includes a hand-over.
  func keeps(_ asking: EntityStorage) -> Bool {
    checkRight(now: host.scheduler.now())
    return storage === asking && asking.hasLease && !asking.isGivenUp
  }

  private func obstacle(to role: OutgoingMessage.Role) -> EntityError? {
    if !kind.isHosted || role == .effect && kind.startEffect == nil { return .unhosted }
    // An effect would run again and again, because its result couldn't be stored.
    return host.isPossible(kind.options.durability) ? nil : .unreplicated
  }

  /// Whether an effect may begin. Its entity then has a worker, so that it takes part in hand-overs
  /// and drains.
  func dispatches(for asking: EntityStorage) -> Bool {
    guard !host.isDraining, keeps(asking), asking.handoverEnd == nil, obstacle(to: .effect) == nil,
      !host.owner.isDiskLow, worker != nil || asking.unsettledCount == 0
    else { return false }
    return prepareWorker(now: host.scheduler.now()) == nil && storage === asking
  }

  /// Ends the pauses of its alarm, its effects and its events, and has its receivers end those of
  /// its messages.
  func retry(_ storage: EntityStorage, done: @escaping (EntityError?) -> Void) {
    alarmRetryAt = 0
    publisher?.endPauses()
    let nowMs: UInt64 = host.clockMs(at: host.scheduler.now())
    let paused: [EntityOutbox.Message] = storage.draft.outbox.messages.filter {
      // The only messages with a stored error are results that were postponed.
      guard $0.sent.role == .effect else { return $0.sent.error != nil && $0.dueMs > nowMs }
      return ($0.dueMs > nowMs || $0.sent.progress?.runs != nil)
        && effects?.isRunning($0.number) != true
    }
    host.delivery.resume(storage.record.outbox.messages, of: name, nowMs: nowMs)
    change(storage, by: .delivery) { record in
      record.alarmRuns = nil
      for effect in paused { record.outbox.renew(effect, nowMs: nowMs) }
    } done: { [self] error in
      host.alarms.note(nowMs, of: id)
      done(error)
    }
  }

  /// The operator has asked for that sender's messages to run now.
  func resume(_ sender: EntityName, _ storage: EntityStorage) {
    inbox?.endPause(of: sender)
    let pull: (EntityError?) -> Void = { [self] _ in host.delivery.add(from: sender, to: name, id) }
    guard storage.draft[sender]?.runs != nil else { return pull(nil) }
    change(storage, by: .delivery, { $0[sender]?.runs = nil }, done: pull)
  }
}
