import AloftAtomics
import AloftEngine
import AloftMembership

/// A message that a step has sent, before it is stored.
package struct OutgoingMessage: Sendable {
  /// The first one of a fetch has to fit into its answer, whatever that has room for.
  package static var bytesMax: Int { 64 << 10 }

  package let receiver: EntityName
  package let body: [UInt8]
  package let delayMs: UInt64

  package init(to receiver: EntityName, _ body: [UInt8], delayMs: UInt64) throws(EntityError) {
    guard body.count <= Self.bytesMax else {
      throw EntityError(
        .limit, "a message that is sent must have at most \(Self.bytesMax) bytes, not \(body.count)"
      )
    }
    // Thousands of years are as good as more, and their sum with the time doesn't overflow.
    (self.receiver, self.body, self.delayMs) = (receiver, body, min(delayMs, 1 << 48))
  }

  package init(to receiver: EntityName, _ body: [UInt8], after: Duration) throws(EntityError) {
    try self.init(to: receiver, body, delayMs: UInt64(max(0, after.milliseconds)))
  }

  /// What it takes of an outbox.
  var byteCount: Int { Self.byteCount(of: body, to: receiver) }

  static func byteCount(of body: [UInt8], to receiver: EntityName) -> Int {
    21 + receiver.bytes.count + body.count
  }
}

/// What a step may still add to its entity's outbox.
package struct OutboxRoom: Sendable {
  private static var bytesMax: Int { 128 << 10 }
  /// With the largest state, the receipts and the cursors, this fits into the largest session.
  private static var reserveBytesMin: Int { 80 << 10 }

  private var usedBytes: Int = 0
  private var stateBytes: Int = 0
  /// The limits of the request that is being handled.
  private var bytesMax: (atOnce: Int, delayed: Int) = (Self.bytesMax, Self.bytesMax)

  /// That of an empty outbox.
  package init() {}

  init(usedBytes: Int, stateBytes: Int) {
    (self.usedBytes, self.stateBytes) = (usedBytes, stateBytes)
  }

  /// A message that is handled frees room in its sender's outbox. So its answers may use all that
  /// the record has room for, and two entities whose outboxes calls have filled don't wait for each
  /// other. A timer may always replace itself.
  func left(for item: BatchInput.Item) -> OutboxRoom {
    var room: OutboxRoom = self
    room.bytesMax = (Self.bytesMax, Self.bytesMax)
    guard item.sender != nil else { return room }
    room.bytesMax.atOnce += Self.reserveBytesMin + EntityRecord.stateBytesMax - stateBytes
    room.bytesMax.delayed = max(Self.bytesMax, usedBytes)
    room.usedBytes -= item.freedBytes
    return room
  }

  package mutating func take(_ message: OutgoingMessage) throws(EntityError) {
    let most: Int = message.delayMs == 0 ? bytesMax.atOnce : bytesMax.delayed
    guard usedBytes + message.byteCount <= most else {
      throw EntityError(
        .limit,
        "the entity's outbox has \(usedBytes) of at most \(most) bytes, and no room for "
          + "\(message.byteCount) more: try again when messages have arrived, or remove some")
    }
    usedBytes += message.byteCount
  }
}

/// The messages that an entity has sent, until their receivers have acknowledged them.
struct EntityOutbox {
  struct Message {
    let number: UInt64
    let dueMs: UInt64
    let sent: OutgoingMessage

    var order: (UInt64, UInt64) { (dueMs, number) }
  }

  /// A fetched message, and with it all that came before it for its receiver.
  struct Position: Hashable {
    let life: UInt64
    /// The outbox's next number at the fetch. A later message may be due earlier.
    let horizon: UInt64
    let dueMs: UInt64
    let number: UInt64
  }

  /// In the order in which they are due.
  private(set) var messages: [Message] = []
  /// The number of its first message, or 0 while it is empty. It is random, so that an outbox that
  /// was emptied or removed needn't remember anything, and no old position applies to the next.
  private(set) var life: UInt64 = 0
  private(set) var nextNumber: UInt64 = 0
  /// Of the last message. A new owner's clock may be a little behind it.
  private var sentMs: UInt64 = 0
  private(set) var byteCount: Int = 0

  var isEmpty: Bool { messages.isEmpty }

  mutating func add(_ sent: [OutgoingMessage], nowMs: UInt64, random: () -> UInt64) {
    guard !sent.isEmpty else { return }
    if isEmpty {
      // Readers of JSON keep numbers of this size exact.
      life = random() >> 13 | 1
      nextNumber = life
    }
    sentMs = max(sentMs, nowMs)
    for each in sent {
      let dueMs: UInt64 = sentMs + (each.delayMs == 0 ? 0 : each.delayMs + 1)
      append(Message(number: nextNumber, dueMs: dueMs, sent: each))
      nextNumber += 1
    }
    messages.sort { $0.order < $1.order }
  }

  private mutating func append(_ message: Message) {
    messages.append(message)
    byteCount += message.sent.byteCount
  }

  mutating func removeAll(where isRemoved: (Message) -> Bool) {
    messages.removeAll(where: isRemoved)
    byteCount = messages.reduce(0) { $0 + $1.sent.byteCount }
    if isEmpty { self = EntityOutbox() }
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
      message.sent.receiver.write(to: &writer)
      writer.put(counted: message.sent.body)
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
      let receiver = try EntityName(&reader)
      guard let body: [UInt8] = try reader.counted(),
        let sent = try? OutgoingMessage(to: receiver, body, delayMs: 0)
      else { throw MalformedBytes() }
      append(Message(number: number, dueMs: dueMs, sent: sent))
    }
  }

  /// Follows the last change that was read.
  mutating func settle(removed: Set<UInt64>) {
    removeAll { removed.contains($0.number) }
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
