/// A moment until which a thread waits, on the system's monotonic clock.
package struct Deadline: Sendable {
  /// Nil is never.
  let time: timespec?

  /// - Parameter milliseconds: from now on; `.max` for no limit.
  package init(milliseconds: UInt32) {
    guard milliseconds != .max else {
      time = nil
      return
    }
    var time = Self.now
    time.tv_sec += Int(milliseconds / 1_000)
    time.tv_nsec += Int(milliseconds % 1_000) * 1_000_000
    if time.tv_nsec >= 1_000_000_000 {
      time.tv_sec += 1
      time.tv_nsec -= 1_000_000_000
    }
    self.time = time
  }

  package static var now: timespec {
    var now = timespec()
    unsafe clock_gettime(CLOCK_MONOTONIC, &now)
    return now
  }

  package var isPast: Bool {
    guard let time else { return false }
    let now = Self.now
    return (now.tv_sec, now.tv_nsec) >= (time.tv_sec, time.tv_nsec)
  }
}
