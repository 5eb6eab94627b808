import AloftMembership

/// The messages that an entity has sent, until their receivers have acknowledged them, and its
/// events and effects.
struct EntityOutbox {
  struct Message {
    let number: UInt64
    let dueMs: UInt64
    let sent: OutgoingMessage
    /// It has events, and no former owner can have published them. This isn't stored.
    fileprivate var isOpen: Bool = false

    var order: (UInt64, UInt64) { (dueMs, number) }
  }

  /// A message with an ID.
  struct Timer {
    let number: UInt64
    let receiver: EntityName
    let byteCount: Int

    init(_ message: OutgoingMessage, number: UInt64) {
      (self.number, receiver, byteCount) = (number, message.receiver, message.byteCount)
    }
  }

  /// A fetched message, and with it all that came before it for its receiver.
  struct Position: Hashable {
    let life: UInt64
    /// The outbox's next number at the fetch. A later message may be due earlier.
    let horizon: UInt64
    let dueMs: UInt64
    let number: UInt64
  }

  /// An eighth of a usual history, so that a batch is no gap for a topic's readers.
  private static var batchEventsMax: Int { 512 }

  /// In the order in which they are due.
  private(set) var messages: [Message] = []
  /// The number of its first message, or 0 while it is empty. It is random, so that an outbox that
  /// was emptied or removed needn't remember anything, and no old position applies to the next.
  private(set) var life: UInt64 = 0
  private(set) var nextNumber: UInt64 = 0
  /// Of the last message. A new owner's clock may be a little behind it.
  private var sentMs: UInt64 = 0
  private(set) var byteCount: Int = 0
  private(set) var timers: [String: Timer] = [:]
  /// Nothing was added since it was read from a record, which may come from a backup.
  private var mayBeRestored: Bool = false

  var isEmpty: Bool { messages.isEmpty }

  /// - Parameters:
  ///   - handled: a timer whose handler is running, which its ID no longer names.
  ///   - roundingMs: by how much the present may be later than `nowMs`.
  mutating func add(
    _ given: [OutgoingMessage], nowMs: UInt64, handled: UInt64? = nil, roundingMs: UInt64 = 1,
    random: () -> UInt64
  ) {
    var sent: [OutgoingMessage] = given
    if !given.allSatisfy(\.isPlain) {
      sent = replacingTimers(given.filter { $0.role != .events }, handled: handled)
      sent += batching(given.filter { $0.role == .events })
    }
    guard !sent.isEmpty else { return }
    if isEmpty {
      // Readers of JSON keep numbers of this size exact.
      life = random() >> 13 | 1
      nextNumber = life
    } else if mayBeRestored {
      // Programs and topics use the numbers as idempotency keys, so lost ones must not return.
      nextNumber += random() >> 36
    }
    mayBeRestored = false
    for var each in sent {
      if each.role == .effect, each.id == nil {
        each.id = CauseID(words: (random(), random())).text
      }
      if each.cause == .unassigned { each.cause = CauseID(words: (random(), random())) }
      if each.delayMs > 0 { each.delayMs += roundingMs }
      append(each, nowMs: nowMs)
    }
    messages.sort { $0.order < $1.order }
  }

  /// Removes the timers whose IDs these have, and returns what is left to be added.
  private mutating func replacingTimers(
    _ sent: [OutgoingMessage], handled: UInt64?
  ) -> [OutgoingMessage] {
    var last: [String: Int] = [:]
    for (index, each) in sent.enumerated() { if let id: String = each.timerID { last[id] = index } }
    if last.isEmpty { return sent }
    let replaced = Set(last.keys.compactMap { timers[$0]?.number })
    if !replaced.isEmpty { removeAll { replaced.contains($0.number) && $0.number != handled } }
    return sent.enumerated().filter { index, each in
      each.role != .cancellation && each.timerID.map { last[$0] == index } != false
    }.map(\.element)
  }

  /// Joins single events to batches. A topic's last batch takes more, unless it may be under way.
  private mutating func batching(_ events: [OutgoingMessage]) -> [OutgoingMessage] {
    if events.isEmpty { return [] }
    var tails: [EntityName: Message?] = [:]
    for stored in messages where stored.sent.role == .events {
      let isFirst: Bool = tails[stored.sent.receiver] == nil
      tails.updateValue(isFirst || !stored.isOpen ? nil : stored, forKey: stored.sent.receiver)
    }
    var batches: [(sent: OutgoingMessage, count: Int)] = []
    var lasts: [EntityName: Int] = [:]
    var reopened: Set<UInt64> = []
    func fits(_ event: OutgoingMessage, _ batch: (sent: OutgoingMessage, count: Int)) -> Bool {
      batch.count < Self.batchEventsMax
        && batch.sent.body.count + event.body.count <= OutgoingMessage.partBytesMax
    }
    for event in events {
      // Most events follow one for the same topic, and need no look-up.
      let topic: EntityName = event.receiver
      var last: Int? = batches.last?.sent.receiver == topic ? batches.count - 1 : lasts[topic]
      if last == nil, case let tail?? = tails[topic],
        case let batch = (tail.sent, tail.sent.events.count), fits(event, batch)
      {
        reopened.insert(tail.number)
        (last, lasts[topic]) = (batches.count, batches.count)
        batches.append(batch)
      }
      if let last, fits(event, batches[last]) {
        batches[last].sent.body += event.body
        batches[last].count += 1
      } else {
        lasts[topic] = batches.count
        batches.append((event, 1))
      }
    }
    if !reopened.isEmpty { removeAll { reopened.contains($0.number) } }
    return batches.map(\.sent)
  }

  /// Divides a topic's first batch. The later ones get new numbers, so that they stay behind it.
  mutating func halve(_ number: UInt64, nowMs: UInt64) {
    guard let first: OutgoingMessage = messages.first(where: { $0.number == number })?.sent else {
      return
    }
    let batches: [Message] = messages.filter {
      $0.sent.role == .events && $0.sent.receiver == first.receiver
    }
    let events: [[UInt8]] = first.events
    let length: Int = events.prefix(events.count / 2).reduce(0) { $0 + 4 + $1.count }
    var halves: [OutgoingMessage] = [first, first]
    halves[0].body.removeSubrange(length...)
    halves[1].body.removeSubrange(..<length)
    for sent in halves + batches.dropFirst().map(\.sent) { append(sent, nowMs: nowMs) }
    let former = Set(batches.map(\.number))
    removeAll { former.contains($0.number) }
    messages.sort { $0.order < $1.order }
  }

  /// Any of its batches may have been published.
  mutating func closeBatches() {
    for index in messages.indices where messages[index].isOpen { messages[index].isOpen = false }
  }

  func contains(_ number: UInt64) -> Bool { messages.contains { $0.number == number } }

  /// Returns the new message. A journal has no changes within a message.
  @discardableResult
  mutating func replace(_ number: UInt64, by next: OutgoingMessage, nowMs: UInt64) -> Message {
    assert(contains(number))
    append(next, nowMs: nowMs)
    let added: Message = messages[messages.count - 1]
    removeAll { $0.number == number }
    messages.sort { $0.order < $1.order }
    return added
  }

  /// The effect or result is due now, and has lost no runs.
  @discardableResult
  mutating func renew(_ effect: Message, nowMs: UInt64) -> Message {
    var next: OutgoingMessage = effect.sent
    next.progress?.runs = nil
    return replace(effect.number, by: next, nowMs: nowMs)
  }

  private mutating func append(_ sent: OutgoingMessage, nowMs: UInt64) {
    sentMs = max(sentMs, nowMs)
    var stored: OutgoingMessage = sent
    stored.delayMs = 0
    let dueMs: UInt64 = sentMs + sent.delayMs
    append(Message(number: nextNumber, dueMs: dueMs, sent: stored, isOpen: sent.role == .events))
    nextNumber += 1
  }

  private mutating func append(_ message: Message) {
    messages.append(message)
    byteCount += message.sent.byteCount
    if let id: String = message.sent.timerID, timers[id]?.number ?? 0 < message.number {
      timers[id] = Timer(message.sent, number: message.number)
    }
  }

  mutating func removeAll(where isRemoved: (Message) -> Bool) {
    var removed: [Message] = []
    messages.removeAll { message in
      guard isRemoved(message) else { return false }
      removed.append(message)
      return true
    }
    guard !isEmpty else {
      self = EntityOutbox()
      return
    }
    for message in removed {
      byteCount -= message.sent.byteCount
      if let id: String = message.sent.timerID, timers[id]?.number == message.number {
        timers[id] = nil
      }
    }
  }

  /// For a description, which has the errors that only the owner's memory knows.
  mutating func note(errors: (_ number: UInt64) -> String?) {
    messages = messages.map { message in
      var sent: OutgoingMessage = message.sent
      sent.note(error: errors(message.number))
      return Message(number: message.number, dueMs: message.dueMs, sent: sent)
    }
  }

  /// Tells the messages that the receiver has handled when it is at that position.
  func isHandled(by receiver: EntityName, at position: Position) -> (Message) -> Bool {
    { [life] in
      life == position.life && $0.number < position.horizon
        && $0.order <= (position.dueMs, position.number) && $0.sent.receiver == receiver
    }
  }

  /// Those that an earlier state of this outbox didn't have yet.
  func added(since former: EntityOutbox) -> [Message] {
    guard life == former.life else { return messages }
    return nextNumber == former.nextNumber ? [] : messages.filter { $0.number >= former.nextNumber }
  }

  // MARK: In a journal

  func writeChanges(since former: EntityOutbox, to writer: inout ByteWriter) {
    for number in [life, nextNumber, sentMs] { writer.put(number) }
    let added: [Message] = added(since: former)
    var removed: [UInt64] = []
    if life == former.life, messages.count - added.count < former.messages.count {
      let kept = Set(messages.map(\.number))
      removed = former.messages.map(\.number).filter { !kept.contains($0) }
    }
    writer.put(UInt16(removed.count))
    for number in removed { writer.put(number) }
    writer.put(UInt16(added.count))
    for message in added {
      writer.put(message.number)
      writer.put(message.dueMs)
      message.sent.write(to: &writer)
    }
  }

  /// Removals are only noted, so that a journal of many changes takes one pass: see `settle`.
  mutating func readChanges(
    _ reader: inout ByteReader, removed: inout Set<UInt64>
  ) throws(MalformedBytes) {
    let next: UInt64 = try reader.long()
    if next != life { (self, removed) = (EntityOutbox(), []) }
    (life, nextNumber, sentMs) = try (next, reader.long(), reader.long())
    for _ in 0..<(try reader.short()) { removed.insert(try reader.long()) }
    for _ in 0..<(try reader.short()) {
      let (number, dueMs): (UInt64, UInt64) = try (reader.long(), reader.long())
      append(Message(number: number, dueMs: dueMs, sent: try OutgoingMessage(&reader)))
    }
  }

  /// Follows the last change that was read.
  mutating func settle(removed: Set<UInt64>) {
    removeAll { removed.contains($0.number) }
    mayBeRestored = true
    messages.sort { $0.order < $1.order }
  }
}

extension EntityOutbox.Position {
  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    try self.init(
      life: reader.long(), horizon: reader.long(), dueMs: reader.long(), number: reader.long())
  }

  func write(to writer: inout ByteWriter) {
    for word in [life, horizon, dueMs, number] { writer.put(word) }
  }
}
