import AloftAtomics
import AloftMembership
import AloftSession

/// Finds the alarms and messages that are due in this node's slots.
///
/// It keeps one time for each slot, before which none of the slot's alarms is due, and then reads
/// the slot's sessions. So an alarm takes no memory beside its record, and a slot that comes from
/// another node needs no more than being due at once.
final class EntityAlarms {
  /// The slots of a group share a lower bound, so that a tick reads few times.
  private static var groupSize: Int { 128 }
  /// What is due is looked at again after this time, until it has succeeded.
  private static var recheckMs: UInt64 { 1_000 }
  private static var visitsPerTurn: Int { 4_096 }
  /// A call waits for its handler's loop behind no more alarms than this.
  private static var queuedMax: Int { 32 }
  /// For so long a scan waits at a kind that has its maximum of alarms. Then it passes that kind.
  private static var blockedMsMax: UInt64 { 500 }

  /// The alarms and messages that wait for their handlers' loops.
  var queuedCount: Int = 0
  var failureCount: UInt64 = 0
  private let owner: SessionOwner
  private var scan: SlotScan
  /// By slot and by group, in milliseconds of the cluster's clock. Empty until a kind is hosted.
  private var slotsDueMs: [UInt64] = []
  private var groupsDueMs: [UInt64] = []
  private var firstDueMs: UInt64 = .max
  private var patrolled: UInt16 = 0
  /// The scan has stopped at this one, whose kind has no room.
  private var blocked: SessionID?
  private var scanBeganMs: UInt64 = 0
  /// It isn't just a patrol.
  private var isScanDue: Bool = false
  /// By slot: since when this node has run all its alarms.
  private var servedSince: [UInt64] = []
  /// The greatest delays that the last scan has found, and the present one.
  private var delaysMs: (last: UInt64, present: UInt64, since: UInt64) = (0, 0, 0)
  /// How long the oldest message has been due. It counts until that must have been seen again.
  private(set) var messageDelay: (ms: UInt64, endMs: UInt64) = (0, 0)

  init(_ owner: SessionOwner) {
    self.owner = owner
    scan = SlotScan(of: owner)
  }

  /// The node hosts another kind.
  func begin(now: UInt64) {
    servedSince = Array(repeating: now, count: Slot.count)
    rescan()
  }

  /// Records may have changed without this node's workers.
  func rescan() {
    guard !servedSince.isEmpty else { return }
    slotsDueMs = Array(repeating: 0, count: Slot.count)
    groupsDueMs = Array(repeating: 0, count: Slot.count / Self.groupSize)
    firstDueMs = 0
  }

  func handle(_ event: SlotEvent) {
    guard !slotsDueMs.isEmpty, case .ready(let slot) = event else { return }
    servedSince[Int(slot.rawValue)] = owner.now
    scan.add(slot)
  }

  /// How long the oldest alarm that hasn't ended has been due, as of the last seconds.
  var delayMs: UInt64 { max(delaysMs.last, delaysMs.present) }

  /// Whether a further step that has no caller may begin.
  func hasRoom(_ writes: EntityWrites) -> Bool {
    queuedCount < Self.queuedMax && writes.hasRoomForAlarms
  }

  /// Whether a former owner, or this node's former process, may have begun what was due then.
  func mayHaveRun(dueMs: UInt64, of id: SessionID) -> Bool {
    dueMs <= owner.clock(now: servedSince[Int(id.place)]) ?? .max
  }

  func note(_ dueMs: UInt64, of id: SessionID) {
    let slot = Int(id.place)
    guard !slotsDueMs.isEmpty, dueMs < slotsDueMs[slot] else { return }
    slotsDueMs[slot] = dueMs
    groupsDueMs[slot / Self.groupSize] = min(groupsDueMs[slot / Self.groupSize], dueMs)
    firstDueMs = min(firstDueMs, dueMs)
  }

  /// The record is stored, or may be. The receivers of its due messages have been told.
  func note(_ record: EntityRecord, of id: SessionID, nowMs: UInt64, againInMs: UInt64? = nil) {
    let due: EntitySchedule = record.schedule
    if let ms: UInt64 = due.alarmMs ?? (due.deliveryMs == nil ? due.endMs : nil) {
      note(ms, of: id)
    }
    guard let ms: UInt64 = due.deliveryMs else { return }
    if ms <= nowMs {
      note(nowMs + (againInMs ?? recheckMs(for: record, of: id, nowMs: nowMs)), of: id)
    }
    if let next = record.outbox.messages.first(where: { $0.dueMs > nowMs }) {
      note(next.dueMs, of: id)
    }
  }

  /// Messages that have long been waiting at this node are announced less often.
  private func recheckMs(for record: EntityRecord, of id: SessionID, nowMs: UInt64) -> UInt64 {
    guard !servedSince.isEmpty, let dueMs: UInt64 = record.outbox.messages.first?.dueMs else {
      return Self.recheckMs
    }
    let sinceMs: UInt64 = max(dueMs, owner.clock(now: servedSince[Int(id.place)]) ?? 0)
    return min(max(Self.recheckMs, nowMs.saturatingMinus(sinceMs) / 4), 10 * Self.recheckMs)
  }

  func tick(nowMs: UInt64) {
    if scanBeganMs == 0 { scanBeganMs = nowMs }
    guard isDone else {
      // The alarms that it hasn't reached wait, too.
      let dueMs: UInt64 = isScanDue ? scanBeganMs : max(scanBeganMs, firstDueMs)
      delaysMs.present = max(delaysMs.present, nowMs.saturatingMinus(dueMs))
      return
    }
    (scanBeganMs, isScanDue) = (nowMs, firstDueMs <= nowMs)
    // Each alarm that is due is visited once in that time.
    if nowMs > delaysMs.since + 2 * Self.recheckMs { delaysMs = (delaysMs.present, 0, nowMs) }
    if nowMs > messageDelay.endMs { messageDelay.ms = 0 }
    // A write that its worker has given up may set an alarm at any later time.
    patrolled = (patrolled + 1) % UInt16(Slot.count)
    scan.add(Slot(rawValue: patrolled))
    guard firstDueMs <= nowMs else { return }
    firstDueMs = .max
    for group in groupsDueMs.indices {
      if groupsDueMs[group] <= nowMs { takeDueSlots(of: group, nowMs: nowMs) }
      firstDueMs = min(firstDueMs, groupsDueMs[group])
    }
  }

  private func takeDueSlots(of group: Int, nowMs: UInt64) {
    var firstMs: UInt64 = .max
    for slot in group * Self.groupSize..<(group + 1) * Self.groupSize {
      if slotsDueMs[slot] <= nowMs {
        slotsDueMs[slot] = .max
        scan.add(Slot(rawValue: UInt16(slot)))
      }
      firstMs = min(firstMs, slotsDueMs[slot])
    }
    groupsDueMs[group] = firstMs
  }

  private var isDone: Bool { scan.isEmpty && blocked == nil }

  /// Starts some of the alarms that are due. Returns whether it should go on soon.
  func ring(at host: EntityHost) -> Bool {
    guard !isDone, host.isServing(now: host.scheduler.now()) else { return false }
    host.visit(countMax: Self.visitsPerTurn) { now in
      guard hasRoom(host.writes), host.delivery.hasRoom(now: now),
        let id: SessionID = blocked.take() ?? scan.next()
      else { return false }
      if id.slot.map(owner.isReady) == true { visit(id, at: host, now: now) }
      return blocked == nil
    }
    return !isDone
  }

  private func visit(_ id: SessionID, at host: EntityHost, now: UInt64) {
    let store: SessionStore = owner.store
    guard let ref: SessionRef = store.read(id, by: .ofEntity(id)).ref,
      let due = unsafe store.withState(ref, { try? unsafe EntitySchedule($0) })
    else { return }
    let nowMs: UInt64 = host.clockMs(at: now)
    if let ms: UInt64 = due.deliveryMs {
      if ms > nowMs { note(ms, of: id) } else { deliver(id, ref, at: host, nowMs: nowMs) }
    }
    guard let dueMs: UInt64 = due.alarmMs ?? due.endMs else { return }
    guard dueMs <= nowMs else { return note(dueMs, of: id) }
    note(nowMs + Self.recheckMs, of: id)
    let active: Activation? = host.activation(id)
    guard due.alarmMs != nil else {
      let isUnused: Bool = active == nil && due.deliveryMs == nil
      if isUnused, !host.handovers.isHeld(id, now: now) { close(id, ref, at: host) }
      return
    }
    delaysMs.present = max(delaysMs.present, nowMs.saturatingMinus(dueMs))
    let resumptionMs: UInt64 = due.alarmRuns?.resumptionMs(seed: id.low) ?? 0
    if active?.hasAlarmFailed != true, nowMs < resumptionMs { return }
    let info: SessionInfo = store.info(ref)
    let name = EntityName(bytes: info.name)
    // Its handler would run again and again, because its end couldn't be stored.
    guard host.isPossible(info.durability), let kind: EntityKind = host.kind(of: name) else {
      return host.failures.noteWait(
        "its alarm", of: name, sinceMs: max(dueMs, host.clockMs(at: servedSince[Int(id.place)])),
        for: host.kind(of: name) == nil ? .unhosted : .unreplicated)
    }
    // The same holds after a failure on full disks, which still take a deletion.
    if owner.isDiskLow, active?.hasAlarmFailed == true { return }
    if kind.alarmCount < kind.alarmsMax {
      host.activate(id, name).noteAlarm(now: now)
    } else if nowMs < scanBeganMs + Self.blockedMsMax {
      blocked = id
    }
  }

  /// Reminds the receivers of its messages, and has it acknowledge those that it has handled.
  private func deliver(_ id: SessionID, _ ref: SessionRef, at host: EntityHost, nowMs: UInt64) {
    guard let record = unsafe owner.store.withState(ref, { try? unsafe EntityRecord($0) }) else {
      return
    }
    let name = EntityName(bytes: owner.store.info(ref).name)
    let places: EffectPlaces? = host.kind(of: name)?.effectPlaces
    let effects: EntityEffects? = host.activation(id)?.effects
    let unqueued: [EntityOutbox.Message] = record.outbox.messages.filter {
      $0.dueMs <= nowMs
        && (effects?.isRunning($0.number) == true || places?.isWaiting($0, of: id) != true)
    }
    guard !unqueued.isEmpty || !record.cursors.isEmpty else {
      // All that is due waits for places, whose queue will bring the entity's turn.
      if let next = record.outbox.messages.first(where: { $0.dueMs > nowMs }) {
        note(next.dueMs, of: id)
      }
      return
    }
    let isAttended: Bool =
      record.cursors.isEmpty && unqueued.allSatisfy { effects?.attends(to: $0.number) == true }
    let againInMs: UInt64 =
      isAttended ? 10 * Self.recheckMs : recheckMs(for: record, of: id, nowMs: nowMs)
    note(record, of: id, nowMs: nowMs, againInMs: againInMs)
    let delayMs: UInt64 = nowMs.saturatingMinus(record.outbox.messages.first?.dueMs ?? nowMs)
    if delayMs > messageDelay.ms { messageDelay = (delayMs, nowMs + againInMs + Self.recheckMs) }
    if isAttended { return }
    host.delivery.announce(record.outbox.messages, of: name, id, nowMs: nowMs)
    for sender in record.senders { host.delivery.add(from: sender, to: name, id) }
  }

  /// Deletes an entity that has nothing but old receipts.
  private func close(_ id: SessionID, _ ref: SessionRef, at host: EntityHost) {
    var request = SessionRequest(
      id: id, principal: .ofEntity(id), expected: owner.store.version(ref), operation: .close)
    request.ownerTerm = owner.term(of: id)
    let deadline: UInt64 = host.scheduler.now() + Self.recheckMs * 1_000_000
    host.writes.submit(.init(bytes: 64, request: { (request, deadline) }, done: { _ in }))
  }
}
