package import AloftClientCore
package import AloftSession

/// A topic's name, and the options with which its first use creates it.
package struct TopicSpec: Sendable {
  static let nameBytesMax: Int = 255 - TopicName.prefix.count

  package let name: String
  let sessionName: [UInt8]
  let options: SessionOptions
  /// 0 if its events don't age.
  let ageSeconds: UInt32

  package init(
    _ name: String, events: Int, bytes: Int, ageMs: UInt64 = 0, durability: SessionDurability,
    idleTimeoutMs: UInt32
  ) throws(SessionFailure) {
    try Self.check(name.utf8.count, Self.nameBytesMax, "the bytes of a topic's name")
    let history: TopicConfiguration.History = try Self.history(
      events: events, bytes: bytes, ageMs: ageMs)
    guard durability != .local else {
      throw SessionFailure(.invalid, "a topic must be replicated or durable, not local")
    }
    self.name = name
    sessionName = TopicName.prefix + name.utf8
    ageSeconds = history.ageSeconds
    options = SessionOptions(
      durability: durability, idleTimeoutMs: idleTimeoutMs, stateMax: 0,
      outboxEventsMax: history.events, outboxBytesMax: history.bytes, keysMax: TopicName.keysMax)
  }

  /// With the history and the idle time-out that a topic has by default; nil for a wrong name.
  package init?(usual name: String, durability: SessionDurability) {
    try? self.init(
      name, events: TopicName.usualEventCount, bytes: TopicName.usualByteCount,
      durability: durability, idleTimeoutMs: TopicName.usualIdleTimeoutMs)
  }

  /// Checks the limits of a history. The age is rounded up to seconds; 0 is none.
  package static func history(
    events: Int, bytes: Int, ageMs: UInt64
  ) throws(SessionFailure) -> TopicConfiguration.History {
    try check(events, Int(UInt16.max), "the events of a topic's history")
    try check(bytes, 1 << 20, "the bytes of a topic's history")
    let seconds = UInt32(clamping: ageMs / 1_000 + (ageMs % 1_000 == 0 ? 0 : 1))
    return TopicConfiguration.History(
      events: UInt16(events), bytes: UInt32(bytes), ageSeconds: seconds)
  }

  /// Checks the number of events that are published together.
  package func check(eventCount: Int) throws(SessionFailure) {
    try Self.check(eventCount, Int(options.outboxEventsMax), "the events of one publish")
  }

  private static func check(_ value: Int, _ most: Int, _ what: String) throws(SessionFailure) {
    if 1...most ~= value { return }
    throw SessionFailure(.invalid, "\(what) must be between 1 and \(most), not \(value)")
  }
}
