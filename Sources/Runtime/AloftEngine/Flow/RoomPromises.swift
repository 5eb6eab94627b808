/// How many waits for room were answered lately, and haven't been made use of.
///
/// A sender doesn't say when it has finished, and most bursts fit into their queues. So promises
/// fade: a sixteenth of them lapses each second, and the rest after a minute without a change.
struct RoomPromises {
  /// With the default queue, half a gibibyte.
  private static let countMax: UInt32 = 1_024

  /// The period of the last change in the high half, then a set bit, `isAwaitedAlone` and the
  /// count. 0 until the first change.
  private(set) var rawValue: UInt32 = 0

  /// Whether the receiver has senders that wait for room.
  var isPaced: Bool { rawValue != 0 }

  /// Whether a sender has waited for this very receiver, and not for its group.
  var isAwaitedAlone: Bool { rawValue & 0x4000 != 0 }

  mutating func noteAwaitedAlone() { rawValue |= 0x4000 }

  func count(atMs now: UInt64) -> UInt32 {
    // Another thread may have read the clock just before the last change.
    let periods = Int16(bitPattern: Self.period(now) &- UInt16(rawValue >> 16))
    guard periods.magnitude < 60 else { return 0 }
    return (0..<periods.magnitude).reduce(rawValue & 0x3FFF) { count, _ in count - count / 16 }
  }

  mutating func add(_ change: Int, atMs now: UInt64) {
    let count: UInt32 = min(UInt32(clamping: Int(count(atMs: now)) + change), Self.countMax)
    rawValue = UInt32(Self.period(now)) << 16 | 0x8000 | rawValue & 0x4000 | count
  }

  private static func period(_ nowMs: UInt64) -> UInt16 { UInt16(truncatingIfNeeded: nowMs >> 10) }
}

extension ConnectionState {
  /// They lie where the detail of the end will, so that a connection takes no more memory.
  var promises: RoomPromises {
    get { RoomPromises(rawValue: reason == 0 ? detail : 0) }
    set { if reason == 0 { detail = newValue.rawValue } }
  }
}
