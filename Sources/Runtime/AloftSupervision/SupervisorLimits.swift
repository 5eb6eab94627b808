/// The limit for restarts: more than `max(minimum, fraction x children)` of them within `window`
/// milliseconds, both ends included, are too many.
package struct RestartIntensity: Hashable, Sendable {
  package var minimum: UInt32
  /// In millionths for each child, so that the sum is exact.
  package var millionths: UInt32
  package var window: UInt32
  /// Maximum consecutive restarts of a child that never ran for `stableAfter` in between; 0 for no
  /// limit.
  package var consecutiveMax: UInt8

  /// More than a child can reach within the window with the standard ``RestartBackoff``, which is
  /// 11.
  package init(
    minimum: UInt32 = 16, millionths: UInt32 = 16_000_000, window: UInt32 = 5_000,
    consecutiveMax: UInt8 = 0
  ) {
    self.minimum = minimum
    self.millionths = millionths
    self.window = window
    self.consecutiveMax = consecutiveMax
  }

  package func allowed(children: Int) -> UInt64 {
    max(UInt64(minimum), UInt64(children) * UInt64(millionths) / 1_000_000)
  }
}

/// How long a child that has failed waits before it is started again, in milliseconds: not at all
/// the first time, then `base`, doubled each time up to `most`. Half of it is random, so that
/// children which failed together don't restart together.
package struct RestartBackoff: Hashable, Sendable {
  package var base: UInt32
  package var most: UInt32
  /// A child that has run for this long counts as stable: its failures are counted from 0 again.
  package var stableAfter: UInt32

  package init(base: UInt32 = 10, most: UInt32 = 5_000, stableAfter: UInt32 = 10_000) {
    self.base = base
    self.most = most
    self.stableAfter = stableAfter
  }

  /// - Parameter attempts: restarts before this one.
  func delay(attempts: UInt8, random: UInt64) -> UInt64 {
    guard attempts > 0, base > 0 else { return 0 }
    let full = min(UInt64(base) << UInt64(min(attempts - 1, 31)), UInt64(max(most, base)))
    return full - random % (full / 2 + 1)
  }
}

/// `SupervisorOptions` in the form that the logic uses: checked, in whole numbers.
package struct SupervisorLimits: Hashable, Sendable {
  package var strategy = SupervisorOptions.Strategy.oneForOne
  package var intensity = RestartIntensity()
  package var backoff = RestartBackoff()
  /// Maximum number of children that start, or stop, at a time. With 1 the order is strict: each
  /// has started before the next one begins.
  package var inFlightMax = 1
  package var childrenMax = 1 << 20

  package init() {}
}
