/// An entity's outbox as its step sees it: what may still be added, and which timers are set.
package struct OutboxRoom: Sendable {
  private static var bytesMax: Int { 128 << 10 }
  /// With the largest state, the receipts and the cursors, this fits into the largest session.
  private static var reserveBytesMin: Int { 80 << 10 }
  /// Effects leave so much free, so that one of them always has room for its result.
  private static var resultBytes: Int { 2 * EffectResult.outputBytesMax }

  /// Nil if its timers aren't known.
  private var entity: EntityName?
  /// Whether the cluster writes format version 9.
  private var storesCauses: Bool = true
  /// Nil unless a stored message is being handled.
  private var lineage: CauseLineage?
  private var usedBytes: Int = 0
  private var stateBytes: Int = 0
  /// The limits of the request that is being handled.
  private var bytesMax: (atOnce: Int, delayed: Int) = (Self.bytesMax, Self.bytesMax)
  private var storedTimers: [String: EntityOutbox.Timer] = [:]
  /// Nil for those that are gone. Each request copies these, so they are apart from the many.
  private var changedTimers: [String: EntityOutbox.Timer?] = [:]

  /// That of an empty outbox.
  package init() {}

  init(of entity: EntityName, _ record: EntityRecord, storesCauses: Bool) {
    (self.entity, self.storesCauses) = (entity, storesCauses)
    (usedBytes, stateBytes) = (record.outbox.byteCount, record.state.count)
    storedTimers = record.outbox.timers
  }

  /// All that a record with such a state has room for.
  static func bytesMax(stateBytes: Int) -> Int {
    bytesMax + reserveBytesMin + EntityRecord.stateBytesMax - stateBytes
  }

  /// A message that is handled frees room in its sender's outbox. So its answers may use all that
  /// the record has room for, and two entities whose outboxes calls have filled don't wait for each
  /// other. A timer may always replace itself.
  func left(for item: BatchInput.Item) -> OutboxRoom {
    var room: OutboxRoom = self
    room.bytesMax = (Self.bytesMax, Self.bytesMax)
    room.lineage = item.cause.map(CauseLineage.init)
    guard item.sender != nil else { return room }
    room.bytesMax = (Self.bytesMax(stateBytes: stateBytes), max(Self.bytesMax, usedBytes))
    if storesCauses, item.lacksStoredCause { room.bytesMax.delayed += CauseID.byteCount }
    room.usedBytes -= item.freedBytes
    if let id: String = item.timerID, timer(id)?.number == item.number {
      room.changedTimers.updateValue(nil, forKey: id)
    }
    return room
  }

  /// Whether an earlier request of the batch has cancelled or replaced this timer.
  func isWithdrawn(_ item: BatchInput.Item) -> Bool {
    item.timerID.map { changedTimers[$0] != nil } ?? false
  }

  private func timer(_ id: String) -> EntityOutbox.Timer? { changedTimers[id] ?? storedTimers[id] }

  /// The IDs of the timers that the entity has set for itself.
  var ownTimers: [String] {
    let all: Set<String> = Set(storedTimers.keys).union(changedTimers.keys)
    return all.filter { timer($0).map { $0.receiver == entity } ?? false }.sorted()
  }

  var hasOwnTimers: Bool {
    if changedTimers.isEmpty, storedTimers.isEmpty { return false }
    return changedTimers.values.contains { $0 != nil && $0?.receiver == entity }
      || storedTimers.contains { $1.receiver == entity && changedTimers[$0] == nil }
  }

  /// The ID of this entity's effect with a key of the program's.
  func id(of effect: OutgoingMessage, key: String) -> String {
    CauseID(key: key, caseName: effect.labels?.caseName ?? "", of: entity).text
  }

  private mutating func identified(_ given: OutgoingMessage) -> OutgoingMessage {
    var sent: OutgoingMessage = given
    if sent.role == .effect, sent.id == nil { sent.id = lineage?.next(for: sent, of: entity).text }
    if !storesCauses {
      sent.removeCausalParts()
    } else if sent.role == .message {
      sent.cause = lineage?.next(for: sent, of: entity) ?? .unassigned
    }
    return sent
  }

  /// Returns the message as it is to be stored, or nil if it changes nothing.
  mutating func take(_ given: OutgoingMessage) throws(EntityError) -> OutgoingMessage? {
    let message: OutgoingMessage = identified(given)
    let replaced: EntityOutbox.Timer? = message.timerID.flatMap(timer)
    var next: Int = usedBytes - (replaced?.byteCount ?? 0)
    var added: EntityOutbox.Timer?
    if message.role == .cancellation {
      if replaced == nil { return entity == nil ? message : nil }
    } else {
      var most: Int = message.delayMs == 0 ? bytesMax.atOnce : bytesMax.delayed
      if message.role == .effect { most = max(Self.bytesMax, most - Self.resultBytes) }
      next += message.byteCount
      guard next <= most || next <= usedBytes else {
        throw EntityError(
          .limit,
          "the entity's outbox has \(usedBytes) of at most \(most) bytes, and no room for "
            + "\(message.byteCount) more: try again when messages have arrived, or remove some")
      }
      added = EntityOutbox.Timer(message, number: 0)
    }
    usedBytes = next
    if let id: String = message.timerID { changedTimers.updateValue(added, forKey: id) }
    return message
  }
}
