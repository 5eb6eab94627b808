import AloftAtomics
import AloftSession

/// One fetch from a sender, until its messages are handled.
final class MessagePull {
  let sender: EntityName
  /// The owner's term when it began.
  fileprivate let term: UInt64
  /// That of the stored cursor.
  fileprivate var position: EntityOutbox.Position?
  fileprivate var messages: ArraySlice<FetchedMessage> = []
  /// Set if a former owner may have begun its messages.
  fileprivate var runs: AlarmRuns?
  /// Its messages wait for a step.
  fileprivate var isReady: Bool = false
  /// A notice has come since the fetch began.
  fileprivate var isOutdated: Bool = false
  /// A flush has ended its first message, whose handler still runs.
  var isEndedByFlush: Bool = false

  fileprivate init(from sender: EntityName, _ storage: EntityStorage) {
    self.sender = sender
    term = storage.term
    position = storage.record[sender]?.position
  }

  /// Whether no other owner, and no write that was given up, can have handled its messages or
  /// taken the room for its cursor.
  fileprivate func isValid(_ storage: EntityStorage) -> Bool {
    let cursor: EntityRecord.Cursor? = storage.draft[sender]
    return storage.term == term && cursor?.position == position
      && (cursor != nil || storage.draft.cursors.count < EntityRecord.cursorsMax)
  }

  var firstNumber: UInt64? { messages.first?.position.number }

  /// Whether an earlier run of its first message has made a resumable flush.
  func isResuming(in record: EntityRecord) -> Bool {
    record.hasFlushed(message: messages.first?.position.number, of: sender)
  }

  func noteFlush(in record: inout EntityRecord) {
    if let first: FetchedMessage = messages.first {
      record.noteFlush(ofMessage: first.position.number, of: sender)
    }
  }

  /// What is to be stored when it has handled so many of its messages.
  func cursor(after count: Int) -> EntityRecord.Cursor {
    let next: FetchedMessage? = messages.dropFirst(count).first
    return EntityRecord.Cursor(
      sender: sender, position: messages.prefix(count).last?.position ?? position,
      runs: count == 0 ? runs : nil, next: next?.position.number ?? 0)
  }
}

/// Pulls an entity's messages from their senders.
///
/// A fetch carries the stored cursor, and the sender answers when it has removed all that this
/// covers. A sender has one pull at a time. So whatever a fetch brings is new, no late copy can
/// come, and the cursor is needed no longer once a fetch has been answered.
///
/// Used on the node's home loop only.
final class EntityInbox {
  private struct Failure {
    let number: UInt64
    let count: Int
    var retryAt: UInt64
  }

  /// Further senders get their turn by a later notice.
  private static var waitingMax: Int { 65_536 }
  /// The pause after a message's failure doubles from one second to eight.
  private static var pauseNs: UInt64 { 1_000_000_000 }
  private static var doublingsMax: Int { 3 }

  /// The pulls whose messages wait for a step.
  private(set) var readyCount: Int = 0
  private let host: EntityHost
  private var pulls: [MessagePull] = []
  /// The senders for whose cursors the record has no room yet.
  private var waiting: ChunkedQueue<EntityName> = .init()
  private var waitingSet: Set<EntityName> = []
  private var failures: [EntityName: Failure] = [:]
  /// By the number of a result that was postponed: how often its pause has doubled.
  private var postponements: [UInt64: Int] = [:]
  /// No failure has to be remembered beyond this time.
  private var failuresEnd: UInt64 = 0

  init(at host: EntityHost) { self.host = host }

  func isSpent(now: UInt64) -> Bool { pulls.isEmpty && now >= failuresEnd }

  // MARK: Fetching

  func pull(from sender: EntityName, for entity: Activation) {
    if let open: MessagePull = pulls.first(where: { $0.sender == sender }) {
      open.isOutdated = true
      return
    }
    guard host.isPossible(entity.kind.options.durability) || !entity.kind.isHosted,
      !host.owner.isDiskLow, entity.kind.pullCount < entity.kind.alarmsMax,
      case .success(let storage) = entity.openStorage()
    else { return }
    if storage.record[sender] == nil {
      if host.scheduler.now() < failures[sender]?.retryAt ?? 0 { return }
      if !pulls.isEmpty, waitingSet.contains(sender) { return }
      guard hasRoom(storage) else { return enqueue(sender) }
    }
    let pull = MessagePull(from: sender, storage)
    pulls.append(pull)
    if entity.kind.isHosted { entity.kind.pullCount += 1 }
    host.delivery.fetch(from: sender, for: entity.name, after: pull.position) { [self] messages in
      guard messages != nil || host.owner.store.has(.messagesRepeated),
        case .success(let storage) = entity.openStorage(), pull.isValid(storage)
      else { return end(pull, of: entity) }
      pull.messages = messages?[...] ?? []
      fetched(pull, of: entity, storage)
    }
  }

  private func hasRoom(_ storage: EntityStorage) -> Bool {
    let cursors: [EntityRecord.Cursor] = storage.draft.cursors
    let most: Int = EntityRecord.cursorsMax
    if cursors.count + pulls.count < most { return true }
    return Set(cursors.map(\.sender) + pulls.map(\.sender)).count < most
  }

  private func enqueue(_ sender: EntityName) {
    if waiting.count < Self.waitingMax, waitingSet.insert(sender).inserted {
      waiting.append(sender)
    }
  }

  private func fetched(_ pull: MessagePull, of entity: Activation, _ storage: EntityStorage) {
    guard let first: EntityOutbox.Position = pull.messages.first?.position, entity.kind.isHosted
    else { return forget(pull, of: entity, storage) }
    let now: UInt64 = host.scheduler.now()
    let nowMs: UInt64 = host.clockMs(at: now)
    // This node has seen the end of the message's last run, so that wasn't lost.
    if let failure: Failure = failures[pull.sender], failure.number == first.number {
      return now < failure.retryAt ? forget(pull, of: entity, storage) : offer(pull, to: entity)
    }
    let cursor: EntityRecord.Cursor? = storage.record[pull.sender]
    let lost: AlarmRuns? = cursor?.next == first.number ? cursor?.runs : nil
    if let lost {
      let seed: UInt64 = first.life &* 0x9E37_79B9_7F4A_7C15
      guard nowMs >= lost.resumptionMs(seed: seed) else {
        host.delivery.tell(pull.sender, EntityFailures.lostRun, of: first.number)
        return end(pull, of: entity)
      }
      report(EntityFailures.lostRun, ofFirstOf: pull, at: entity)
    } else if cursor != nil, !waiting.isEmpty, !pull.isResuming(in: storage.draft) {
      // It has had its turn.
      enqueue(pull.sender)
      return forget(pull, of: entity, storage)
    } else if !host.alarms.mayHaveRun(dueMs: first.dueMs, of: entity.id) {
      return offer(pull, to: entity)
    }
    pull.runs = AlarmRuns(count: Int(lost?.count ?? 0) + 1, beganMs: nowMs)
    storage.noteCount(nowMs: nowMs)
    entity.change(storage, by: .delivery) { record in
      var counted: EntityRecord.Cursor = pull.cursor(after: 0)
      counted.isFlushed = pull.isResuming(in: record)
      record[pull.sender] = counted
    } done: { [self] error in
      // Without memory for the count they still run, because they may free some.
      if let error, error.code != .limit { end(pull, of: entity) } else { offer(pull, to: entity) }
    }
  }

  /// Removes the cursor, which the sender has seen. That of a message that is to be resumed stays.
  private func forget(_ pull: MessagePull, of entity: Activation, _ storage: EntityStorage) {
    var kept: EntityRecord.Cursor? =
      pull.isResuming(in: storage.draft) ? storage.draft[pull.sender] : nil
    kept?.runs = nil
    guard storage.record[pull.sender] != kept else { return end(pull, of: entity) }
    entity.change(storage, by: .delivery) {
      $0[pull.sender] = kept
    } done: { [self] _ in
      end(pull, of: entity)
    }
  }

  private func offer(_ pull: MessagePull, to entity: Activation) {
    pull.isReady = true
    readyCount += 1
    entity.noteMessages()
  }

  private func end(_ pull: MessagePull, of entity: Activation) {
    if exchange(&pull.isReady, with: false) { readyCount -= 1 }
    pulls.removeAll { $0 === pull }
    entity.kind.pullCount = max(0, entity.kind.pullCount - 1)
    if pull.isOutdated { host.delivery.add(from: pull.sender, to: entity.name, entity.id) }
    if let next: EntityName = waiting.popFirst() {
      waitingSet.remove(next)
      host.delivery.add(from: next, to: entity.name, entity.id)
    }
  }

  // MARK: Steps

  /// Adds up to `count` messages to the batch, those of the longest waiting senders first.
  func fill(_ batch: EntityBatch, count: Int, of entity: Activation, _ storage: EntityStorage) {
    var left: Int = count
    for pull in pulls where pull.isReady && left > 0 {
      guard pull.isValid(storage) else {
        end(pull, of: entity)
        continue
      }
      // After a lost run, the messages ahead of the broken one must be stored before it runs.
      let taken: ArraySlice<FetchedMessage> = pull.messages.prefix(
        pull.runs?.count ?? 0 > 1 ? 1 : left)
      let inputs: [BatchInput.Item] = inputs(taken, of: pull, at: entity, storage)
      guard !inputs.isEmpty else {
        pull.isOutdated = true
        end(pull, of: entity)
        continue
      }
      left -= inputs.count
      batch.add(inputs, of: pull)
      pull.isReady = false
      readyCount -= 1
    }
  }

  /// Those to the entity itself end before the first one that it has cancelled since the fetch.
  private func inputs(
    _ messages: ArraySlice<FetchedMessage>, of pull: MessagePull, at entity: Activation,
    _ storage: EntityStorage
  ) -> [BatchInput.Item] {
    var own: ArraySlice<EntityOutbox.Message> = storage.record.outbox.messages[...]
    var all: [BatchInput.Item] = []
    for message in messages {
      var item = BatchInput.Item(bytes: message.body, number: message.position.number)
      item.cause = message.cause ?? CauseID(at: message.position, of: pull.sender)
      if let failure: Failure = failures[pull.sender], failure.number == item.number {
        item.attempt += failure.count
      } else if all.isEmpty {
        item.attempt += Int(pull.runs?.count ?? 0)
      }
      if pull.sender == entity.name {
        own = own.drop { $0.number != item.number }
        guard let sent: OutgoingMessage = own.first?.sent else { break }
        item.noteOwn(sent)
      }
      all.append(item)
    }
    return all
  }

  func endPause(of sender: EntityName) { failures[sender]?.retryAt = 0 }

  /// A step is over, which has stored so many of the pull's messages, and may have failed at the
  /// next one.
  func finish(_ pull: MessagePull, handled: Int, _ error: EntityError?, of entity: Activation) {
    if exchange(&pull.isEndedByFlush, with: false), let error {
      report("\(error.text) (a flush has ended it)", ofFirstOf: pull, at: entity)
      return finish(pull, handled: 1, nil, of: entity)
    }
    pull.position = pull.cursor(after: handled).position
    pull.messages = pull.messages.dropFirst(handled)
    host.delivery.handledCount += UInt64(handled)
    if handled > 0 {
      failures[pull.sender] = nil
      // The next fetch acknowledges them.
      pull.isOutdated = true
    }
    guard let next: FetchedMessage = pull.messages.first else { return end(pull, of: entity) }
    guard let error else {
      pulls.removeAll { $0 === pull }
      pulls.append(pull)
      pull.isReady = true
      readyCount += 1
      return
    }
    if pull.sender == entity.name, EffectResult(next.body) != nil,
      postpone(resultAt: next.position, of: pull, at: entity, after: error)
    {
      return report(error.text, ofFirstOf: pull, at: entity)
    }
    let count: Int = failures[pull.sender]?.count ?? 0
    let retryAt: UInt64 = host.scheduler.now() + Self.pauseNs << min(count, Self.doublingsMax)
    failures[pull.sender] = Failure(
      number: next.position.number, count: count + 1, retryAt: retryAt)
    failuresEnd = max(failuresEnd, retryAt + 10 * Self.pauseNs)
    end(pull, of: entity)
    report(error.text, ofFirstOf: pull, at: entity)
  }

  /// Stores a result that has failed with a later time, so that the entity's other messages to
  /// itself pass it. Returns false if the record can't be written now.
  ///
  /// The pull stays open until that write has ended, because a fetch reads the stored record and
  /// would bring the result again.
  private func postpone(
    resultAt position: EntityOutbox.Position, of pull: MessagePull, at entity: Activation,
    after error: EntityError
  ) -> Bool {
    let number: UInt64 = position.number
    guard error.code == .thrown, let storage: EntityStorage = entity.storage, !storage.isGivenUp,
      let result = storage.draft.outbox.messages.first(where: { $0.number == number })
    else { return false }
    let earlier: Int = postponements.removeValue(forKey: number) ?? 0
    let doublings: Int = min(earlier + 1, Self.doublingsMax)
    var next: OutgoingMessage = result.sent
    next.note(error: error.text)
    if host.storesCauses { next.cause = next.cause ?? CauseID(at: position, of: entity.name) }
    let grown: Int = storage.draft.outbox.byteCount + next.byteCount - result.sent.byteCount
    if grown > OutboxRoom.bytesMax(stateBytes: storage.draft.state.count) / 2 { next = result.sent }
    next.delayMs = Self.pauseNs << doublings / 1_000_000
    let now: UInt64 = host.scheduler.now()
    failuresEnd = max(failuresEnd, now + 20 * Self.pauseNs)
    entity.change(storage, by: .delivery) { record in
      let later = record.outbox.replace(number, by: next, nowMs: host.clockMs(at: now))
      postponements[later.number] = doublings
    } done: { [self] error in
      // Without room for that write, the result pauses in its place, as other messages do.
      if error != nil {
        let retryAt: UInt64 = host.scheduler.now() + Self.pauseNs << doublings
        failures[entity.name] = Failure(number: number, count: doublings, retryAt: retryAt)
      }
      pull.isOutdated = true
      end(pull, of: entity)
    }
    postponements = postponements.filter { storage.draft.outbox.contains($0.key) }
    return true
  }

  private func report(_ reason: String, ofFirstOf pull: MessagePull, at entity: Activation) {
    let number: UInt64 = pull.messages.first?.position.number ?? 0
    host.delivery.failureCount += 1
    host.delivery.tell(pull.sender, reason, of: number)
    host.failures.report(
      "the message \(number) of \(pull.sender): \(reason)", of: entity.name, entity.kind)
  }

  /// No step can begin here. The messages stay with their senders.
  func dropReady(of entity: Activation) {
    for pull in pulls where pull.isReady {
      pull.isOutdated = false
      end(pull, of: entity)
    }
  }
}
