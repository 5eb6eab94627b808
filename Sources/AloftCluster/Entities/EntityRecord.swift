import AloftMembership

/// The state of an entity's session. Times are milliseconds of the cluster's clock.
///
///     [ flags 1 ] [ alarm 8, if set ] [ forgotten 8, count 2, receipts, if any ] [ state ]
///
/// The ``AlarmRuns`` are the first receipt, with a key that no call has, so 0.5.0 reads the record.
struct EntityRecord {
  /// Says that a call with this key has run. It is stored by the same write as the call's changes.
  struct Receipt {
    let key: UInt64
    let atMs: UInt64
    /// Nil if the call has only flushed so far, or its reply is too large to be kept.
    let reply: [UInt8]?
  }

  /// With the receipts it fits into the largest session.
  static var stateBytesMax: Int { 512 << 10 }
  static var bytesMax: UInt32 { 1 << 20 }
  /// As long as a session keeps its callers' keys.
  static var receiptMs: UInt64 { 120_000 }
  /// Each save writes all receipts again.
  private static var receiptsMax: Int { 256 }
  private static var replyBytesMax: Int { 64 << 10 }
  private static var allRepliesBytesMax: Int { 256 << 10 }
  private static var hasAlarm: UInt8 { 1 }
  private static var hasReceipts: UInt8 { 2 }
  /// The keys of calls are odd.
  private static var runsKey: UInt64 { 2 }

  var state: [UInt8] = []
  var alarmMs: UInt64?
  var alarmRuns: AlarmRuns?
  /// Oldest first.
  private(set) var receipts: [Receipt] = []
  /// The time of the newest receipt that was dropped before it was old.
  private(set) var forgottenMs: UInt64 = 0

  init() {}

  /// - Throws: also for a record of a later release.
  init(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) {
    var reader = unsafe ByteReader(bytes)
    let flags: UInt8 = try reader.byte()
    guard flags <= Self.hasAlarm | Self.hasReceipts else { throw MalformedBytes() }
    if flags & Self.hasAlarm != 0 { alarmMs = try reader.long() }
    if flags & Self.hasReceipts != 0 {
      forgottenMs = try reader.long()
      for _ in 0..<(try reader.short()) {
        let key: UInt64 = try reader.long()
        let atMs: UInt64 = try reader.long()
        let length: UInt32 = try reader.word()
        let reply: [UInt8]? = length == .max ? nil : try reader.array(Int(length))
        if key != Self.runsKey {
          receipts.append(Receipt(key: key, atMs: atMs, reply: reply))
        } else if alarmMs != nil {
          alarmRuns = AlarmRuns(count: Int(reply?.first ?? 1), beganMs: atMs)
        }
      }
    }
    state = unsafe Array(reader.rest())
  }

  /// About the number of its `bytes`.
  var byteCount: Int { receipts.reduce(32 + state.count) { $0 + 20 + ($1.reply?.count ?? 0) } }

  var bytes: [UInt8] {
    var receipts: [Receipt] = receipts
    if let runs: AlarmRuns = alarmRuns {
      receipts.insert(Receipt(key: Self.runsKey, atMs: runs.beganMs, reply: [runs.count]), at: 0)
    }
    var writer = ByteWriter(capacity: 32 + state.count + 32 * receipts.count)
    writer.put((alarmMs == nil ? 0 : Self.hasAlarm) | (receipts.isEmpty ? 0 : Self.hasReceipts))
    if let alarmMs { writer.put(alarmMs) }
    if !receipts.isEmpty {
      writer.put(forgottenMs)
      writer.put(UInt16(receipts.count))
    }
    for receipt in receipts {
      writer.put(receipt.key)
      writer.put(receipt.atMs)
      writer.put(receipt.reply.map { UInt32($0.count) } ?? UInt32.max)
      writer.put(raw: receipt.reply ?? [])
    }
    writer.put(raw: state)
    return writer.take()
  }

  /// Such an entity has no session.
  var isEmpty: Bool { state.isEmpty && alarmMs == nil && receipts.isEmpty }

  /// When the owner has to act: at the alarm, or when only old receipts are left.
  var dueMs: UInt64? {
    alarmMs ?? (state.isEmpty ? receipts.last.map { $0.atMs + Self.receiptMs } : nil)
  }

  /// The same for a stored record, of which it copies nothing.
  static func due(of bytes: UnsafeRawBufferPointer) throws(MalformedBytes) -> (
    ms: UInt64, isAlarm: Bool, runs: AlarmRuns?
  )? {
    var reader = unsafe ByteReader(bytes)
    let flags: UInt8 = try reader.byte()
    if flags & hasAlarm != 0 {
      let alarmMs: UInt64 = try reader.long()
      guard flags & hasReceipts != 0 else { return (alarmMs, true, nil) }
      try reader.skip(10)
      guard try reader.long() == runsKey else { return (alarmMs, true, nil) }
      let beganMs: UInt64 = try reader.long()
      try reader.skip(4)
      return (alarmMs, true, AlarmRuns(count: Int(try reader.byte()), beganMs: beganMs))
    }
    guard flags == hasReceipts else { return nil }
    var lastMs: UInt64 = try reader.long()
    for _ in 0..<(try reader.short()) {
      try reader.skip(8)
      lastMs = try reader.long()
      let length: UInt32 = try reader.word()
      if length != .max { try reader.skip(Int(length)) }
    }
    return reader.remaining == 0 ? (lastMs + receiptMs, false, nil) : nil
  }

  mutating func dropOldReceipts(nowMs: UInt64) {
    if !receipts.isEmpty { receipts.removeAll { $0.atMs + Self.receiptMs <= nowMs } }
  }

  mutating func addReceipt(key: UInt64, reply: [UInt8]?, nowMs: UInt64) {
    if receipts.last?.key == key { receipts.removeLast() }
    let kept: [UInt8]? = reply.flatMap { $0.count <= Self.replyBytesMax ? $0 : nil }
    receipts.append(Receipt(key: key, atMs: nowMs, reply: kept))
    var bytes: Int = receipts.reduce(0) { $0 + ($1.reply?.count ?? 0) }
    while receipts.count > Self.receiptsMax || bytes > Self.allRepliesBytesMax {
      let dropped: Receipt = receipts.removeFirst()
      bytes -= dropped.reply?.count ?? 0
      forgottenMs = max(forgottenMs, dropped.atMs)
    }
  }
}
