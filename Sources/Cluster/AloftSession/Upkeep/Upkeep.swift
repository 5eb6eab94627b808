import AloftAtomics
internal import AloftMembership

/// What an owner does for its sessions without a request: it drops the oldest events when memory is
/// short, drops events, keys and writers for their age, and stores when logins were last used.
///
/// All of that goes through the log, a bounded part at each tick. One thread, as for the owner.
package final class Upkeep {
  /// Goes over all records, a part at each tick, and then pauses.
  private struct Sweep {
    let recordsPerTick: UInt32
    let periodMs: UInt64
    private var next: UInt32 = 1
    private var dueAtMs: UInt64 = 0

    init(recordsPerTick: UInt32, periodMs: UInt64) {
      (self.recordsPerTick, self.periodMs) = (recordsPerTick, periodMs)
    }

    var isUnderWay: Bool { next != 1 }

    mutating func abandonPass() { next = 1 }

    /// Whether the next part is the first of a pass.
    func isBeginning(nowMs: UInt64) -> Bool { next == 1 && nowMs >= dueAtMs }

    mutating func advance(upTo last: UInt32, nowMs: UInt64) -> Range<UInt32> {
      if next == 1 {
        guard nowMs >= dueAtMs else { return 1..<1 }
        dueAtMs = nowMs + periodMs
      }
      let part: Range<UInt32> = min(next, last + 1)..<min(next + recordsPerTick, last + 1)
      next = part.upperBound > last ? 1 : part.upperBound
      return part
    }
  }

  /// Callers' keys stay for the first time at least, and for the second while they have room.
  package static let keySecondsMin: UInt64 = 120
  package static let keySecondsMax: UInt64 = 600
  /// A caller repeats a write when the session is served again, however long that has taken. So no
  /// key is dropped for this time after a change of owner, or an outage of the second length.
  private static let returnMs: UInt64 = 60_000
  private static let outageMs: Int = 5_000
  /// A login in steady use costs one write in this time.
  private static let useIntervalMs: UInt64 = 15 * 60_000
  private static let inFlightMax: Int = 1_024
  /// The publications and keys that one tick's operations drop, which takes about 2 ms.
  private static let droppedMax: Int = 8_192
  /// If nothing gives way for this long, writes are refused instead of waiting for that.
  private static let stallMs: UInt64 = 5_000

  /// The number of events that it has dropped because memory was short.
  package private(set) var evictedEvents: UInt64 = 0
  /// The number of records that the sweep for last uses has visited.
  package private(set) var sweptRecords: Int = 0
  /// Whether histories are over their budget, and no owner has dropped any for some time.
  private(set) var isStalled: Bool = false
  private var inFlight: Int = 0
  /// A write has found the memory full, and the other owners haven't been told.
  private var hasNewShortage: Bool = false
  private var progress: (trims: UInt64, atMs: UInt64) = (0, 0)
  private var writers = WriterSweep(quietSeconds: keySecondsMin, needsSeveral: true)
  /// These wait longer, or each write of a usual login would cost a second operation.
  private var loneWriters = WriterSweep(quietSeconds: 3_600, needsSeveral: false)
  private var emptyTopics = Sweep(recordsPerTick: 1_024, periodMs: 1_000)
  private var uses = Sweep(recordsPerTick: 256, periodMs: 60_000)

  /// Whether the next tick goes on with something.
  var isUnderWay: Bool {
    inFlight > 0 || hasNewShortage || uses.isUnderWay || emptyTopics.isUnderWay
      || writers.isUnderWay || loneWriters.isUnderWay
  }

  func tick(at owner: SessionOwner) {
    let store: SessionStore = owner.store
    if hasNewShortage {
      store.histories.isShort = true
    } else if HistoryBudget(store).isPlentiful {
      store.histories.isShort = false
    }
    let budget = HistoryBudget(store)
    if !budget.isShortOfRecords { emptyTopics.abandonPass() }
    if budget.excess == 0 || progress.trims != store.histories.trims {
      progress = (store.histories.trims, owner.nowMs)
    }
    isStalled = owner.nowMs > progress.atMs + Self.stallMs
    // What is in flight would be decided a second time.
    guard inFlight == 0, owner.isServing, owner.isClockSet else { return }
    if hasNewShortage { announceShortage(at: owner) }
    if budget.excess > 0 { evict(budget.excess, at: owner) }
    if budget.isShortOfRecords {
      for number in emptyTopics.advance(upTo: store.records.last, nowMs: owner.nowMs)
      where store.isEmptyTopic(number) {
        removeIfUnused(number, at: owner)
      }
    }
    ageEvents(at: owner)
    ageKeys(at: owner)
    ageWriters(at: owner)
    sweepUses(at: owner)
  }

  /// One of its operations has come back from the log, or never will.
  func returned(_ operation: PendingOperation, at owner: SessionOwner) {
    inFlight -= 1
    assert(inFlight >= 0)
    if operation.number != 0 { owner.store.operationApplied(operation.number) }
  }

  private func isServed(_ number: UInt32, at owner: SessionOwner) -> Bool {
    let record: SessionRecord = owner.store.records[number]
    return record.isLinked && record.inFlight < .max && record.id.slot.map(owner.isReady) ?? true
  }

  private func propose(_ operation: UpkeepOperation, for number: UInt32, at owner: SessionOwner) {
    let record: SessionRecord = owner.store.records[number]
    // A topic's version says that it is still the same one.
    let head = OperationHead(
      kind: .upkeep, id: record.id, key: 0,
      expected: operation.lastEvent == 0 ? nil : record.version, principal: nil)
    var body = ByteWriter()
    operation.write(to: &body)
    unsafe body.withBytes { bytes in
      if record.id.isLocal {
        _ = owner.store.performUpkeep(unsafe OperationView(head, body: bytes), number)
      } else {
        inFlight += 1
        unsafe owner.add(head, bytes, number, token: 0, isAwaited: false)
      }
    }
  }

  // MARK: Pressure

  /// A write doesn't fit unless histories give way.
  func noteShortage() { hasNewShortage = true }

  /// The oldest events may all be other owners'. They learn of the shortage by an empty operation
  /// on any session, which changes nothing. On PostgreSQL each owner has a memory of its own.
  private func announceShortage(at owner: SessionOwner) {
    hasNewShortage = false
    guard !owner.slots.isPartitioned else { return }
    var number: UInt32?
    for slot in owner.slots.owned where number == nil && owner.isReady(slot) {
      owner.store.slots.forEach(Int(slot.rawValue)) { if isServed($0, at: owner) { number = $0 } }
    }
    if let number { propose(UpkeepOperation(), for: number, at: owner) }
  }

  /// Chooses the oldest publications of all topics in this node's memory, and drops those of its
  /// own. With the embedded log, each other owner makes the same choice and drops its part.
  private func evict(_ excess: Int, at owner: SessionOwner) {
    let store: SessionStore = owner.store
    var counts: [UInt32: Int] = [:]
    var (left, dropped): (Int, Int) = (excess, 0)
    for _ in 0..<Self.inFlightMax {
      guard left > 0, dropped < Self.droppedMax, let number: UInt32 = store.histories.byAge.first,
        let history: EventHistory = store.histories[number]
      else { break }
      let entries: ArraySlice<EventKeys.Entry> = history.keys.entries
      let each: Int = max(1, history.countedBytes / max(1, entries.count))
      // An eighth at a time, or each event would cost a second operation.
      let step: Int = max(1, min(entries.count / 8, (left + each - 1) / each))
      let count: Int = counts[number, default: 0] + step
      counts[number] = count
      (left, dropped) = (left - step * each, dropped + step)
      store.histories.byAge.set(number, key: entries.dropFirst(count).first?.version)
    }
    for (number, count) in counts.sorted(by: { $0.key < $1.key }) {
      store.recount(number)
      guard isServed(number, at: owner), let history: EventHistory = store.histories[number] else {
        continue
      }
      let (record, entries) = (store.records[number], history.keys.entries)
      let last: UInt64 =
        count < entries.count
        ? entries[entries.startIndex + count - 1].lastEvent : record.nextEvent - 1
      evictedEvents += (last + 1).saturatingMinus(record.firstEvent)
      propose(UpkeepOperation(lastEvent: last), for: number, at: owner)
    }
  }

  // MARK: Age

  /// Keys from before this time may go, unless their session has had too many; 0 while none may.
  private static func keyCutoff(at owner: SessionOwner) -> UInt32 {
    let outage: Range<UInt64>? = owner.outages.periods.last { $0.count >= outageMs }
    if let outage, owner.nowMs < outage.upperBound + returnMs { return 0 }
    let hasRoom: Bool = owner.store.callerKeys.passingBytes < owner.limits.memoryBytesMax / 16
    let seconds: UInt64 = hasRoom ? keySecondsMax : keySecondsMin
    return UInt32(clamping: (owner.clusterNowMs / 1_000).saturatingMinus(seconds))
  }

  /// When a closed session is removed, by the owner's clock. The key of its creation lasts as long
  /// as in an open session, because a late copy of that creation would otherwise reopen it.
  static func removalTime(of number: UInt32, at owner: SessionOwner) -> UInt64 {
    let store: SessionStore = owner.store
    if store.retired.contains(number) { return owner.localTime(store.records[number].deadline) }
    let usual: UInt64 = store.records[number].activeAt + owner.limits.closedRetentionMs
    guard let seconds: UInt32 = store.callerKeys[number]?.creationSeconds else { return usual }
    if keyCutoff(at: owner) == 0 { return owner.nowMs + returnMs }
    let keyEnd: UInt64 = owner.localTime((UInt64(seconds) + 1 + keySecondsMax) * 1_000)
    return max(usual, keyEnd, owner.handover(number).upperBound + returnMs)
  }

  private func ageEvents(at owner: SessionOwner) {
    let store: SessionStore = owner.store
    let now: UInt64 = owner.clusterNowMs / 1_000
    var left: Int = Self.droppedMax
    for number in store.histories.aging.takeDue(at: now, limit: Self.inFlightMax) {
      // It stays due until an operation has been applied, of whichever owner.
      store.histories.aging.set(number, to: left > 0 ? now + 1 : now)
      guard left > 0, isServed(number, at: owner),
        let history: EventHistory = store.histories[number], let age = history.topic?.ageSeconds
      else { continue }
      let old = history.keys.entries.prefix(left).prefix { UInt64($0.seconds) + UInt64(age) < now }
      guard let last: UInt64 = old.last?.lastEvent, last != 0 else { continue }
      left -= old.count
      propose(UpkeepOperation(lastEvent: last), for: number, at: owner)
    }
  }

  private func ageKeys(at owner: SessionOwner) {
    let store: SessionStore = owner.store
    let now: UInt64 = owner.clusterNowMs / 1_000
    guard now >= store.callerKeys.aging.earliest else { return }
    let keySeconds: UInt32 = Self.keyCutoff(at: owner)
    guard keySeconds != 0 else { return }
    var left: Int = Self.droppedMax
    for number in store.callerKeys.aging.takeDue(at: now, limit: Self.inFlightMax) {
      store.callerKeys.aging.set(number, to: left > 0 ? now + 1 : now)
      guard left > 0, mayForget(number, at: owner), let keys: CallerKeys = store.callerKeys[number],
        let oldest: UInt32 = keys.oldestSeconds
      else { continue }
      let cutoff: UInt32 =
        keys.hasRuns ? UInt32(clamping: now.saturatingMinus(Self.keySecondsMin)) : keySeconds
      guard UInt64(oldest) + Self.keySecondsMin / 8 < cutoff else { continue }
      left -= keys.entryCount
      propose(UpkeepOperation(keySeconds: cutoff), for: number, at: owner)
    }
  }

  private func ageWriters(at owner: SessionOwner) {
    guard !owner.isDiskLow, owner.storageWaitNs == 0, Self.keyCutoff(at: owner) != 0 else {
      return
    }
    var found: [(number: UInt32, index: UInt64)] = writers.advance(at: owner)
    if found.isEmpty { found = loneWriters.advance(at: owner) }
    for (number, index) in found where mayForget(number, at: owner) {
      propose(UpkeepOperation(writersIndex: index), for: number, at: owner)
    }
  }

  private func mayForget(_ number: UInt32, at owner: SessionOwner) -> Bool {
    isServed(number, at: owner) && owner.nowMs >= owner.handover(number).upperBound + Self.returnMs
  }

  /// As long as a closed session is remembered, a publish may still be repeated.
  private func removeIfUnused(_ number: UInt32, at owner: SessionOwner) {
    guard isServed(number, at: owner) else { return }
    let record: SessionRecord = owner.store.records[number]
    owner.dropStale(number)
    guard record.inFlight == 0, record.phase != .closed, owner.mayPropose,
      owner.store.records[number].attachment == 0,
      owner.lastUse(number) + owner.limits.closedRetentionMs <= owner.clusterNowMs,
      owner.returnEnd(record.id) <= owner.nowMs
    else { return }
    owner.propose(.remove, number, expected: record.version)
  }

  // MARK: The last use

  /// Visits the next records. A pass that finds all uses stored is the last until the next use, so
  /// an idle store costs nothing.
  private func sweepUses(at owner: SessionOwner) {
    let store: SessionStore = owner.store
    if uses.isBeginning(nowMs: owner.nowMs) {
      guard store.mayHaveUnstoredUses else { return }
      store.mayHaveUnstoredUses = false
    }
    let part: Range<UInt32> = uses.advance(upTo: store.records.last, nowMs: owner.nowMs)
    sweptRecords += part.count
    for number in part where isLogin(number, in: store) {
      // Attachments and other threads' reads use a session without the owner, and an operation of
      // the owner's own hides the use.
      let hiding: UInt8 = SessionRecord.cached | SessionRecord.ending
      if store.records[number].flags & hiding != 0 || store.isKeptAlive(number) {
        store.mayHaveUnstoredUses = true
      }
      guard let usedAtMs: UInt64 = unstoredUse(of: number, at: owner) else { continue }
      store.mayHaveUnstoredUses = true
      let isFarBehind: Bool = usedAtMs >= store.times[number].latestMs + Self.useIntervalMs
      let hasEndedLongAgo: Bool = owner.clusterNowMs >= usedAtMs + Self.useIntervalMs
      if isFarBehind || hasEndedLongAgo { storeUse(of: number, at: owner) }
    }
  }

  /// Whether the record is an open session of a principal, and in the log.
  private func isLogin(_ number: UInt32, in store: SessionStore) -> Bool {
    store.records[number].isLinked && store.records[number].phase != .closed
      && !store.records[number].id.isLocal && store.principal(of: number) != .anyone
  }

  private func unstoredUse(of number: UInt32, at owner: SessionOwner) -> UInt64? {
    guard let usedAtMs: UInt64 = owner.knownUse(number) else { return nil }
    // A use within a second of the creation, or of the stored one, is no news.
    return usedAtMs > owner.store.times[number].latestMs + 1_000 ? usedAtMs : nil
  }

  /// Stores the last use of a principal's session, which only this node knows so far.
  func storeUse(of number: UInt32, at owner: SessionOwner) {
    guard isLogin(number, in: owner.store), isServed(number, at: owner), !owner.isDiskLow,
      let usedAtMs: UInt64 = unstoredUse(of: number, at: owner)
    else { return }
    propose(UpkeepOperation(usedAtMs: usedAtMs), for: number, at: owner)
  }
}
