internal import AloftAtomics

/// How long a request has waited since its caller made it. A write takes that along from queue to
/// queue, also between machines, so that their waits can't add up unseen.
package struct RequestAge {
  /// By this machine's clock.
  package let askedAt: UInt64
  /// Its source is overloaded in an earlier process on its way, so it mustn't wait long here.
  package var isOfOverload: Bool = false

  /// Of a request that was made at that time.
  package init(askedAt: UInt64) { self.askedAt = askedAt }

  /// Of a request that has come from another machine with that word.
  package init(word: UInt32, readAt: UInt64) {
    askedAt = readAt.saturatingMinus(UInt64(word >> 1) * 1_000_000)
    isOfOverload = word & 1 != 0
  }

  /// The whole time that the caller has given a request with that deadline.
  func limitNs(until deadline: UInt64) -> UInt64 { deadline.saturatingMinus(askedAt) }

  /// The milliseconds, above one bit for the overload. 0 if it has hardly waited.
  package func word(now: UInt64) -> UInt32 {
    let waitedNs: UInt64 = now.saturatingMinus(askedAt)
    guard isOfOverload || waitedNs >= Overload.quickNs else { return 0 }
    return UInt32(clamping: waitedNs / 1_000_000 * 2) & ~1 | (isOfOverload ? 1 : 0)
  }
}
