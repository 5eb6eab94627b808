import AloftMembership
import AloftSession

/// Publishes the events in an entity's outbox, beside its steps.
///
/// For each topic, only the first batch is under way, while the outbox adds later events to the
/// last one. A batch's key comes from its number, so any owner can repeat it.
///
/// It lasts as long as its storage. Used on the node's home loop only.
final class EntityPublisher {
  private final class Batch {
    let stored: EntityOutbox.Message
    /// Empty once they are published.
    var events: [[UInt8]]
    var isSending: Bool = false
    var retryAt: UInt64 = 0

    init(_ stored: EntityOutbox.Message) {
      (self.stored, events) = (stored, stored.sent.events)
    }
  }

  private static var limitMs: UInt32 { 10_000 }
  /// The scan comes a second after a failure at the soonest, and the entity's steps maybe before.
  private static var pauseMs: UInt32 { 500 }

  private let host: EntityHost
  private let storage: EntityStorage
  /// By topic.
  private var batches: [EntityName: Batch] = [:]

  init(_ storage: EntityStorage, at host: EntityHost) {
    self.storage = storage
    self.host = host
  }

  var isIdle: Bool { batches.isEmpty }

  func advance(_ entity: Activation) {
    var firsts: [EntityOutbox.Message] = []
    var topics: Set<EntityName> = []
    for message in storage.draft.outbox.messages where message.sent.role == .events {
      if topics.insert(message.sent.receiver).inserted { firsts.append(message) }
    }
    batches = batches.filter { $1.isSending || topics.contains($0) }
    for first in firsts where storage.isStored(first) {
      let known: Batch? = batches[first.sent.receiver]
      if known?.isSending == true { continue }
      let batch: Batch =
        known.flatMap { $0.stored.number == first.number ? $0 : nil } ?? .init(first)
      batches[first.sent.receiver] = batch
      if host.scheduler.now() >= batch.retryAt { send(batch, of: entity) }
    }
  }

  func endPauses() { for batch in batches.values { batch.retryAt = 0 } }

  private func send(_ batch: Batch, of entity: Activation) {
    guard !storage.isGivenUp else { return }
    guard !batch.events.isEmpty else { return remove(batch, of: entity) }
    guard let spec = TopicSpec(usual: batch.stored.sent.topic, durability: storage.durability)
    else { return }
    let key: [UInt8] = ByteWriter.array(capacity: 48) { writer in
      writer.put(UInt8(0xFF))  // No caller's key has this byte.
      for word in [entity.id.high, entity.id.low, batch.stored.number] { writer.put(word) }
    }
    batch.isSending = true
    let write = TopicWrite(batch.events, key: key)
    host.topics.publish(write, to: spec, milliseconds: Self.limitMs) { [self] outcome, _ in
      batch.isSending = false
      if !host.scheduler.hasStopped { answered(outcome, to: batch, of: entity) }
    }
  }

  /// A write that an earlier storage has given up may still add to the next batch, which gives that
  /// another key. So this storage must have written before it sends that one.
  private func remove(_ batch: Batch, of entity: Activation) {
    let removal: (inout EntityRecord) -> Void = {
      $0.outbox.removeAll { $0.number == batch.stored.number }
    }
    let goOn: (EntityError?) -> Void = { [self] error in
      batch.isSending = false
      guard error == nil else { return }
      batches[batch.stored.sent.receiver] = nil
      host.delivery.addDispatch(of: entity.name, entity.id)
    }
    batch.isSending = true
    guard storage.hasWritten else {
      return entity.change(storage, by: .delivery, removal, done: goOn)
    }
    storage.amend(removal)
    goOn(nil)
  }

  /// The halves are stored before either is sent, so that all owners use the same keys.
  private func halve(_ batch: Batch, of entity: Activation) {
    guard !storage.isGivenUp else { return }
    batch.isSending = true
    let nowMs: UInt64 = host.clockMs(at: host.scheduler.now())
    entity.change(storage, by: .delivery) {
      $0.outbox.halve(batch.stored.number, nowMs: nowMs)
    } done: { [self] error in
      batch.isSending = false
      if error == nil { return host.delivery.addDispatch(of: entity.name, entity.id) }
      batch.retryAt = host.scheduler.deadline(inMs: Self.pauseMs)
    }
  }

  private func answered(_ outcome: SessionOutcome, to batch: Batch, of entity: Activation) {
    // A topic that has only the key left of a write has stored that.
    if outcome.isDone || outcome.reason == .outcomeForgotten {
      batch.events = []
      send(batch, of: entity)
    } else if outcome.code == .tooLarge, batch.events.count > 1 {
      halve(batch, of: entity)
    } else {
      batch.retryAt = host.scheduler.deadline(inMs: Self.pauseMs)
      let reason: String = outcome.sentence(durable: "the durability `durable`") ?? ""
      host.delivery.failureCount += 1
      host.failures.remember(reason, of: batch.stored.number, at: entity.name)
      host.failures.noteWait(
        "its event for the topic '\(batch.stored.sent.topic)'", of: entity.name,
        sinceMs: batch.stored.dueMs, for: EntityError(.unavailable, reason))
    }
  }
}
