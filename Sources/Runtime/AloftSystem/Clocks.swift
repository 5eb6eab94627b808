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

  private static let weekdays: [String] = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
  private static let months: [String] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
  ]

  /// Such as `2026-12-20 21:05:31 UTC`.
  package static func text(_ milliseconds: UInt64) -> String {
    format(Int(milliseconds / 1_000)) { _ in "%Y-%m-%d %H:%M:%S UTC" }
  }

  /// Such as `2026-12-20`, in UTC.
  package static var today: String { format(Int(milliseconds / 1_000)) { _ in "%Y-%m-%d" } }

  /// RFC 3339, such as `2026-12-20T21:05:31.040Z`.
  package static func timestamp(_ time: timespec) -> String {
    let fraction: Substring = String(1_000 + time.tv_nsec / 1_000_000).dropFirst()
    return format(time.tv_sec) { _ in "%Y-%m-%dT%H:%M:%S" } + ".\(fraction)Z"
  }

  /// RFC 9110, section 5.6.7. `strftime` would take the names from the host program's locale.
  package static func httpDate(seconds: Int) -> String {
    format(seconds) { "\(weekdays[$0.weekday]), %d \(months[$0.month]) %Y %H:%M:%S GMT" }
  }

  /// - Parameter pattern: one of `strftime`.
  private static func format(
    _ seconds: Int, _ pattern: ((weekday: Int, month: Int)) -> String
  ) -> String {
    var seconds: time_t = seconds
    var parts = unsafe tm()
    unsafe gmtime_r(&seconds, &parts)
    let pattern: String = unsafe pattern((Int(parts.tm_wday), Int(parts.tm_mon)))
    var text = [UInt8](repeating: 0, count: 48)
    let count: Int = unsafe strftime(&text, 48, pattern, &parts)
    return String(decoding: text[..<count], as: UTF8.self)
  }
}
