internal import AloftMembership

/// A snapshot is a series of pieces: one with the fence, those with sessions in any order, and one
/// with their number. It shows the state after the last entry that was applied before it began,
/// however long it takes: a session that is about to be changed, and isn't in it yet, is written
/// first. So each session is written once, and only those are copied.
enum SessionSnapshotPiece {
  static let headBytes = 8
  static let fence: UInt8 = 1
  static let sessions: UInt8 = 2
  static let end: UInt8 = 3
  static let version: UInt8 = 1
}

extension SessionStore {
  /// Begins a snapshot as of `appliedIndex`. One at a time: a previous one is dropped.
  package func beginSnapshot() {
    cancelSnapshot()
    if snapshot.last == .max {
      // Old marks could otherwise be taken for those of this snapshot.
      for number in 0..<records.last { records[number + 1].mark = 0 }
      snapshot.last = 0
    }
    snapshot.generation = snapshot.last + 1
    snapshot.last = snapshot.generation
    snapshot.end = records.last
    snapshot.head = fencePiece()
    Self.beginPiece(&piece, SessionSnapshotPiece.sessions)
  }

  /// The first piece: the applied index, and the nodes whose operations count.
  func fencePiece() -> [UInt8] { Self.fencePiece(appliedIndex, fence) }

  /// The same for a cluster that has these sessions and no members yet.
  package static func fencePiece(appliedIndex: UInt64) -> [UInt8] {
    fencePiece(appliedIndex, SlotFence())
  }

  private static func fencePiece(_ index: UInt64, _ fence: SlotFence) -> [UInt8] {
    var writer = ByteWriter(capacity: 8192)
    beginPiece(&writer, SessionSnapshotPiece.fence)
    writer.put(index)
    fence.write(&writer)
    endPiece(&writer)
    return writer.take()
  }

  /// The last piece: the number of sessions.
  package static func lastPiece(sessions: UInt64) -> [UInt8] {
    var writer = ByteWriter()
    beginPiece(&writer, SessionSnapshotPiece.end)
    writer.put(sessions)
    endPiece(&writer)
    return writer.take()
  }

  /// Drops the snapshot.
  package func cancelSnapshot() {
    let last = snapshot.last
    snapshot = SnapshotProgress()
    snapshot.last = last
    piece = ByteWriter()
  }

  /// The size of the next piece so far: it has the sessions that were about to be changed.
  package var pendingPieceBytes: Int { piece.count }

  /// Calls `take` with the next piece, of about this number of bytes at most; the following piece
  /// is written to the same memory. Returns false after the last one. 256 KiB of sessions of 200
  /// bytes take a third of a millisecond.
  package func nextPiece(
    bytesMax: Int = 256 << 10, _ take: (UnsafeRawBufferPointer) -> Void
  ) -> Bool {
    guard snapshot.generation != 0 else { return false }
    if let head = snapshot.head {
      snapshot.head = nil
      unsafe head.withUnsafeBytes { unsafe take($0) }
      return true
    }
    if snapshot.next > snapshot.end, piece.count == SessionSnapshotPiece.headBytes {
      unsafe giveLastPiece(take)
      return true
    }
    piece.reserve(bytesMax + (bytesMax >> 2) - piece.count)
    // Many records may have no session, or be written already.
    let last: UInt32 = min(snapshot.end, snapshot.next + 16_384)
    while snapshot.next <= last, piece.count < bytesMax {
      let number = snapshot.next
      snapshot.next += 1
      guard records[number].isLinked, records[number].mark != snapshot.generation else { continue }
      records[number].mark = snapshot.generation
      if write(number, &piece) { snapshot.sessions += 1 }
    }
    Self.endPiece(&piece)
    unsafe piece.withBytes(take)
    piece.removeAll()
    Self.beginPiece(&piece, SessionSnapshotPiece.sessions)
    return true
  }

  /// The same as an array; nil after the last one.
  package func nextPiece(bytesMax: Int = 256 << 10) -> [UInt8]? {
    var bytes: [UInt8] = []
    return unsafe nextPiece(bytesMax: bytesMax) { unsafe bytes += $0 } ? bytes : nil
  }

  private func giveLastPiece(_ take: (UnsafeRawBufferPointer) -> Void) {
    let last = Self.lastPiece(sessions: snapshot.sessions)
    cancelSnapshot()
    unsafe last.withUnsafeBytes { unsafe take($0) }
  }

  /// Called before the session is changed.
  @inline(__always)
  func capture(_ number: UInt32) {
    withdrawCopy(number)
    if snapshot.generation != 0, records[number].mark != snapshot.generation { write(now: number) }
    if copy != nil { copyFirst(number) }
  }

  @inline(never)
  private func write(now number: UInt32) {
    records[number].mark = snapshot.generation
    if write(number, &piece) { snapshot.sessions += 1 }
  }

  static func beginPiece(_ writer: inout ByteWriter, _ kind: UInt8) {
    writer.put(UInt32(0))
    writer.put(kind)
    writer.put(SessionSnapshotPiece.version)
    writer.put(UInt16(0))
  }

  static func endPiece(_ writer: inout ByteWriter) {
    writer.set(UInt32(truncatingIfNeeded: writer.count), at: 0)
  }

  // MARK: A session

  /// Returns false for a session in the memory of one node, which the others don't know.
  func write(_ number: UInt32, _ writer: inout ByteWriter) -> Bool {
    let record = records[number]
    guard !record.id.isLocal else { return false }
    let principal = principal(of: number)
    writer.reserve(128)
    writer.put(record.high)
    writer.put(record.low)
    writer.put(record.place)
    writer.put(record.phase.rawValue)
    let extras: UInt8 = hasExtras(number) ? Self.extrasBit : 0
    writer.put(record.durability.rawValue | extras | (record.flags & SessionRecord.expired) &<< 4)
    writer.put(record.version)
    writer.put(principal.high)
    writer.put(principal.low)
    writer.put(record.idleMs)
    writer.put(record.deadline)
    writer.put(record.firstEvent)
    writer.put(record.stateMax)
    writer.put(record.outboxBytesMax)
    writer.put(record.outboxEventsMax)
    writer.put(record.eventCount)
    writer.put(record.keysMax)
    writer.put(record.keyCount)
    writer.put(record.nameLength)
    writer.put(record.stateLength)
    let events = unsafe eventBytes(number)
    let keys: EventKeys? = histories[number]?.storedKeys
    writer.put(UInt32(events.count) | (keys == nil ? 0 : Self.hasEventKeysBit))
    unsafe writer.put(raw: nameBytes(number))
    unsafe writer.put(raw: stateBytes(number))
    unsafe writer.put(raw: keyBytes(number))
    unsafe writer.put(raw: events)
    keys?.write(to: &writer)
    if extras != 0 { writeExtras(number, &writer) }
    return true
  }

  /// Reads a session that ``write(_:_:)`` wrote.
  func restore(_ reader: inout ByteReader) throws(MalformedBytes) {
    var record = SessionRecord()
    (record.high, record.low) = (try reader.long(), try reader.long())
    record.place = try reader.short()
    let phase = SessionPhase(rawValue: try reader.byte())
    let mixed = try reader.byte()
    let durability = SessionDurability(rawValue: mixed & 7)
    guard let id = SessionID(high: record.high, low: record.low, place: record.place),
      !id.isLocal, let phase, let durability, number(of: id) == 0
    else { throw MalformedBytes() }
    record.version = try reader.long()
    let principal = Principal(high: try reader.long(), low: try reader.long())
    record.idleMs = try reader.word()
    record.deadline = try reader.long()
    record.firstEvent = try reader.long()
    record.stateMax = try reader.word()
    record.outboxBytesMax = try reader.word()
    record.outboxEventsMax = try reader.short()
    let eventCount = try reader.short()
    record.keysMax = try reader.byte()
    let keyCount = try reader.byte()
    let nameLength = Int(try reader.byte())
    let stateLength = Int(try reader.word())
    let eventsWord: UInt32 = try reader.word()
    let eventBytes = Int(eventsWord & ~Self.hasEventKeysBit)
    let name = unsafe try reader.raw(nameLength)
    let state = unsafe try reader.raw(stateLength)
    guard keyCount <= record.keysMax || keyCount == 0 else { throw MalformedBytes() }
    let number: UInt32 = records.take(&slabs.pages)
    records[number] = record
    (records[number].phase, records[number].durability) = (phase, durability)
    link(number, id)
    records[number].flags |= mixed &>> 4 & SessionRecord.expired
    markTimeless(number)
    joinPrincipal(number, principal)
    // Last, because it counts the writers; also after an error, because `unlink` undoes it.
    defer { if phase == .closed { addTombstone(number) } else { countOpen(number, 1) } }
    unsafe setBlock(number, name: name, state: state)
    for _ in 0..<keyCount {
      let (key, version, value) = (try reader.long(), try reader.long(), try reader.long())
      remember(number, key, version: version, value)
    }
    let end = reader.remaining - eventBytes
    for _ in 0..<eventCount {
      let length = Int(try reader.word())
      unsafe addEvent(number, try reader.raw(length))
    }
    guard reader.remaining == end else { throw MalformedBytes() }
    restoreHistory(eventsWord & Self.hasEventKeysBit != 0 ? try EventKeys(&reader) : nil, number)
    if mixed & Self.extrasBit != 0 { try restoreExtras(number, &reader) }
  }
}
