internal import AloftMembership

/// The events by which a topic ends one principal's streams. As events they have a place in its
/// order, so such a stream gets nothing that is published later. Readers skip them.
package struct StreamRevocation: Sendable {
  private static let byteCount: Int = 32

  private let tag: (UInt64, UInt64)

  /// Those of the cluster with these keys.
  package init(_ keys: SessionKeys) { tag = keys.revocationTag }

  /// The event that ends this principal's streams.
  package func event(for principal: Principal) -> [UInt8] {
    ByteWriter.array(capacity: Self.byteCount) { writer in
      for word in [tag.0, tag.1, principal.high, principal.low] { writer.put(word) }
    }
  }

  /// Whether the event ends any principal's streams.
  package func isOne(_ event: [UInt8]) -> Bool { principal(in: event) != nil }

  /// The principal whose streams the event ends; nil for an ordinary event.
  package func principal(in event: [UInt8]) -> Principal? {
    guard event.count == Self.byteCount else { return nil }
    return try? ByteReader.read(event) { reader throws(MalformedBytes) in
      guard try (reader.long(), reader.long()) == tag else { throw MalformedBytes() }
      return try Principal(high: reader.long(), low: reader.long())
    }
  }
}
