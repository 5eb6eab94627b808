internal import AloftMembership

/// What a publication does to its topic's state.
package struct TopicChange: Sendable {
  /// The most bytes that a topic's state may have.
  package static let stateBytesMax: Int = 1 << 20

  /// The new state, or a list of fields.
  package let bytes: [UInt8]
  let isPatch: Bool

  /// Replaces the state.
  package init(state: [UInt8]) { (bytes, isPatch) = (state, false) }

  /// The change that a `patch` of a session would make.
  package init(_ patch: SessionOperation) {
    precondition(patch.kind == .patch, "a topic's state is patched by another operation")
    var writer = ByteWriter()
    patch.writeBody(&writer)
    (bytes, isPatch) = (writer.take(), true)
  }
}

/// A publication takes effect only if its topic's state is still what it was at a cursor.
package struct TopicCondition: Sendable {
  /// What the cluster's epochs are made with, at the node that asks.
  let salt: UInt64
  let cursor: TopicCursor

  /// - Parameter salt: as `TopicCursor.epoch` gets it for the cluster.
  package init(salt: UInt64, _ cursor: TopicCursor) { (self.salt, self.cursor) = (salt, cursor) }
}

/// New options for a topic that exists. Those that are nil stay.
package struct TopicConfiguration: Sendable {
  /// How much a history keeps.
  package struct History: Sendable {
    package let events: UInt16
    package let bytes: UInt32
    /// 0 if its events don't age.
    package let ageSeconds: UInt32

    /// The history with these limits.
    package init(events: UInt16, bytes: UInt32, ageSeconds: UInt32) {
      (self.events, self.bytes, self.ageSeconds) = (events, bytes, ageSeconds)
    }
  }

  var history: History?
  var idleTimeoutMs: UInt32?

  /// - Parameter idleTimeoutMs: 0 for none.
  package init(history: History? = nil, idleTimeoutMs: UInt32? = nil) {
    (self.history, self.idleTimeoutMs) = (history, idleTimeoutMs)
  }

  /// Each part is a byte that says whether it is there, and then its numbers.
  package var operation: SessionOperation {
    var writer = ByteWriter()
    writer.put(UInt8(history == nil ? 0 : 1))
    if let history {
      writer.put(history.events)
      writer.put(history.bytes)
      writer.put(history.ageSeconds)
    }
    writer.put(UInt8(idleTimeoutMs == nil ? 0 : 1))
    if let idleTimeoutMs { writer.put(idleTimeoutMs) }
    return .encoded(.configureTopic, writer.take())
  }

  init(_ body: UnsafeRawBufferPointer) throws(MalformedBytes) {
    var reader = unsafe ByteReader(body)
    if try reader.byte() != 0 {
      history = try History(events: reader.short(), bytes: reader.word(), ageSeconds: reader.word())
    }
    if try reader.byte() != 0 { idleTimeoutMs = try reader.word() }
    try reader.end()
  }
}
