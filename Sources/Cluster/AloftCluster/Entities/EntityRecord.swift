import AloftMembership

/// The state of an entity's session. Times are milliseconds of the cluster's clock.
///
/// Its plain form is that of format 6, where the ``AlarmRuns`` are a receipt with a key that no
/// call has:
///
///     [ flags 1 ] [ alarm 8, if set ] [ forgotten 8, count 2, receipts, if any ] [ state ]
///
/// From format version 7 on it may be a journal, to which a write appends only what has changed.
/// That is the flag 4, and then changes, of which the first applies to an empty record:
///
///     [ state, if changed ] [ receipts ] [ outbox ] [ count 1, all cursors ] [ schedule ]
struct EntityRecord {
  /// How far it has handled one sender's messages. It is stored by the same write as their changes,
  /// and goes away when the sender has removed them.
  struct Cursor: Hashable {
    let sender: EntityName
    var position: EntityOutbox.Position?
    /// Of the message with the number `next`.
    var runs: AlarmRuns?
    var next: UInt64 = 0
    /// That message has made a resumable flush.
    var isFlushed: Bool = false

    /// No message's number has this bit, which stores `isFlushed` with `next`.
    fileprivate static var flushedBit: UInt64 { 1 << 63 }
  }

  /// With the receipts, the outbox and the cursors it fits into the largest session.
  static var stateBytesMax: Int { 512 << 10 }
  static var cursorsMax: Int { 128 }
  static var bytesMax: UInt32 { 1 << 20 }
  static var hasAlarm: UInt8 { 1 }
  static var hasReceipts: UInt8 { 2 }
  static var isJournal: UInt8 { 4 }
  /// The keys of calls are odd.
  static var runsKey: UInt64 { 2 }

  var state: [UInt8] = []
  var alarmMs: UInt64?
  var alarmRuns: AlarmRuns?
  var receipts: EntityReceipts = .init()
  var outbox: EntityOutbox = .init()
  var cursors: [Cursor] = []

  init() {}

  /// - Throws: also for a record of a later release.
  init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
    var reader = unsafe ByteReader(bytes)
    let flags: UInt8 = try reader.byte()
    if flags == Self.isJournal {
      var removed: Set<UInt64> = []
      repeat { try readChanges(&reader, removed: &removed) } while reader.remaining > 0
      outbox.settle(removed: removed)
      return
    }
    guard flags <= Self.hasAlarm | Self.hasReceipts else { throw MalformedBytes() }
    if flags & Self.hasAlarm != 0 { alarmMs = try reader.long() }
    if flags & Self.hasReceipts != 0 {
      receipts.forgottenMs = try reader.long()
      for _ in 0..<(try reader.short()) {
        let receipt: EntityReceipts.Receipt = try EntityReceipts.read(&reader)
        if receipt.key != Self.runsKey {
          receipts.all.append(receipt)
        } else if alarmMs != nil {
          alarmRuns = AlarmRuns(count: Int(receipt.reply?.first ?? 1), beganMs: receipt.atMs)
        }
      }
    }
    state = unsafe Array(reader.rest())
  }

  static func check(state: [UInt8]) throws(EntityError) {
    guard state.count <= stateBytesMax else {
      throw EntityError(
        .limit, "an entity's state must have at most \(stateBytesMax) bytes, not \(state.count)")
    }
  }

  /// For a program, such an entity doesn't exist.
  var isVacant: Bool { state.isEmpty && alarmMs == nil && outbox.isEmpty }
  /// Such an entity has no session.
  var isEmpty: Bool { isVacant && receipts.all.isEmpty && cursors.isEmpty }
  var needsJournal: Bool { !outbox.isEmpty || !cursors.isEmpty }

  /// About the number of its bytes.
  var byteCount: Int {
    32 + state.count + receipts.byteCount + outbox.byteCount + 64 * cursors.count
  }

  var schedule: EntitySchedule {
    var schedule = EntitySchedule()
    (schedule.alarmMs, schedule.alarmRuns) = (alarmMs, alarmRuns)
    schedule.deliveryMs = cursors.isEmpty ? outbox.messages.first?.dueMs : 0
    if isVacant, !isEmpty {
      schedule.endMs = receipts.all.last.map { $0.atMs &+ EntityReceipts.keptMs } ?? 0
    }
    return schedule
  }

  subscript(sender: EntityName) -> Cursor? {
    get { cursors.first { $0.sender == sender } }
    set {
      cursors.removeAll { $0.sender == sender }
      if let newValue { cursors.append(newValue) }
    }
  }

  var plainBytes: [UInt8] {
    assert(!needsJournal)
    var all: [EntityReceipts.Receipt] = receipts.all
    if let runs: AlarmRuns = alarmRuns {
      all.insert(.init(key: Self.runsKey, atMs: runs.beganMs, reply: [runs.count]), at: 0)
    }
    var writer = ByteWriter(capacity: 32 + state.count + 32 * all.count)
    writer.put((alarmMs == nil ? 0 : Self.hasAlarm) | (all.isEmpty ? 0 : Self.hasReceipts))
    if let alarmMs { writer.put(alarmMs) }
    if !all.isEmpty {
      writer.put(receipts.forgottenMs)
      EntityReceipts.write(all[...], to: &writer)
    }
    writer.put(raw: state)
    return writer.take()
  }

  /// What follows the journal of `former`; for nil, a whole journal.
  func journalBytes(since former: EntityRecord?) -> [UInt8] {
    var writer = ByteWriter()
    if former == nil { writer.put(Self.isJournal) }
    writer.put(counted: state == former?.state ? nil : state)
    receipts.writeChanges(since: former?.receipts, to: &writer)
    outbox.writeChanges(since: former?.outbox ?? EntityOutbox(), to: &writer)
    writer.put(UInt8(cursors.count))
    for cursor in cursors {
      cursor.sender.write(to: &writer)
      writer.put(UInt8(cursor.position == nil ? 0 : 1))
      cursor.position?.write(to: &writer)
      AlarmRuns.write(cursor.runs, to: &writer)
      writer.put(cursor.next | (cursor.isFlushed ? Cursor.flushedBit : 0))
    }
    schedule.write(to: &writer)
    return writer.take()
  }

  private mutating func readChanges(
    _ reader: inout ByteReader, removed: inout Set<UInt64>
  ) throws(MalformedBytes) {
    state = try reader.counted() ?? state
    try receipts.readChanges(&reader)
    try outbox.readChanges(&reader, removed: &removed)
    cursors = []
    for _ in 0..<(try reader.byte()) {
      var cursor = Cursor(sender: try EntityName(&reader))
      if try reader.byte() != 0 { cursor.position = try EntityOutbox.Position(&reader) }
      (cursor.runs, cursor.next) = try (AlarmRuns(&reader), reader.long())
      cursor.isFlushed = cursor.next & Cursor.flushedBit != 0
      cursor.next &= ~Cursor.flushedBit
      cursors.append(cursor)
    }
    let schedule = try EntitySchedule(&reader)
    (alarmMs, alarmRuns) = (schedule.alarmMs, schedule.alarmRuns)
  }
}
