internal import AloftAtomics
package import AloftMembership

/// A reference to a session's record: valid until the next entry is applied, or the next tick.
package struct SessionRef: Hashable, Sendable {
  package let number: UInt32

  package init(number: UInt32) {
    self.number = number
  }
}

/// The sessions that all nodes of a cluster share, together with what only this node knows: the
/// sessions in its memory, and how those that it owns are used. The effect of an entry of the log
/// depends on the entry, the fence and the session alone.
///
/// **Memory**: 128 bytes a session, its state, name, keys and events in slabs, some 12 bytes of
/// index; 400 bytes in all with a state of 200. Freed memory goes back. **Time**: a look-up reads
/// two lines of memory; no operation takes longer because there are more sessions. Swift would
/// check each access to a class's variable for exclusivity, which took a fifth of the time of an
/// entry. There is one thread, and no closure that gets a part of the store calls it: so these
/// variables aren't checked.
package final class SessionStore {
  let limits: SessionLimits
  private let faults: Set<SessionFault>
  private let hasFaults: Bool
  @safe @exclusivity(unchecked) var slabs = ByteSlabs()
  @safe @exclusivity(unchecked) package var records: Slab<SessionRecord>
  @safe @exclusivity(unchecked) var principals: Slab<PrincipalRecord>
  @safe @exclusivity(unchecked) var attachments: Slab<AttachmentRecord>
  @safe @exclusivity(unchecked) var writers: WriterTable
  @safe @exclusivity(unchecked) package var slots = ShardIndex(shards: Slot.count)
  /// Grows whenever ``slotLoads`` may have changed.
  @safe @exclusivity(unchecked) package private(set) var slotChanges: UInt64 = 0
  @safe @exclusivity(unchecked) var locals: ShardIndex
  @safe @exclusivity(unchecked) var principalIndex: ShardIndex
  @safe @exclusivity(unchecked) var open = OpenSessions()
  @safe @exclusivity(unchecked) package var fence = SlotFence()
  @safe @exclusivity(unchecked) package var snapshot = SnapshotProgress()
  /// A copy for a backup, besides the log's snapshots; nil while there is none.
  @safe @exclusivity(unchecked) var copy: SessionCopy?
  /// Copies for readers on other threads.
  @safe @exclusivity(unchecked) var readCache: ReadCacheWriter?
  /// The number of copies that were begun.
  @safe @exclusivity(unchecked) var copies: UInt64 = 0
  @safe @exclusivity(unchecked) var marks = OutboxMarkTable()
  @safe @exclusivity(unchecked) package internal(set) var histories: HistoryTable = .init()
  @safe @exclusivity(unchecked) package internal(set) var callerKeys: CallerKeyTable = .init()
  @safe @exclusivity(unchecked) var times: RecordTable<SessionTimes> = .init(blank: .init())
  @safe @exclusivity(unchecked) var lineage = SessionLineage()
  @safe @exclusivity(unchecked) package internal(set) var work = StoreWork()
  /// The snapshot's next piece: sessions that were about to be changed, in their former state.
  @safe @exclusivity(unchecked) var piece = ByteWriter()
  /// Time-outs of the sessions that this node owns.
  @safe @exclusivity(unchecked) var timers = DueTable()
  /// Sessions of other owners that were read here since the owner was last told. Each has a timer.
  @safe @exclusivity(unchecked) var unreportedReads: RecordTable<Bool> = .init(blank: false)
  /// Whether ``Upkeep`` has to look for uses that the log lacks. Whatever can make a session's
  /// `knownUse` later sets it.
  @safe @exclusivity(unchecked) var mayHaveUnstoredUses: Bool = false

  /// The last entry of the log, of any kind, that is part of this state.
  @safe @exclusivity(unchecked) package internal(set) var appliedIndex: UInt64 = 0
  /// Sessions in the index, including tombstones.
  @safe @exclusivity(unchecked) package internal(set) var count = 0
  /// Bytes of the states, names and events of all sessions, with the keys of those events.
  @safe @exclusivity(unchecked) var contentBytes: Int = 0
  /// Bytes of the keys of their clients' last writes.
  @safe @exclusivity(unchecked) var keyRoomBytes: Int = 0
  /// The number of open sessions with that durability.
  @safe @exclusivity(unchecked) var replicated: Int = 0
  /// The number of tombstones.
  @safe @exclusivity(unchecked) package internal(set) var tombstones = 0
  @safe @exclusivity(unchecked) var retired = RetiredNames()
  /// The number of malformed entries.
  @safe @exclusivity(unchecked) package internal(set) var malformed: UInt64 = 0
  /// Sessions with events that a client of this node may be waiting for.
  @safe @exclusivity(unchecked) package var watched = WatchedSessions()
  /// Nil if it has the sessions of all owners.
  @safe @exclusivity(unchecked) var usage: ClusterUsage?
  /// The last version that was assigned to a session in this node's memory.
  @safe @exclusivity(unchecked) var localVersion: UInt64 = 0
  /// Nil once all that only this node knows has moved here from the store before a snapshot.
  @safe @exclusivity(unchecked) var former: FormerStore?

  package init(limits: SessionLimits = SessionLimits(), faults: Set<SessionFault> = []) {
    self.faults = faults
    hasFaults = !faults.isEmpty
    precondition((1...65_535).contains(limits.entryOperationsMax), "entryOperationsMax")
    self.limits = limits
    records = Slab(perPageMax: limits.recordsPerPageMax)
    principals = Slab(perPageMax: limits.recordsPerPageMax)
    attachments = Slab(perPageMax: limits.recordsPerPageMax)
    writers = WriterTable(perPageMax: limits.recordsPerPageMax)
    // Some hundred sessions in each shard when the store is full.
    var shards = 64
    while shards < Slot.count, shards * 128 < limits.sessionsMax { shards *= 2 }
    locals = ShardIndex(shards: shards)
    principalIndex = ShardIndex(shards: shards)
  }

  /// Exchanges the contents of two stores, without what only this node knows about its sessions.
  func swap(with other: SessionStore) {
    disownCopies()
    Swift.swap(&slabs, &other.slabs)
    Swift.swap(&records, &other.records)
    Swift.swap(&principals, &other.principals)
    Swift.swap(&attachments, &other.attachments)
    Swift.swap(&writers, &other.writers)
    Swift.swap(&slots, &other.slots)
    slotChanges &+= 1
    other.slotChanges &+= 1
    Swift.swap(&locals, &other.locals)
    Swift.swap(&principalIndex, &other.principalIndex)
    Swift.swap(&fence, &other.fence)
    Swift.swap(&timers, &other.timers)
    Swift.swap(&open, &other.open)
    Swift.swap(&unreportedReads, &other.unreportedReads)
    Swift.swap(&marks, &other.marks)
    Swift.swap(&retired, &other.retired)
    Swift.swap(&lineage, &other.lineage)
    Swift.swap(&histories, &other.histories)
    Swift.swap(&callerKeys, &other.callerKeys)
    Swift.swap(&times, &other.times)
    Swift.swap(&former, &other.former)
    (appliedIndex, other.appliedIndex) = (other.appliedIndex, appliedIndex)
    (count, other.count) = (other.count, count)
    (contentBytes, other.contentBytes) = (other.contentBytes, contentBytes)
    Swift.swap(&keyRoomBytes, &other.keyRoomBytes)
    (replicated, other.replicated) = (other.replicated, replicated)
    (tombstones, other.tombstones) = (other.tombstones, tombstones)
    cancelSnapshot()
    other.cancelSnapshot()
    (copy, other.copy) = (nil, nil)
  }

  @inline(__always)
  package func has(_ fault: SessionFault) -> Bool { hasFaults && faults.contains(fault) }

  // MARK: Finding

  @inline(__always)
  private func localShard(_ id: SessionID) -> Int {
    Int(truncatingIfNeeded: id.high) & (locals.shards &- 1)
  }

  /// Returns 0 when there is none.
  @inline(__always)
  func number(of id: SessionID) -> UInt32 {
    let hash = id.slotHash
    if id.isLocal {
      let number: UInt32 = locals.find(localShard(id), hash) { records[$0].isNamed(id) }
      return number != 0 ? number : inherit(id)
    }
    return slots.find(Int(id.place), hash) { records[$0].isNamed(id) }
  }

  @inline(never)
  private func inherit(_ id: SessionID) -> UInt32 { former?.moveLocal(id, to: self) ?? 0 }

  /// Whether it still uses the store that a snapshot has replaced. Its counts may lack `local`
  /// sessions meanwhile.
  package var isInheriting: Bool { former != nil }

  /// Prefetches the memory of many sessions before each is read. Otherwise each look-up waits for
  /// two cache misses, one after the other.
  package func lookAhead(_ ids: ArraySlice<SessionID>) {
    for id in ids where !id.isLocal {
      slots.prefetch(Int(id.place), id.slotHash)
    }
    for id in ids where !id.isLocal {
      _ = slots.find(Int(id.place), id.slotHash) { number in
        records.prefetch(number)
        return true
      }
    }
  }

  package func find(_ id: SessionID) -> SessionRef? {
    let number = number(of: id)
    return number == 0 ? nil : SessionRef(number: number)
  }

  /// Sessions by slot, including tombstones.
  package var slotLoads: [UInt32] {
    var loads: [UInt32] = Array(repeating: 0, count: Slot.count)
    Slot.forEachNumber { slot in
      let count: Int = slots.count(slot)
      if count > 0 { loads[slot] = UInt32(truncatingIfNeeded: count) }
    }
    return loads
  }

  package func count(slot: Slot) -> Int { slots.count(Int(slot.rawValue)) }

  /// Bytes of the system's memory that are in use.
  package var bytes: Int { slabs.bytes }

  // MARK: Adding and removing

  @inline(__always)
  func link(_ number: UInt32, _ id: SessionID) {
    let hash = id.slotHash
    if id.isLocal {
      locals.insert(localShard(id), hash, number, &slabs)
    } else {
      slots.insert(Int(id.place), hash, number, &slabs)
      slotChanges &+= 1
    }
    records[number].flags = SessionRecord.linked
    count &+= 1
  }

  func markTimeless(_ number: UInt32) {
    guard records[number].idleMs == 0, records[number].deadline == 0 else {
      // A slot's sessions are spread over the whole table, which its timers would allocate at once.
      return timers.reserve(number)
    }
    records[number].flags |= SessionRecord.timeless
  }

  /// Removes it from the index. Operations in flight still refer to its record.
  func unlink(_ number: UInt32) {
    if records[number].isCached { removeCopy(number) }
    let id = records[number].id
    let hash = id.slotHash
    if id.isLocal {
      locals.remove(localShard(id), hash, number, &slabs)
    } else {
      slots.remove(Int(id.place), hash, number, &slabs)
      slotChanges &+= 1
    }
    count -= 1
    if records[number].phase == .closed { tombstones -= 1 } else { countOpen(number, -1) }
    freeParts(number)
    leavePrincipal(number)
    detachAll(number)
    writers.removeAll(in: records[number].writers)
    records[number].writers = 0
    writers.forgotten.reset(number)
    lineage[number] = 0
    cancelTimer(number)
    if records[number].inFlight > 0 {
      records[number].flags = SessionRecord.leaving
    } else {
      records.give(number)
    }
  }

  /// An operation of this node on this record has come back from the log.
  @inline(__always)
  func operationApplied(_ number: UInt32) {
    records[number].inFlight &-= 1
    if records[number].flags & SessionRecord.leaving != 0, records[number].inFlight == 0 {
      records.give(number)
    }
  }

  /// Frees the state, name, keys and events.
  func freeParts(_ number: UInt32) {
    freeBlock(number)
    freeKeys(number)
    freeOutbox(number)
    freeHistory(number)
    callerKeys.remove(number)
    times.reset(number)
  }

  // MARK: Shrinking

  /// Moves a session to a lower page. Every table that goes by records' numbers must follow here.
  func lowerRecord(_ old: UInt32) {
    let record: SessionRecord = records[old]
    precondition(record.isLinked && record.inFlight == 0, "a record moves under an operation")
    if record.phase != .closed { countOpen(old, -1) }
    let new: UInt32 = records.lower(old, &slabs.pages)
    if record.phase != .closed { countOpen(new, 1) }
    if record.id.isLocal {
      locals.renumber(localShard(record.id), record.id.slotHash, from: old, to: new)
    } else {
      slots.renumber(Int(record.place), record.id.slotHash, from: old, to: new)
    }
    timers.move(old, to: new)
    times.move(old, to: new)
    unreportedReads.move(old, to: new)
    lineage.creations.move(old, to: new)
    writers.forgotten.move(old, to: new)
    retired.move(old, to: new)
    histories.move(old, to: new)
    callerKeys.move(old, to: new)
    // A sweep that is under way may miss it.
    mayHaveUnstoredUses = true
    work.recordsLowered += 1
  }

  /// Frees empty pages of records, and some of what the tables have beyond the last record.
  func trimTables() {
    records.trim(&slabs.pages)
    principals.trim(&slabs.pages)
    attachments.trim(&slabs.pages)
    writers.records.trim(&slabs.pages)
    let last: UInt32 = records.last
    timers.trim(above: last)
    times.trim(above: last)
    unreportedReads.trim(above: last)
    lineage.creations.trim(above: last)
    writers.forgotten.trim(above: last)
    retired.trim(above: last)
    histories.trim(above: last)
    callerKeys.trim(above: last)
  }

  // MARK: States

  func freeBlock(_ number: UInt32) {
    guard let block = unsafe records[number].block else { return }
    unsafe slabs.give(block, records[number].blockBytes)
    addBytes(number, -records[number].blockBytes)
    unsafe records[number].block = nil
    (records[number].stateLength, records[number].nameLength) = (0, 0)
  }

  /// Allocates a block for the name and the state of a record that has none.
  @inline(__always)
  func setBlock(_ number: UInt32, name: UnsafeRawBufferPointer, state: UnsafeRawBufferPointer) {
    let bytes = name.count &+ state.count
    records[number].nameLength = UInt8(truncatingIfNeeded: name.count)
    records[number].stateLength = UInt32(truncatingIfNeeded: state.count)
    guard bytes > 0 else { return }
    addBytes(number, bytes)
    let block = unsafe slabs.take(bytes)
    if let base = name.baseAddress { unsafe block.copyMemory(from: base, byteCount: name.count) }
    if let base = state.baseAddress {
      unsafe (block + name.count).copyMemory(from: base, byteCount: state.count)
    }
    unsafe records[number].block = block
  }

  /// Replaces the record's state behind its first `kept` bytes by `bytes`.
  func setState(_ number: UInt32, keeping kept: Int, _ bytes: UnsafeRawBufferPointer) {
    unsafe rewriteState(number, length: kept + bytes.count) { old, new in
      if let base = bytes.baseAddress {
        unsafe (new + kept).copyMemory(from: base, byteCount: bytes.count)
      }
      guard let old = unsafe old, unsafe old != UnsafeRawPointer(new) else { return 0 }
      unsafe new.copyMemory(from: old, byteCount: kept)
      return kept
    }
  }

  func setState(_ number: UInt32, by patch: FieldPatch) {
    unsafe rewriteState(number, length: patch.byteCount, patch.apply)
  }

  /// `write` gets the old and the new state, and returns the number of bytes that it has moved.
  @inline(__always)
  private func rewriteState(
    _ number: UInt32, length: Int, _ write: (UnsafeRawPointer?, UnsafeMutableRawPointer) -> Int
  ) {
    let (front, oldBytes) = (Int(records[number].nameLength), records[number].blockBytes)
    addBytes(number, front + length - oldBytes)
    records[number].stateLength = UInt32(truncatingIfNeeded: length)
    unsafe records[number].block = slabs.resize(
      records[number].block, from: oldBytes, to: front + length, keeping: front
    ) { work.bytesMoved &+= unsafe write($0, $1) }
  }

  @inline(__always)
  func stateBytes(_ number: UInt32) -> UnsafeRawBufferPointer {
    guard let block = unsafe records[number].block else {
      return unsafe UnsafeRawBufferPointer(start: nil, count: 0)
    }
    return unsafe UnsafeRawBufferPointer(
      start: block + Int(records[number].nameLength), count: Int(records[number].stateLength))
  }

  func nameBytes(_ number: UInt32) -> UnsafeRawBufferPointer {
    unsafe UnsafeRawBufferPointer(
      start: records[number].block, count: Int(records[number].nameLength))
  }
}

extension SessionID {
  /// Its hash within its slot's table.
  @inline(__always)
  fileprivate var slotHash: UInt32 { UInt32(truncatingIfNeeded: low &>> 32) }
}
