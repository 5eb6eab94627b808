import AloftMembership

/// When an entity's owner has to act for it, by the cluster's clock. A scan reads this without
/// copying the record.
///
///     [ alarm 8 ] [ runs 1, began 8 ] [ delivery 8 ] [ end 8 ]
struct EntitySchedule: Hashable {
  private static var byteCount: Int { 33 }

  var alarmMs: UInt64?
  var alarmRuns: AlarmRuns?
  /// When its first message is due; 0 if it has cursors.
  var deliveryMs: UInt64?
  /// Set if it has no state, alarm or message: when its receipts are old.
  var endMs: UInt64?

  init() {}

  /// That of a stored record.
  init(_ record: UnsafeRawBufferPointer) throws(MalformedBytes) {
    var reader = unsafe ByteReader(record)
    let flags: UInt8 = try reader.byte()
    if flags == EntityRecord.isJournal {
      guard reader.remaining >= Self.byteCount else { throw MalformedBytes() }
      try reader.skip(reader.remaining - Self.byteCount)
      self = try EntitySchedule(&reader)
    } else if flags & EntityRecord.hasAlarm != 0 {
      alarmMs = try reader.long()
      guard flags & EntityRecord.hasReceipts != 0 else { return }
      try reader.skip(10)
      guard try reader.long() == EntityRecord.runsKey else { return }
      let beganMs: UInt64 = try reader.long()
      try reader.skip(4)
      alarmRuns = AlarmRuns(count: Int(try reader.byte()), beganMs: beganMs)
    } else if flags == EntityRecord.hasReceipts {
      var lastMs: UInt64 = try reader.long()
      for _ in 0..<(try reader.short()) {
        lastMs = try EntityReceipts.readHead(&reader).atMs
        let length: UInt32 = try reader.word()
        if length != .max { try reader.skip(Int(length)) }
      }
      if reader.remaining == 0 { endMs = lastMs &+ EntityReceipts.keptMs }
    }
  }

  init(_ reader: inout ByteReader) throws(MalformedBytes) {
    func time(_ word: UInt64) -> UInt64? { word == .max ? nil : word }
    alarmMs = time(try reader.long())
    alarmRuns = try AlarmRuns(&reader)
    (deliveryMs, endMs) = try (time(reader.long()), time(reader.long()))
  }

  func write(to writer: inout ByteWriter) {
    writer.put(alarmMs ?? .max)
    AlarmRuns.write(alarmRuns, to: &writer)
    writer.put(deliveryMs ?? .max)
    writer.put(endMs ?? .max)
  }
}

extension AlarmRuns {
  init?(_ reader: inout ByteReader) throws(MalformedBytes) {
    try self.init(count: Int(reader.byte()), beganMs: reader.long())
    if count == 0 { return nil }
  }

  static func write(_ runs: AlarmRuns?, to writer: inout ByteWriter) {
    writer.put(runs?.count ?? 0)
    writer.put(runs?.beganMs ?? 0)
  }
}
