/// What has happened to the path between two processes.
package enum SimPathFault: Sendable {
  /// Nothing arrives until it heals.
  case silent
  /// Connections are reset and refused, as by a firewall.
  case rejected
}

/// A process of the world: the state that its loops share. It stands for its machine, too, so the
/// loops of a restarted program may have the same one. Times in nanoseconds.
package final class SimProcess {
  /// Maximum number of open sockets.
  package var descriptorsMax: Int
  package internal(set) var descriptorsUsed = 0
  /// One descriptor is reserved, to answer connections when there is no other.
  package var hasSpare = true

  /// What its monotonic clock and its time of day are ahead of the world's clock. The first wraps
  /// around, so that a clock which has begun again can be behind.
  package var bootOffset: UInt64 = 0
  package var wallOffset: UInt64 = 0
  /// One in this many readings of its clock follows a preemption; 0 for none.
  package var readingsPerPreemption: Int = 0
  /// Stopped until then, as by SIGSTOP.
  package var frozenUntil: UInt64 = 0
  /// The time that none of its clocks has counted, because its machine was paused.
  package var pausedTime: UInt64 = 0
  /// It runs for 20 ms of each 100 only, beginning at this offset.
  package var throttle: UInt64?
  /// Added to the way of all that it sends and receives.
  package var distance: UInt64 = 0
  /// The last time until which a turn had to wait for it.
  package internal(set) var heldUntil: UInt64 = 0
  /// With ``SimOptions/hasProcessClocks``: the time that the process has reached. Its next turn
  /// waits until the world has caught up.
  var busyUntil: UInt64 = 0
  var pathFaults: [ObjectIdentifier: SimPathFault] = [:]
  var packetLimits: [ObjectIdentifier: Int] = [:]

  private static let throttlePeriod: UInt64 = 100_000_000
  private static let throttleQuota: UInt64 = 20_000_000

  package init(descriptorsMax: Int = .max) { self.descriptorsMax = descriptorsMax }

  /// Nil if the path to that process is sound.
  package func pathFault(to other: SimProcess?) -> SimPathFault? {
    other.flatMap { pathFaults[ObjectIdentifier($0)] }
  }

  /// The bytes of the largest packet that reaches that process.
  func packetLimit(to other: SimProcess?) -> Int {
    other.flatMap { packetLimits[ObjectIdentifier($0)] } ?? .max
  }

  /// The first moment from this one at which it runs.
  func running(from now: UInt64) -> UInt64 {
    let thawed: UInt64 = max(now, frozenUntil, busyUntil)
    guard let throttle else { return thawed }
    let phase: UInt64 = (thawed - throttle) % Self.throttlePeriod
    return phase < Self.throttleQuota ? thawed : thawed + Self.throttlePeriod - phase
  }
}
