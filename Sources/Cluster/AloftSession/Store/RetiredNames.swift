internal import AloftMembership

/// The tombstones that only keep the next event number of a name, so that a later session with
/// that name continues there: a reader's position doesn't say which of the two it belongs to.
///
/// Users can't see them, and they count against no limit but their own, so they never keep a
/// session from being created.
struct RetiredNames {
  /// Their principal. It is stored, so it must never change.
  static let principal: Principal = Principal(high: .max, low: 0x7265_7469_7265_6400)
  /// Long enough for a reader that was away overnight.
  static let retentionMs: UInt64 = 24 * 3_600_000
  /// Some 100,000 names.
  private static let bytesMax: Int = 32 << 20
  /// They may take this fraction of the limits for sessions, in addition to those.
  private static let limitDivisor: Int = 16

  /// What each counted for when it was added, by record.
  private var sizes: RecordTable<UInt32> = .init(blank: 0)
  private(set) var bytes: Int = 0
  private(set) var count: Int = 0

  func contains(_ number: UInt32) -> Bool { sizes[number] != 0 }

  func hasRoom(inFlight: Int, limits: SessionLimits) -> Bool {
    let bytesMax: Int = min(Self.bytesMax, limits.memoryBytesMax / Self.limitDivisor)
    return bytes + inFlight * SessionStore.overheadBytes < bytesMax
      && count + inFlight < limits.sessionsMax / Self.limitDivisor
  }

  mutating func add(_ number: UInt32, bytes size: Int) {
    assert(!contains(number), "a name is retired twice")
    sizes[number] = UInt32(size)
    count += 1
    bytes += size
  }

  mutating func remove(_ number: UInt32) {
    guard contains(number) else { return }
    bytes -= Int(sizes[number])
    count -= 1
    sizes.reset(number)
  }

  mutating func move(_ old: UInt32, to new: UInt32) { sizes.move(old, to: new) }

  mutating func trim(above last: UInt32) { sizes.trim(above: last) }
}

extension SessionStore {
  /// Counts a session that has just been closed, or was read from a snapshot as closed.
  func addTombstone(_ number: UInt32) {
    tombstones += 1
    guard principal(of: number) == RetiredNames.principal else { return }
    retired.add(number, bytes: Self.overheadBytes + writers.bytes(in: records[number].writers))
  }

  /// An outcome as its caller gets it. The store's own outcomes are kept for writers, so they must
  /// be those of nodes that take a retired name for another principal's tombstone.
  @inline(__always)
  func visible(_ outcome: SessionOutcome, of id: SessionID) -> SessionOutcome {
    outcome.code == .forbidden && retired.contains(number(of: id))
      ? SessionOutcome(.unknown) : outcome
  }
}

extension SessionOwner {
  /// Replaces a tombstone that is due by a retired name, if it needs one and there is room.
  func retireName(_ number: UInt32) -> Bool {
    let record: SessionRecord = store.records[number]
    let inFlight: Int = room.taken(by: RetiredNames.principal).operations
    guard record.phase == .closed, record.nameLength > 0, record.nextEvent > 1,
      !store.histories.isTopic(number), !isDiskLow,
      store.countedBytes < limits.memoryBytesMax,
      store.retired.hasRoom(inFlight: inFlight, limits: limits)
    else { return false }
    // Its limits must not refuse the writes behind a creation that is in flight.
    let options = SessionOptions(
      durability: .durable, lifetimeMs: RetiredNames.retentionMs, stateMax: .max, keysMax: .max)
    var body = ByteWriter()
    CreateBody.write(options, nameLength: 0, to: &body)
    // Both go into one entry, or the slot could move while the name is taken.
    if isEntryFull(operations: 2, bytes: OperationLayout.headMax + body.count) { closeEntry() }
    for kind in [SessionOperationKind.create, .expire] {
      let head = OperationHead(
        kind: kind, id: record.id, key: 0, expected: nil, principal: RetiredNames.principal)
      unsafe body.withBytes { unsafe add(head, $0, number, token: 0, isAwaited: false) }
      body.removeAll()
    }
    store.records[number].flags |= SessionRecord.ending
    return true
  }
}
