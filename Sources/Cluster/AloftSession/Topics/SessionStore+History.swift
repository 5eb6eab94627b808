internal import AloftMembership

/// An outbox as a history: `publishAll` and `writeTopic` drop the oldest events where `publish`
/// would be refused, and remember a key for as long as its events.
///
/// No operation of a topic changes its session's version, from which its epoch is made.
extension SessionStore {
  /// In the size of an image's events: their keys follow them.
  static var hasEventKeysBit: UInt32 { 1 << 31 }

  @inline(never)
  func publishAll(_ view: OperationView, _ number: UInt32, _ own: UInt64) -> Evaluation {
    guard let all = unsafe PublicationView.all(in: view.body, of: view.head.kind) else {
      return unchanged(number, .malformed)
    }
    // Before the fifth form, a session that had taken a topic's name became that topic.
    let isAdopted: Bool = !histories.isTopic(number) && hasTopicName(number)
    let isForTopic: Bool =
      view.head.kind == .writeTopic || isAdopted && view.form >= EntryForm.fifth
    if isForTopic, !histories.isTopic(number) { return unchanged(number, .unknown) }
    if let earlier = earlierOutcome(of: all, number) { return Evaluation(earlier, .none, number) }
    let countMax: Int = isForTopic ? Int(records[number].outboxEventsMax) / 8 : .max
    let bytesMax: Int = isForTopic ? Int(records[number].outboxBytesMax) / 8 : .max
    var (count, events, bytes): (Int, Int, Int) = (0, 0, 0)
    for one in all {
      (events, bytes) = (events + one.count, bytes + one.byteCount)
      // An operation that overran the history would be a gap even for the quickest reader.
      if count > 0, events > countMax || bytes > bytesMax || isKnown(one, number) { break }
      if let refusal: SessionOutcome = add(one, number, version: own, seconds: view.seconds) {
        if count == 0 { return Evaluation(refusal, .none, number) }
        break
      }
      count += 1
    }
    if isAdopted { makeTopic(number, ageSeconds: 0) }
    recount(number)
    let receipt = PublicationReceipt(count: count, lastEvent: records[number].nextEvent - 1)
    let result: SessionResult = .receipt(receipt)
    watched.add(view.head.id)
    if view.head.key != 0 { remember(number, view.head.key, version: own, result.rawValue) }
    let outcome = SessionOutcome(.done, version: records[number].version, result: result)
    return Evaluation(outcome, .published, number)
  }

  /// Nil unless the key of the first publication is known.
  func earlierOutcome(of all: [PublicationView], _ number: UInt32) -> SessionOutcome? {
    let version: UInt64 = records[number].version
    var receipt = PublicationReceipt(count: 0, lastEvent: 0)
    for one in all {
      let finding: CallerKeys.Finding = find(one.key, number)
      if case .keyAlone = finding, receipt.count == 0 {
        return SessionOutcome(because: .outcomeForgotten)
      }
      guard case .entry(let entry) = finding else { break }
      let isSame: Bool = KeyFingerprint.isRepetition(
        one.fingerprint, of: entry.fingerprint, isStrict: one.isStrict)
      if receipt.count == 0, !isSame {
        return SessionOutcome(because: .keyTaken(lastEvent: entry.number), version: version)
      }
      guard isSame, receipt.count == 0 || entry.number == receipt.lastEvent + UInt64(one.count)
      else { break }
      receipt = PublicationReceipt(count: receipt.count + 1, lastEvent: entry.number)
    }
    if receipt.count == 0 { return nil }
    return SessionOutcome(.repeated, version: version, result: .receipt(receipt))
  }

  /// That of the publication with this key, whose events may be gone.
  package func proof(of key: UInt64, _ ref: SessionRef) -> CursorProof? {
    guard case .entry(let entry) = find(key, ref.number) else { return nil }
    return CursorProof(key: key, fingerprint: entry.fingerprint, lastEvent: entry.number)
  }

  private func find(_ key: UInt64, _ number: UInt32) -> CallerKeys.Finding {
    if let entry: EventKeys.Entry = histories[number]?.keys.entry(of: key) {
      return .entry(CallerKeys.Entry(entry))
    }
    return callerKeys[number]?.find(key) ?? .nothing
  }

  private func isKnown(_ publication: PublicationView, _ number: UInt32) -> Bool {
    if case .nothing = find(publication.key, number) { false } else { true }
  }

  /// Stores all of it and returns nil, or changes nothing and says why.
  private func add(
    _ publication: PublicationView, _ number: UInt32, version: UInt64, seconds: UInt32
  ) -> SessionOutcome? {
    let countMax: Int = Int(records[number].outboxEventsMax) - publication.count
    let bytesMax: Int = Int(records[number].outboxBytesMax) - publication.byteCount
    guard countMax >= 0, bytesMax >= 0 else {
      let limit = UInt64(records[number].outboxBytesMax)
      return SessionOutcome(because: .tooLarge(limit: limit), version: records[number].version)
    }
    if let refusal: SessionOutcome = changeState(publication, number) { return refusal }
    capture(number)
    trim(number, toCount: countMax, bytes: bytesMax)
    unsafe publication.forEachEvent { unsafe addEvent(number, $0) }
    let history: EventHistory = histories.make(number)
    history.keys.append(
      EventKeys.Entry(
        key: publication.key, lastEvent: records[number].nextEvent - 1, version: version,
        seconds: history.topic == nil ? 0 : seconds, fingerprint: publication.fingerprint))
    addBytes(number, EventKeys.entryBytes)
    dropEventKeys(number, seconds: seconds)
    return nil
  }

  func trim(_ number: UInt32, toCount countMax: Int, bytes bytesMax: Int) {
    while case let count = Int(records[number].eventCount),
      count > countMax || outboxBytes(number) - 4 * count > bytesMax
    {
      trim(number, through: records[number].firstEvent)
    }
  }

  /// Drops the keys whose events are gone. Those of callers stay elsewhere for their time.
  func dropEventKeys(_ number: UInt32, seconds: UInt32) {
    histories[number]?.keys.drop(before: records[number].firstEvent) { entry in
      addBytes(number, -EventKeys.entryBytes)
      guard entry.fingerprint != 0,
        UInt64(entry.seconds) + Upkeep.keySecondsMax > UInt64(seconds)
      else { return }
      callerKeys.add(CallerKeys.Entry(entry), to: number, keeping: 0)
    }
  }

  // MARK: Beginning and end

  /// Called for a session without room for a state that has just been created.
  func beginTopic(_ number: UInt32, ageSeconds: UInt32?) {
    guard hasTopicShape(number), !records[number].id.isLocal else { return }
    makeTopic(number, ageSeconds: ageSeconds ?? 0)
    recount(number)
  }

  /// Called for a session that is read from a snapshot, with the keys that it has there.
  @inline(__always)
  func restoreHistory(_ keys: EventKeys?, _ number: UInt32) {
    guard let keys else {
      return records[number].stateMax == 0 ? beginTopic(number, ageSeconds: nil) : ()
    }
    histories.make(number).keys = keys
    addBytes(number, keys.entries.count * EventKeys.entryBytes)
    if hasTopicName(number), !records[number].id.isLocal { makeTopic(number, ageSeconds: 0) }
    recount(number)
  }

  private func makeTopic(_ number: UInt32, ageSeconds: UInt32) {
    histories.makeTopic(number, ageSeconds: ageSeconds)
  }

  @inline(__always)
  func freeHistory(_ number: UInt32) {
    guard let history: EventHistory = histories[number] else { return }
    addBytes(number, -history.keys.entries.count * EventKeys.entryBytes)
    histories.remove(number)
  }

  /// Called after each change of a session that may be a topic.
  @inline(__always)
  func recount(_ number: UInt32) {
    if let history: EventHistory = histories[number] { recount(history, number) }
  }

  @inline(never)
  private func recount(_ history: EventHistory, _ number: UInt32) {
    guard history.topic != nil else { return }
    histories.note(
      history, of: number,
      bytes: outboxBytes(number) + history.keys.entries.count * EventKeys.entryBytes,
      stateBytes: Int(records[number].stateLength), isSpare: isSpare(history, number))
  }

  private func isSpare(_ history: EventHistory, _ number: UInt32) -> Bool {
    guard let topic: EventHistory.Topic = history.topic else { return false }
    return records[number].stateLength == 0 && records[number].idleMs != 0
      && !topic.hasChosenHistory && !topic.hasChosenTimeout
  }

  /// Whether a topic would lose nothing but its epoch if it were removed. All nodes must agree on
  /// this, so it doesn't depend on when the topic was last counted.
  func isEmptyTopic(_ number: UInt32) -> Bool {
    guard let history: EventHistory = histories[number] else { return false }
    return isSpare(history, number) && records[number].eventCount == 0
      && history.keys.entries.isEmpty && callerKeys[number] == nil
  }
}

extension CallerKeys.Entry {
  fileprivate init(_ entry: EventKeys.Entry) {
    self.init(
      key: entry.key, version: entry.version, number: entry.lastEvent,
      fingerprint: entry.fingerprint, seconds: entry.seconds)
  }
}

extension SessionOwner {
  /// The answer to a publication that may have been done since that entry; nil if it can be
  /// submitted without being done twice.
  func repeatedPublication(
    _ head: OperationHead, _ body: UnsafeRawBufferPointer, since: UInt64
  ) -> SessionOutcome? {
    let number: UInt32 = store.number(of: head.id)
    guard number != 0, store.principal(of: number) == head.principal,
      store.answer(number, to: head.key) == nil,
      let all = unsafe PublicationView.all(in: body, of: head.kind)
    else { return nil }
    if let earlier = store.earlierOutcome(of: all, number) { return repeated(earlier, of: number) }
    let dropped: UInt64 = store.histories[number]?.keys.droppedVersion ?? 0
    if dropped >> SessionStore.versionShift > since {
      return SessionOutcome(because: .unresolvable)
    }
    // If the first attempt is in flight, the operation's own key must outlast those behind it.
    let isCrowded: Bool = store.records[number].inFlight > store.records[number].keysMax
    return isCrowded ? SessionOutcome(.uncertain) : nil
  }
}
