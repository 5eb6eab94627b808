/// Tells the publications to a topic apart that have the same key: 30 bits of a hash of the
/// contents, and 2 for the kind. It is stored, so it must never change.
///
/// From format version 8 on, the kind of events is stored as 0. Such a fingerprint always refuses
/// other contents, and an earlier one only if the later publication is strict.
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

  /// The same fingerprint as format version 8 stores it.
  package static func exact(_ fingerprint: UInt32) -> UInt32 {
    let hash: UInt32 = fingerprint & ~kindMask
    return fingerprint & kindMask == Kind.events.rawValue && hash != 0 ? hash : fingerprint
  }

  /// Whether a publication repeats an earlier one. Those without a fingerprint had only events.
  static func isRepetition(_ own: UInt32, of earlier: UInt32, isStrict: Bool) -> Bool {
    if earlier != 0, earlier & kindMask == 0 { return exact(own) == earlier }
    if isStrict, earlier != 0 { return own == earlier }
    return max(own & kindMask, Kind.events.rawValue)
      == max(earlier & kindMask, Kind.events.rawValue)
  }
}
