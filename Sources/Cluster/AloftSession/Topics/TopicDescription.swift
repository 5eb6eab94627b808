internal import AloftMembership

/// A topic's options and sizes, as its owner reports them.
package struct TopicDescription: Sendable {
  /// Without the prefix.
  package let name: String
  package let history: TopicConfiguration.History
  package let durability: SessionDurability
  /// 0 for none.
  package let idleTimeoutMs: UInt32
  /// The number of events in its history, and their bytes.
  package let eventCount: Int
  package let eventBytes: Int
  package let stateBytes: Int

  /// Reads the bytes of the answer to a query; nil if they are malformed.
  package init?(_ view: SessionView) {
    var reader = unsafe ByteReader(view.bytes)
    guard
      let history = try? TopicConfiguration.History(
        events: reader.short(), bytes: reader.word(), ageSeconds: reader.word()),
      let durability = (try? reader.byte()).flatMap(SessionDurability.init(rawValue:)),
      let idleMs: UInt32 = try? reader.word(), let events: UInt32 = try? reader.word(),
      let state: UInt32 = try? reader.word()
    else { return nil }
    (self.history, self.durability, idleTimeoutMs) = (history, durability, idleMs)
    eventCount = Int(clamping: view.nextEvent &- view.firstEvent)
    (eventBytes, stateBytes) = (Int(events), Int(state))
    name = unsafe String(decoding: reader.rest().dropFirst(TopicName.prefix.count), as: UTF8.self)
  }
}

extension SessionStore {
  /// The bytes of a topic's ``TopicDescription``.
  package func topicDescription(_ ref: SessionRef) -> [UInt8] {
    let record: SessionRecord = records[ref.number]
    var writer = ByteWriter()
    writer.put(record.outboxEventsMax)
    writer.put(record.outboxBytesMax)
    writer.put(histories[ref.number]?.topic?.ageSeconds ?? 0)
    writer.put(record.durability.rawValue)
    writer.put(record.idleMs)
    writer.put(UInt32(outboxBytes(ref.number) - 4 * Int(record.eventCount)))
    writer.put(record.stateLength)
    unsafe writer.put(raw: nameBytes(ref.number))
    return writer.take()
  }
}
