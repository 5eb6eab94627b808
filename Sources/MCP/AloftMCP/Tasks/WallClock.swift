internal import AloftSystem

/// The time of day, for people and other machines.
package enum WallClock {
  /// The present, as clients see it.
  package static var text: String { TimeOfDay.timestamp(now) }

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
}
