internal import AloftMembership

/// What a session whose outbox is a history has beside the events.
final class EventHistory {
  /// What a topic has that a session's record has no room for.
  struct Topic: Equatable {
    /// Older events are dropped; 0 for never.
    var ageSeconds: UInt32 = 0
    /// The last event that came with a change of the state; 0 for none.
    var stateEvent: UInt64 = 0
    /// A program has set its history, or its idle time-out, after its creation.
    var hasChosenHistory: Bool = false
    var hasChosenTimeout: Bool = false
  }

  var keys = EventKeys()
  /// Nil for the history of another session, which never gives way.
  var topic: Topic?
  /// Its part of ``HistoryTable/bytes``.
  var countedBytes: Int = 0
  /// Its part of ``HistoryTable/stateBytes``.
  var stateBytes: Int = 0
  /// Whether it is among ``HistoryTable/spareCount``.
  var isSpare: Bool = false

  /// Nil while it has had no publication.
  var storedKeys: EventKeys? { keys.entries.isEmpty && keys.droppedVersion == 0 ? nil : keys }

  /// Whether its oldest event is to be dropped for its age at this time.
  func hasAged(by seconds: UInt32) -> Bool {
    guard let age: UInt32 = topic?.ageSeconds, age != 0 else { return false }
    return UInt64(keys.entries.first?.seconds ?? 0) + UInt64(age) <= UInt64(seconds)
  }

  /// The second from which its owner drops events. With some slack, one operation drops many.
  var agesAt: UInt64? {
    guard let age: UInt32 = topic?.ageSeconds, age != 0 else { return nil }
    return keys.entries.first.map { UInt64($0.seconds) + UInt64(age) + UInt64(age / 64) + 1 }
  }

  /// Whether a snapshot needs ``writeTopic(to:)``.
  var needsExtras: Bool {
    guard let topic else { return false }
    return topic != Topic() || keys.entries.reversed().contains { $0.seconds != 0 }
  }

  func writeTopic(to writer: inout ByteWriter) {
    guard let topic else { preconditionFailure("a history that is no topic is written as one") }
    writer.put(topic.ageSeconds)
    writer.put(topic.stateEvent)
    writer.put(UInt8(topic.hasChosenHistory ? 1 : 0) | (topic.hasChosenTimeout ? 2 : 0))
    for entry in keys.entries {
      writer.put(entry.seconds)
      writer.put(entry.fingerprint)
    }
  }

  /// Reads that, behind the keys.
  func readTopic(_ reader: inout ByteReader) throws(MalformedBytes) {
    guard topic != nil else { throw MalformedBytes() }
    var read = try Topic(ageSeconds: reader.word(), stateEvent: reader.long())
    let chosen: UInt8 = try reader.byte()
    (read.hasChosenHistory, read.hasChosenTimeout) = (chosen & 1 != 0, chosen & 2 != 0)
    topic = read
    try keys.stamp { seconds, fingerprint throws(MalformedBytes) in
      (seconds, fingerprint) = try (reader.word(), reader.word())
    }
  }
}
