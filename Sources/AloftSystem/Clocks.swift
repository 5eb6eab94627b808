/// Monotonic nanoseconds, which continue while the machine is suspended.
package enum BootClock {
  package static func now() -> UInt64 {
    var time = timespec()
    if unsafe clock_gettime(CLOCK_BOOTTIME, &time) != 0 {
      unsafe clock_gettime(CLOCK_MONOTONIC, &time)
    }
    return UInt64(time.tv_sec) &* 1_000_000_000 &+ UInt64(time.tv_nsec)
  }
}

/// The time of day, as a number and as a text.
package enum TimeOfDay {
  package static var milliseconds: UInt64 {
    var wall = timespec()
    unsafe clock_gettime(CLOCK_REALTIME, &wall)
    return UInt64(wall.tv_sec) * 1_000 + UInt64(wall.tv_nsec) / 1_000_000
  }

  /// Such as `2026-12-20 21:05:31 UTC`.
  package static func text(_ milliseconds: UInt64) -> String {
    var seconds = time_t(milliseconds / 1_000)
    var parts = unsafe tm()
    unsafe gmtime_r(&seconds, &parts)
    let (day, month, year) = unsafe (parts.tm_mday, parts.tm_mon + 1, parts.tm_year + 1_900)
    let clock = unsafe [parts.tm_hour, parts.tm_min, parts.tm_sec]
    func two(_ number: Int32) -> String { number < 10 ? "0\(number)" : "\(number)" }
    return "\(year)-\(two(month))-\(two(day)) \(clock.map(two).joined(separator: ":")) UTC"
  }
}
