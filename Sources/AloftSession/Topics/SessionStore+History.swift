internal import AloftMembership

/// An outbox as a history: `publishAll` drops the oldest events where `publish` would be refused,
/// and remembers a key for as long as its events.
extension SessionStore {
  /// In the size of an image's events: their keys follow them.
  static var hasEventKeysBit: UInt32 { 1 << 31 }

  @inline(never)
  func publishAll(_ view: OperationView, _ number: UInt32, _ own: UInt64) -> Evaluation {
    let version: UInt64 = records[number].version
    guard let all = unsafe PublicationView.all(in: view.body) else {
      return Evaluation(SessionOutcome(.malformed, version: version), .none, number)
    }
    if let earlier = earlierOutcome(of: all, number) { return Evaluation(earlier, .none, number) }
    guard fits(all[0], number) else {
      let limit = UInt64(records[number].outboxBytesMax)
      return Evaluation(SessionOutcome(.tooLarge, version: version, number: limit), .none, number)
    }
    capture(number)
    var count: Int = 0
    for one in all {
      guard fits(one, number), eventKeys[number]?.lastEvent(of: one.key) == nil else { break }
      add(one, number, version: own)
      count += 1
    }
    let receipt = PublicationReceipt(count: count, lastEvent: records[number].nextEvent - 1)
    watched.add(view.head.id)
    if view.head.key != 0 { remember(number, view.head.key, version: own, receipt.number) }
    let outcome = SessionOutcome(.done, version: version, number: receipt.number)
    return Evaluation(outcome, .published, number)
  }

  /// Nil unless the first publication is in the history.
  func earlierOutcome(of all: [PublicationView], _ number: UInt32) -> SessionOutcome? {
    guard let keys = eventKeys[number], let last = keys.lastEvent(of: all[0].key) else {
      return nil
    }
    var receipt = PublicationReceipt(count: 1, lastEvent: last)
    for one in all.dropFirst() {
      guard keys.lastEvent(of: one.key) == receipt.lastEvent + UInt64(one.count) else { break }
      receipt.count += 1
      receipt.lastEvent += UInt64(one.count)
    }
    return SessionOutcome(.repeated, version: records[number].version, number: receipt.number)
  }

  private func fits(_ publication: PublicationView, _ number: UInt32) -> Bool {
    publication.count <= Int(records[number].outboxEventsMax)
      && publication.byteCount <= Int(records[number].outboxBytesMax)
  }

  private func add(_ publication: PublicationView, _ number: UInt32, version: UInt64) {
    let countMax: Int = Int(records[number].outboxEventsMax) - publication.count
    let bytesMax: Int = Int(records[number].outboxBytesMax) - publication.byteCount
    while case let count = Int(records[number].eventCount),
      count > countMax || outboxBytes(number) - 4 * count > bytesMax
    {
      trim(number, through: records[number].firstEvent)
    }
    unsafe publication.forEachEvent { unsafe addEvent(number, $0) }
    let entry = EventKeys.Entry(
      key: publication.key, lastEvent: records[number].nextEvent - 1, version: version)
    eventKeys[number, default: EventKeys()].append(entry)
    let dropped: Int = eventKeys[number]?.drop(before: records[number].firstEvent) ?? 0
    addBytes(number, (1 - dropped) * EventKeys.entryBytes)
  }

  func setEventKeys(_ keys: EventKeys?, _ number: UInt32) {
    let growth: Int = (keys?.entries.count ?? 0) - (eventKeys[number]?.entries.count ?? 0)
    eventKeys[number] = keys
    addBytes(number, growth * EventKeys.entryBytes)
  }

  @inline(__always)
  func freeEventKeys(_ number: UInt32) {
    if !eventKeys.isEmpty { setEventKeys(nil, number) }
  }
}

extension SessionOwner {
  /// The answer to a `publishAll` that may have been done since that entry; nil if it can be
  /// submitted without being done twice.
  func repeatedPublication(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, since: UInt64
  ) -> SessionOutcome? {
    let number: UInt32 = store.number(of: head.id)
    guard number != 0, store.principal(of: number) == head.principal,
      store.answer(number, to: head.key) == nil, let all = unsafe PublicationView.all(in: body)
    else { return nil }
    if let earlier = store.earlierOutcome(of: all, number) { return repeated(earlier, of: number) }
    let dropped: UInt64 = store.eventKeys[number]?.droppedVersion ?? 0
    if dropped >> SessionStore.versionShift > since { return SessionOutcome(.uncertain, number: 1) }
    // If the first attempt is in flight, the operation's own key must outlast those behind it.
    let isCrowded: Bool = store.records[number].inFlight > store.records[number].keysMax
    return isCrowded ? SessionOutcome(.uncertain) : nil
  }
}
