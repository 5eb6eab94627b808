internal import AloftSystem

/// The time of day, for people and other machines.
package enum WallClock {
  /// The present, as clients see it.
  package static var text: String { text(now) }

  /// Since 1970.
  static var seconds: Int { now.tv_sec }

  /// Since 1970.
  package static var milliseconds: Int {
    let time: timespec = now
    return time.tv_sec * 1_000 + time.tv_nsec / 1_000_000
  }

  /// The same of a ``text``.
  package static func milliseconds(_ text: String) -> Int? {
    let numbers: [Int32] = text.split { !$0.isNumber }.compactMap { UInt16($0).map(Int32.init) }
    guard numbers.count == 7 else { return nil }
    var parts = unsafe tm()
    unsafe (parts.tm_year, parts.tm_mon) = (numbers[0] - 1_900, numbers[1] - 1)
    unsafe (parts.tm_mday, parts.tm_hour) = (numbers[2], numbers[3])
    unsafe (parts.tm_min, parts.tm_sec) = (numbers[4], numbers[5])
    return unsafe timegm(&parts) * 1_000 + Int(numbers[6])
  }

  static var now: timespec {
    var time = timespec()
    unsafe clock_gettime(CLOCK_REALTIME, &time)
    return time
  }

  /// ISO 8601 in UTC, to the millisecond.
  static func text(_ time: timespec) -> String {
    var parts = unsafe tm()
    var seconds = time.tv_sec
    unsafe gmtime_r(&seconds, &parts)
    func digits(_ value: Int32, _ count: Int = 2) -> String {
      let text = String(value)
      return String(repeating: "0", count: max(0, count - text.utf8.count)) + text
    }
    let date = unsafe [parts.tm_year + 1_900, parts.tm_mon + 1, parts.tm_mday]
    let clock = unsafe [parts.tm_hour, parts.tm_min, parts.tm_sec]
    return date.map { digits($0) }.joined(separator: "-") + "T"
      + clock.map { digits($0) }.joined(separator: ":")
      + ".\(digits(Int32(time.tv_nsec / 1_000_000), 3))Z"
  }
}
