/// The pace that a store's indexes keep up with, so that a database which has gone back in time
/// doesn't give out an index twice. Versions have 48 bits for the index.
package enum IndexClock {
  /// 1 January 2025, in seconds since 1970.
  package static let originSeconds: UInt64 = 1_735_689_600
  /// More than a cluster commits on average.
  package static let indexesPerSecond: UInt64 = 1 << 16
  /// Reached in 2093. A clock that is set wrongly leaves half of the indexes.
  package static let indexMax: UInt64 = 1 << 47

  /// An index above all that the cluster which had this one has taken from the clock by now; 0 for
  /// a cluster that merely counts.
  package static func index(after known: UInt64, secondsSince1970 seconds: UInt64) -> UInt64 {
    guard known >= 1 << 40, seconds > originSeconds else { return 0 }
    return min(seconds + 1 - originSeconds, indexMax / indexesPerSecond) * indexesPerSecond
  }
}
