import AloftMembership
import AloftSession

/// Finds the alarms that are due in this node's slots.
///
/// It keeps one time for each slot, before which none of the slot's alarms is due, and then reads
/// the slot's sessions. So an alarm takes no memory beside its record, and a slot that comes from
/// another node needs no more than being due at once.
final class EntityAlarms {
  /// The slots of a group share a lower bound, so that a tick reads few times.
  private static var groupSize: Int { 128 }
  /// An alarm that is due is looked at again after this time, until it has succeeded.
  private static var recheckMs: UInt64 { 1_000 }
  private static var visitsPerTurn: Int { 4_096 }

  private let owner: SessionOwner
  private var scan: SlotScan
  /// By slot and by group, in milliseconds of the cluster's clock. Empty until a kind is hosted.
  private var slotsDueMs: [UInt64] = []
  private var groupsDueMs: [UInt64] = []
  private var firstDueMs: UInt64 = .max
  private var patrolled: UInt16 = 0

  init(_ owner: SessionOwner) {
    self.owner = owner
    scan = SlotScan(of: owner)
  }

  /// The node hosts another kind.
  func begin() {
    slotsDueMs = Array(repeating: 0, count: Slot.count)
    groupsDueMs = Array(repeating: 0, count: Slot.count / Self.groupSize)
    firstDueMs = 0
  }

  /// Records may have changed without this node's workers.
  func rescan() { if !slotsDueMs.isEmpty { begin() } }

  func handle(_ event: SlotEvent) {
    if !slotsDueMs.isEmpty, case .ready(let slot) = event { scan.add(slot) }
  }

  func note(_ dueMs: UInt64, of id: SessionID) {
    let slot = Int(id.place)
    guard dueMs < slotsDueMs[slot] else { return }
    slotsDueMs[slot] = dueMs
    groupsDueMs[slot / Self.groupSize] = min(groupsDueMs[slot / Self.groupSize], dueMs)
    firstDueMs = min(firstDueMs, dueMs)
  }

  func tick(nowMs: UInt64) {
    guard scan.isEmpty else { return }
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

  /// Starts some of the alarms that are due. Returns whether it should go on soon.
  func ring(at host: EntityHost) -> Bool {
    guard !scan.isEmpty, host.isServing(now: host.scheduler.now()) else { return false }
    host.visit(countMax: Self.visitsPerTurn) { now in
      guard host.hasRoomForWrites, let id: SessionID = scan.next() else { return false }
      visit(id, at: host, now: now)
      return true
    }
    return !scan.isEmpty
  }

  private func visit(_ id: SessionID, at host: EntityHost, now: UInt64) {
    let store: SessionStore = owner.store
    guard let ref: SessionRef = store.read(id, by: .ofEntity(id)).ref,
      let due = unsafe store.withState(ref, { try? unsafe EntityRecord.due(of: $0) })
    else { return }
    let nowMs: UInt64 = host.clockMs(at: now)
    guard due.ms <= nowMs else { return note(due.ms, of: id) }
    note(nowMs + Self.recheckMs, of: id)
    let active: Activation? = host.activation(id)
    if due.isAlarm {
      (active ?? host.activate(id, EntityName(bytes: store.info(ref).name)))?.noteAlarm(now: now)
    } else if active == nil, !host.handovers.isHeld(id, now: now) {
      var close = SessionRequest(
        id: id, principal: .ofEntity(id), expected: store.version(ref), operation: .close)
      close.ownerTerm = owner.term(of: id)
      host.write(close, deadline: now + Self.recheckMs * 1_000_000) { _ in host.writeReturned() }
    }
  }
}
