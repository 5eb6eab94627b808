import AloftEngine

/// Entities without a node, for tests of programs. It runs their handlers and keeps their outboxes
/// as a node does, but its time moves only when it is told to, and it runs no effect.
package struct DetachedEntities {
  /// Makes an entity's handler from its name and its stored state.
  package typealias Load = (_ name: String, _ state: [UInt8]) throws -> any PureEntity

  /// Entities that answer each other for ever would never return.
  private static var deliveriesMax: Int { 1_000_000 }

  package var kinds: [String: Load] = [:]
  /// By topic.
  package private(set) var events: [String: [[UInt8]]] = [:]
  private var records: [EntityName: EntityRecord] = [:]
  /// Those whose outboxes aren't empty, oldest first.
  private var senders: [EntityName] = []
  /// Milliseconds since 1970.
  package private(set) var nowMs: UInt64
  private var lastWord: UInt64 = 0

  package init(nowMs: UInt64) { self.nowMs = nowMs }

  package func state(of name: EntityName) -> [UInt8] { records[name]?.state ?? [] }

  /// Those that have no result yet, oldest first.
  package func effects(of name: EntityName) -> [OutgoingMessage] {
    storedEffects(of: name).map(\.sent)
  }

  private func storedEffects(of name: EntityName) -> [EntityOutbox.Message] {
    records[name]?.outbox.messages.filter { $0.sent.role == .effect } ?? []
  }

  /// Also delivers the messages that are due afterwards.
  package mutating func call(_ name: EntityName, _ request: [UInt8]) throws -> [UInt8] {
    let reply: [UInt8] = try run(BatchInput.Item(bytes: request), at: name)
    try advance(by: .zero)
    return reply
  }

  /// Ends one of the ``effects(of:)`` with its output, or with the reason of its last failure.
  package mutating func finishEffect(
    at index: Int, of name: EntityName, _ answer: EntityAnswer
  ) throws {
    let all: [EntityOutbox.Message] = storedEffects(of: name)
    guard all.indices.contains(index) else {
      throw EntityError(.invalid, "\(name) has \(all.count) effects, and none at \(index)")
    }
    let (number, effect): (UInt64, OutgoingMessage) = (all[index].number, all[index].sent)
    let result: EffectResult =
      switch answer {
      case .success(let output): EffectResult(of: effect, output: output)
      case .failure(let error): EffectResult(of: effect, reason: error.text)
      }
    records[name]?.outbox.replace(number, by: .init(result, of: effect, to: name), nowMs: nowMs)
    try advance(by: .zero)
  }

  /// Delivers each message at its time. One whose handler throws stays in its outbox.
  package mutating func advance(by time: Duration) throws {
    let endMs: UInt64 = nowMs + UInt64(min(max(0, time.milliseconds), 1 << 48))
    for _ in 0..<Self.deliveriesMax {
      guard let (sender, next) = firstMessage(), next.dueMs <= endMs else {
        nowMs = endMs
        return
      }
      nowMs = max(nowMs, next.dueMs)
      if next.sent.role == .events {
        events[next.sent.topic, default: []] += next.sent.events
      } else {
        var item = BatchInput.Item(bytes: next.sent.body, sender: 0, number: next.number)
        item.cause = next.sent.cause
        if next.sent.receiver == sender { item.noteOwn(next.sent) }
        _ = try run(item, at: next.sent.receiver)
      }
      records[sender]?.outbox.removeAll { $0.number == next.number }
    }
    throw EntityError(.limit, "the entities' messages haven't ended after \(Self.deliveriesMax)")
  }

  private mutating func firstMessage() -> (EntityName, EntityOutbox.Message)? {
    senders.removeAll { [records] in records[$0]?.outbox.isEmpty != false }
    return senders.compactMap { name in
      records[name]?.outbox.messages.first { $0.sent.role != .effect }.map { (name, $0) }
    }.min { $0.1.dueMs < $1.1.dueMs }
  }

  private mutating func run(_ item: BatchInput.Item, at name: EntityName) throws -> [UInt8] {
    guard let load: Load = kinds[name.kindName] else {
      throw EntityError(.invalid, "the test has no kind '\(name.kindName)': add its type")
    }
    var record: EntityRecord = records[name] ?? EntityRecord()
    var handler: any PureEntity = try load(name.name, record.state)
    var sending = Sending(for: item, OutboxRoom(of: name, record, storesCauses: true), nowMs: nowMs)
    let reply: [UInt8] = try handler.handle(item.bytes, &sending)
    record.state = try handler.state
    try EntityRecord.check(state: record.state)
    record.outbox.add(sending.messages, nowMs: nowMs, roundingMs: 0) {
      lastWord += 1 << 40
      return lastWord
    }
    records[name] = record
    if !senders.contains(name) { senders.append(name) }
    return reply
  }
}
