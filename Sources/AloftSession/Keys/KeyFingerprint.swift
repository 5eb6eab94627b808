/// Tells the publications to a topic apart that have the same key: 30 bits of a hash of the
/// contents, and 2 for the kind. It is stored, so it must never change.
package enum KeyFingerprint {
  /// What a caller has asked for.
  package enum Kind: UInt32, Sendable {
    case events = 1
    case change
    /// A change that the caller computes, so that a repetition has other contents.
    case update
  }

  private static let kindMask: UInt32 = 3

  /// That of a publication with these contents.
  package static func make(_ kind: Kind, _ events: [[UInt8]], _ change: TopicChange?) -> UInt32 {
    var hash: UInt64 = change?.isPatch == true ? 1 : 0
    for bytes in events + [change?.bytes ?? []] { hash = SipHash(key: (hash, 0)).short(bytes) }
    return UInt32(truncatingIfNeeded: hash) & ~kindMask | kind.rawValue
  }

  /// Whether a publication repeats an earlier one. Those without a fingerprint had only events.
  static func isRepetition(_ own: UInt32, of earlier: UInt32, isStrict: Bool) -> Bool {
    if isStrict, earlier != 0 { return own == earlier }
    return max(own & kindMask, Kind.events.rawValue)
      == max(earlier & kindMask, Kind.events.rawValue)
  }
}
