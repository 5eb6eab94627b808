import AloftAtomics

// Limits within which something must be done.
extension Duration {
  /// At least a millisecond. 292 years and whatever is longer are the same, so that clocks of
  /// nanoseconds can be added to it.
  package var limitMilliseconds: UInt64 {
    UInt64(min(max(1, milliseconds), Int64.max / 1_000_000))
  }

  /// The same where 32 bits are kept of it; nil for what they can't hold, 50 days and more.
  package var shortLimitMilliseconds: UInt32? { UInt32(exactly: limitMilliseconds) }
}
