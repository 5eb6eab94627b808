/// Frees the pages of a store that has shrunk, a bounded part at each tick.
///
/// A few sessions that stay would keep nearly all pages. So a pass moves records to the lowest free
/// numbers, and blocks out of sparse pages. Nothing that is stored or sent depends on either.
struct StoreCompactor {
  private enum Stage {
    case resting(untilMs: UInt64)
    case records(next: UInt32)
    case indexes(next: Int)
  }

  /// In looks at free records: about two milliseconds.
  private static var stepCost: Int { 32_768 }
  private static var sessionCost: Int { 32 }
  /// Moving this many bytes costs as much as one such look.
  private static var bytesPerCost: Int { 64 }
  private static var pauseMs: UInt64 { 1_000 }
  /// A principal's record moves only with this many sessions at most, since each refers to it.
  private static var principalSessionsMax: UInt32 { 64 }

  private var stage: Stage = .resting(untilMs: 0)
  /// The most that the store has counted since the last pass began.
  private var peakBytes: Int = 0
  /// Operations in flight have kept a record from moving in the last pass.
  private var isIncomplete: Bool = false

  var isUnderWay: Bool { if case .resting = stage { false } else { true } }

  mutating func tick(_ store: SessionStore, nowMs: UInt64) {
    store.trimTables()
    let bytes: Int = store.totalBytes
    peakBytes = max(peakBytes, bytes)
    switch stage {
    case .resting(let untilMs):
      guard nowMs >= untilMs, isIncomplete || bytes < peakBytes - peakBytes / 8,
        isIncomplete || store.bytes > bytes + store.limits.wastedBytesMax
      else { return }
      peakBytes = bytes
      isIncomplete = false
      stage = .records(next: store.records.last)
    case .records(let next):
      // Both go by the records' numbers.
      guard store.snapshot.generation == 0, store.copy == nil else { return }
      let rest: UInt32 = moveRecords(of: store, from: min(next, store.records.last))
      stage = rest == 0 ? .indexes(next: 0) : .records(next: rest)
    case .indexes(var next):
      var left: Int = Self.stepCost
      while left > 0, next < store.slots.shards {
        left -= 1 + store.slots.compact(next, &store.slabs) / 4
        if next < store.locals.shards {
          left -= store.locals.compact(next, &store.slabs) / 4
          left -= store.principalIndex.compact(next, &store.slabs) / 4
        }
        next += 1
      }
      let isDone: Bool = next == store.slots.shards
      stage = isDone ? .resting(untilMs: nowMs + Self.pauseMs) : .indexes(next: next)
    }
  }

  /// Goes downwards, and returns the next number.
  private mutating func moveRecords(of store: SessionStore, from first: UInt32) -> UInt32 {
    var number: UInt32 = first
    var left: Int = Self.stepCost
    while number > 0, left > 0 {
      left -= 1
      if store.records[number].isLinked {
        left -= Self.sessionCost + Self.moveParts(of: number, in: store) / Self.bytesPerCost
        if store.records[number].inFlight > 0 {
          // A record near the others isn't worth another pass.
          if number / 2 > store.records.count, store.records.canLower(number) {
            isIncomplete = true
          }
        } else if store.records.canLower(number) {
          store.lowerRecord(number)
        }
      }
      number -= 1
    }
    return number
  }

  /// Returns the bytes that it has copied.
  private static func moveParts(of number: UInt32, in store: SessionStore) -> Int {
    var record: SessionRecord = store.records[number]
    var bytes: Int = unsafe store.slabs.evacuate(&record.block, store.records[number].blockBytes)
    bytes += unsafe store.slabs.evacuate(&record.keys, store.keyRoom(number))
    bytes += unsafe store.slabs.evacuate(&record.outbox, store.outboxRoom(number))
    record.attachment = store.attachments.lower(list: record.attachment, &store.slabs.pages)
    record.writers = store.writers.lower(list: record.writers, &store.slabs.pages)
    store.records[number] = record
    if store.principals[record.principal].sessions <= principalSessionsMax,
      store.principals.canLower(record.principal)
    {
      store.lowerPrincipal(record.principal)
    }
    return bytes
  }
}
