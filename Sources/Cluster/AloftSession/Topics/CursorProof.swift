/// Names the publication before a cursor, so that the cursor can be checked against a history.
///
/// A restored store gives the numbers of lost events out again, and nothing tells a restored disk
/// snapshot from a restart. But the new event with that number has another key, which is random
/// unless it is a caller's, or other contents. All releases store both, so a proof isn't stored.
package struct CursorProof: Hashable, Sendable, LosslessStringConvertible {
  private static let radix: Int = 36
  /// The numbers with six digits, of which there are about two billion.
  private static let values: Range<UInt32> = 60_466_176..<2_176_782_336

  /// Never 0, which stands for no proof in messages.
  package let rawValue: UInt32

  /// Nil for a number that is no proof.
  package init?(rawValue: UInt32) {
    guard Self.values.contains(rawValue) else { return nil }
    self.rawValue = rawValue
  }

  /// That of all events of one publication. Programs store it, so it must never change.
  package init(key: UInt64, fingerprint: UInt32, lastEvent: UInt64) {
    let hash: UInt64 = SipHash(key: (key, 0)).short(lastEvent, UInt64(fingerprint), 0)
    rawValue = Self.values.lowerBound + UInt32(hash % UInt64(Self.values.count))
  }

  /// Nil for a text that is no proof.
  package init?(_ description: String) {
    self.init(rawValue: UInt32(description, radix: Self.radix) ?? 0)
  }

  /// Six letters and digits.
  package var description: String { String(rawValue, radix: Self.radix) }
}
