internal import AloftMembership

/// What entries from the fourth form on add to a session in a snapshot: tagged parts
/// behind its events. A session that has none is written as before.
extension SessionStore {
  private enum ExtraTag: UInt8 {
    case end, firm, idleSince, writers
    // From the fifth form on.
    case created, used, strictKeys, callerKeys, topic
    // From the sixth form on.
    case forgottenWriters
  }

  /// Set in the byte of the durability, where older versions refuse it.
  static var extrasBit: UInt8 { 8 }

  func hasExtras(_ number: UInt32) -> Bool {
    records[number].isFirm || records[number].isDormant || records[number].writers != 0
      || times[number] != SessionTimes() || records[number].hasStrictKeys
      || callerKeys[number] != nil || histories[number]?.needsExtras == true
      || writers.forgotten[number] != 0
  }

  func writeExtras(_ number: UInt32, _ writer: inout ByteWriter) {
    if records[number].isFirm { writer.put(ExtraTag.firm.rawValue) }
    if records[number].isDormant {
      writer.put(ExtraTag.idleSince.rawValue)
      writer.put(records[number].activeAt)
    }
    if records[number].writers != 0 {
      writer.put(ExtraTag.writers.rawValue)
      writeWriters(number, &writer)
    }
    writeFifthExtras(number, &writer)
    if writers.forgotten[number] != 0 {
      writer.put(ExtraTag.forgottenWriters.rawValue)
      writer.put(writers.forgotten[number])
    }
    writer.put(ExtraTag.end.rawValue)
  }

  private func writeFifthExtras(_ number: UInt32, _ writer: inout ByteWriter) {
    let known: SessionTimes = times[number]
    if known.createdAtMs != 0 {
      writer.put(ExtraTag.created.rawValue)
      writer.put(known.createdAtMs)
    }
    if known.usedAtMs != 0 {
      writer.put(ExtraTag.used.rawValue)
      writer.put(known.usedAtMs)
    }
    if records[number].hasStrictKeys { writer.put(ExtraTag.strictKeys.rawValue) }
    if let history: EventHistory = histories[number], history.needsExtras {
      writer.put(ExtraTag.topic.rawValue)
      history.writeTopic(to: &writer)
    }
    if let keys: CallerKeys = callerKeys[number] {
      writer.put(ExtraTag.callerKeys.rawValue)
      keys.write(to: &writer)
    }
  }

  func restoreExtras(_ number: UInt32, _ reader: inout ByteReader) throws(MalformedBytes) {
    while true {
      switch ExtraTag(rawValue: try reader.byte()) {
      case .end: return
      case .firm: records[number].flags |= SessionRecord.firm
      case .idleSince:
        records[number].flags |= SessionRecord.dormant
        records[number].activeAt = try reader.long()
      case .writers: try restoreWriters(number, &reader)
      case .created: times[number].createdAtMs = try reader.long()
      case .used: times[number].usedAtMs = try reader.long()
      case .strictKeys: records[number].hasStrictKeys = true
      case .callerKeys: callerKeys.set(try CallerKeys(&reader), for: number)
      case .topic:
        guard let history: EventHistory = histories[number] else { throw MalformedBytes() }
        try history.readTopic(&reader)
        recount(number)
      case .forgottenWriters: writers.forgotten[number] = try reader.long()
      case nil: throw MalformedBytes()
      }
    }
  }

  func copyExtras(of old: UInt32, from other: SessionStore, to number: UInt32) {
    var writer = ByteWriter()
    other.writeExtras(old, &writer)
    try? ByteReader.read(writer.take()) { reader throws(MalformedBytes) in
      try restoreExtras(number, &reader)
    }
  }
}
