/// A device that transfers one piece of data after the other.
struct SimBandwidth {
  /// Nil for no limit.
  var bytesPerMs: Int?
  private var busyUntil: UInt64 = 0

  /// Returns the nanoseconds until these bytes are through.
  mutating func transfer(bytes: Int, now: UInt64) -> Int {
    guard let bytesPerMs, bytes > 0 else { return 0 }
    busyUntil = max(busyUntil, now) + UInt64(bytes * 1_000_000 / bytesPerMs)
    return Int(busyUntil - now)
  }
}
