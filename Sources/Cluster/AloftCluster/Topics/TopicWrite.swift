package import AloftSession

/// What a caller wants to be stored in a topic, all or nothing.
package struct TopicWrite: Sendable {
  /// What a write, and each of its events, counts for beside its bytes while it waits.
  private static let overheadBytes: Int = 32

  let events: [[UInt8]]
  private let key: [UInt8]?
  private let change: TopicChange?
  private let after: TopicCursor?
  private let isStrict: Bool
  private let fingerprint: UInt32

  /// It hashes the contents, so make it on the caller's thread.
  /// - Parameters:
  ///   - events: 1 to 65,535.
  ///   - key: the caller's idempotency key.
  ///   - after: it fails with `conflict` if the state has changed since this cursor.
  ///   - isUpdate: the caller has computed the change, so a repetition may have other contents.
  package init(
    _ events: [[UInt8]], key: [UInt8]? = nil, change: TopicChange? = nil,
    after: TopicCursor? = nil, isUpdate: Bool = false
  ) {
    (self.events, self.key, self.change, self.after) = (events, key, change, after)
    let kind: KeyFingerprint.Kind = isUpdate ? .update : change == nil ? .events : .change
    // Events that were stored below format version 8 may be repeated with any bytes.
    isStrict = key != nil && kind == .change
    fingerprint = key == nil ? 0 : KeyFingerprint.make(kind, events, change)
  }

  var hasCallersKey: Bool { key != nil }
  var eventBytes: Int { events.reduce(0) { $0 + $1.count } }
  var changeBytes: Int { change?.bytes.count ?? 0 }

  /// What it counts for while it waits.
  var byteCount: Int {
    eventBytes + (key?.count ?? 0) + changeBytes + (events.count + 1) * Self.overheadBytes
  }

  /// - Parameter ownKey: makes the key of a write whose caller has given none.
  func publication(_ keys: SessionKeys, salt: UInt64, ownKey: () -> UInt64) -> EventPublication {
    var made = EventPublication(key: key.map { keys.id(named: $0).low } ?? ownKey(), events: events)
    made.fingerprint = KeyFingerprint.exact(fingerprint)
    made.isStrict = isStrict
    made.change = change
    made.condition = after.map { TopicCondition(salt: salt, $0) }
    return made
  }
}
