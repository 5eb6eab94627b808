// The one conversion of time limits: timers count milliseconds.
extension Duration {
  /// In milliseconds, rounded up: a wait of this length never ends early.
  package var milliseconds: Int64 {
    // Up to a week without a division of 128 bits: a millisecond is 2^15 * 5^15 attoseconds.
    if attoseconds > 0, attoseconds <= 1 << 79 {
      return Int64(UInt64((attoseconds - 1) >> 15) / 30_517_578_125) + 1
    }
    let (seconds, fraction) = components
    let (part, rest) = fraction.quotientAndRemainder(dividingBy: 1_000_000_000_000_000)
    let (whole, isTooLarge) = seconds.multipliedReportingOverflow(by: 1_000)
    let (sum, isTooMuch) = whole.addingReportingOverflow(part + (rest > 0 ? 1 : 0))
    return isTooLarge || isTooMuch ? (seconds < 0 ? .min : .max) : sum
  }

  /// What can be added to a moment of a clock: 0 to 68 years.
  package var clampedToClock: Duration { min(max(self, .zero), .seconds(1 << 31)) }

  /// The milliseconds of an option that may be 0.
  /// - Parameter name: names the option in the error's sentence.
  package func milliseconds(_ name: StaticString) throws(AloftError) -> UInt32 {
    let value = milliseconds
    guard 0...Int64(Int32.max) ~= value else {
      throw AloftError(.invalidOption, "\(name) must be between 0 and 24 days, not \(self)")
    }
    return UInt32(value)
  }
}

extension Duration? {
  /// The milliseconds of an option, and 0 for nil, which means that there is no limit.
  package func milliseconds(_ name: StaticString) throws(AloftError) -> UInt32 {
    guard let self else { return 0 }
    let value = self.milliseconds
    guard 1...Int64(Int32.max) ~= value else {
      throw AloftError(
        .invalidOption, "\(name) must be more than 0 and at most 24 days, not \(self)")
    }
    return UInt32(value)
  }
}
