internal import AloftMembership

/// Events of a session's outbox that aren't acknowledged.
package struct SessionEvents: Hashable, Sendable {
  /// The number of the first one in `events`; of the next event if there are none.
  package var first: UInt64
  package var events: [[UInt8]]
  /// Empty unless they are a topic's, for a follower.
  package var proofs = CursorProofs()

  package init(first: UInt64, events: [[UInt8]]) {
    self.first = first
    self.events = events
  }
}

/// An outbox is a block of the slabs: room, offset of the first event, end of the last one, number
/// of its marks, with 4 bytes each; then the events, each preceded by its length. The room of
/// acknowledged events is reused when there is none behind the last event.
extension SessionStore {
  private static let outboxHead = 16

  private struct Outbox {
    var room: UInt32
    var begin: UInt32
    var end: UInt32
    /// The number of its marks in the store's table; 0 while it is short.
    var marks: UInt32 = 0

    var bytes: Int { Int(end &- begin) }
    /// Only the events count against the limit of memory, so such a block has to shrink.
    var isSparse: Bool { room > 1_024 && bytes < room / 4 }
  }

  /// Bytes of the events, with 4 additional bytes for each.
  func outboxBytes(_ number: UInt32) -> Int {
    guard let block = unsafe records[number].outbox else { return 0 }
    return unsafe block.load(as: Outbox.self).bytes
  }

  /// The size of the outbox's block.
  func outboxRoom(_ number: UInt32) -> Int {
    guard let block = unsafe records[number].outbox else { return 0 }
    return unsafe Int(block.load(as: Outbox.self).room) + Self.outboxHead
  }

  /// Adds the event with the next number. The caller has checked that there is room.
  func addEvent(_ number: UInt32, _ event: UnsafeRawBufferPointer) {
    let needed = 4 + event.count
    let block = unsafe outbox(number, roomFor: needed)
    var outbox = unsafe block.load(as: Outbox.self)
    let place = unsafe block + Self.outboxHead + Int(outbox.end)
    let next = records[number].nextEvent
    let isLong = outbox.marks != 0 || records[number].eventCount >= OutboxMarks.distance
    if isLong, next % OutboxMarks.distance == 0 {
      if outbox.marks == 0 { outbox.marks = marks.take(next) }
      marks[outbox.marks].add(next, at: Int(outbox.end), oldest: records[number].firstEvent)
    }
    unsafe place.storeBytes(of: UInt32(event.count), as: UInt32.self)
    if let base = event.baseAddress {
      unsafe (place + 4).copyMemory(from: base, byteCount: event.count)
    }
    outbox.end += UInt32(needed)
    unsafe block.storeBytes(of: outbox, as: Outbox.self)
    records[number].eventCount += 1
    addBytes(number, needed)
  }

  /// The outbox, with at least this room after its last event.
  private func outbox(_ number: UInt32, roomFor needed: Int) -> UnsafeMutableRawPointer {
    var outbox = Outbox(room: 0, begin: 0, end: 0)
    let old = unsafe records[number].outbox
    if let old = unsafe old {
      unsafe outbox = old.load(as: Outbox.self)
      if Int(outbox.end) + needed <= Int(outbox.room), !outbox.isSparse { return unsafe old }
    }
    let (bytes, begin) = (outbox.bytes, Int(outbox.begin))
    if outbox.marks != 0 { marks[outbox.marks].move(by: begin) }
    // Events are moved within their block only when half of it is free, so that it doesn't happen
    // each time.
    if let old = unsafe old, bytes + needed <= Int(outbox.room), 2 * begin >= Int(outbox.room),
      !outbox.isSparse
    {
      let start = unsafe old + Self.outboxHead
      unsafe start.copyMemory(from: start + begin, byteCount: bytes)
      (outbox.begin, outbox.end) = (0, UInt32(bytes))
      unsafe old.storeBytes(of: outbox, as: Outbox.self)
      return unsafe old
    }
    let size = ByteSlabs.room(for: max(Self.outboxHead + bytes + needed, 2 * bytes))
    let fresh = unsafe slabs.take(size)
    if let old = unsafe old {
      let start = unsafe old + Self.outboxHead
      unsafe (fresh + Self.outboxHead).copyMemory(from: start + begin, byteCount: bytes)
      unsafe slabs.give(old, Int(outbox.room) + Self.outboxHead)
    }
    outbox = Outbox(
      room: UInt32(size - Self.outboxHead), begin: 0, end: UInt32(bytes), marks: outbox.marks)
    unsafe fresh.storeBytes(of: outbox, as: Outbox.self)
    unsafe records[number].outbox = fresh
    return unsafe fresh
  }

  /// Deletes all events up to this number.
  func trim(_ number: UInt32, through last: UInt64) {
    guard let block = unsafe records[number].outbox else { return }
    var outbox = unsafe block.load(as: Outbox.self)
    let before = outbox.bytes
    while records[number].eventCount > 0, records[number].firstEvent <= last {
      let place = unsafe block + Self.outboxHead + Int(outbox.begin)
      outbox.begin += unsafe 4 + place.loadUnaligned(as: UInt32.self)
      records[number].firstEvent += 1
      records[number].eventCount -= 1
    }
    addBytes(number, outbox.bytes - before)
    unsafe block.storeBytes(of: outbox, as: Outbox.self)
    if records[number].eventCount == 0 { return freeOutbox(number) }
    if outbox.isSparse { _ = unsafe self.outbox(number, roomFor: 0) }
  }

  /// Deletes the outbox. The events' numbers stay in use, so the next number doesn't change.
  func freeOutbox(_ number: UInt32) {
    guard let block = unsafe records[number].outbox else { return }
    let outbox = unsafe block.load(as: Outbox.self)
    addBytes(number, -outbox.bytes)
    marks.give(outbox.marks)
    unsafe slabs.give(block, Int(outbox.room) + Self.outboxHead)
    unsafe records[number].outbox = nil
    records[number].firstEvent += UInt64(records[number].eventCount)
    records[number].eventCount = 0
  }

  /// All events in their stored form, each preceded by its length.
  func eventBytes(_ number: UInt32) -> UnsafeRawBufferPointer {
    guard let block = unsafe records[number].outbox else {
      return unsafe UnsafeRawBufferPointer(start: nil, count: 0)
    }
    let outbox = unsafe block.load(as: Outbox.self)
    return unsafe UnsafeRawBufferPointer(
      start: block + Self.outboxHead + Int(outbox.begin), count: outbox.bytes)
  }

  /// An event shortly before the requested one, and its offset.
  private func mark(_ number: UInt32, upTo event: UInt64) -> (event: UInt64, offset: Int) {
    let first = records[number].firstEvent
    guard let block = unsafe records[number].outbox else { return (first, 0) }
    let outbox = unsafe block.load(as: Outbox.self)
    guard outbox.marks != 0, let mark = marks[outbox.marks].last(upTo: event, oldest: first) else {
      return (first, 0)
    }
    return (mark.event, mark.offset - Int(outbox.begin))
  }

  /// The events from this number on that still exist: at least one, if there is any, and as many as
  /// the limits allow.
  package func events(
    _ ref: SessionRef, from first: UInt64 = 0, countMax: Int = .max, bytesMax: Int = .max
  ) -> SessionEvents {
    let record = records[ref.number]
    let start = min(max(first, record.firstEvent), record.nextEvent)
    var result = SessionEvents(first: start, events: [])
    guard start < record.nextEvent else { return result }
    let mark = mark(ref.number, upTo: start)
    let lying = unsafe eventBytes(ref.number)
    var reader = unsafe ByteReader(UnsafeRawBufferPointer(rebasing: lying[mark.offset...]))
    work.eventsPassed += Int(start - mark.event)
    var bytes = 0
    for number in mark.event..<record.nextEvent {
      guard result.events.count < countMax, result.events.isEmpty || bytes < bytesMax,
        let length = try? Int(reader.word())
      else { break }
      if number < start {
        try? reader.skip(length)
      } else if let event = try? reader.array(length) {
        result.events.append(event)
        bytes += length
      }
    }
    return result
  }
}
