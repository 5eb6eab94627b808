/// Time-outs of the failure detector, in nanoseconds.
package struct DetectorOptions: Hashable, Sendable {
  /// The interval of a peer's heartbeats.
  package var interval: UInt64
  /// A peer is suspected after this time without a message from it.
  package var suspectAfter: UInt64
  /// How long to wait for other nodes' opinions about a suspect.
  package var opinionWait: UInt64
  /// A suspect is declared dead after this long even if other nodes still hear it: it can't be
  /// reached from here, and what it owns doesn't work.
  package var hearsayMax: UInt64
  /// How long the first message of a peer that was just admitted may take.
  package var arrivalMax: UInt64
  /// A seeded fault: each delay of the loop begins all suspicions anew.
  package var restartsSuspicions: Bool = false
  /// The interval of heartbeats that is enough for a node that isn't a monitor.
  package var slowInterval: UInt64 { 16 * interval }
  /// The number of members that get every heartbeat of all others. If all did, the heartbeats would
  /// grow with the square of the members.
  package static let monitorsMax: Int = 9

  private static let ms: UInt64 = 1_000_000

  /// Declares a node dead after 55 to 95 ms.
  package static let fast = DetectorOptions(
    interval: 10 * ms, suspectAfter: 55 * ms, opinionWait: 30 * ms, hearsayMax: 1_000 * ms,
    arrivalMax: 2_000 * ms)
  /// Declares a node dead after 120 to 200 ms.
  package static let `default` = DetectorOptions(
    interval: 25 * ms, suspectAfter: 120 * ms, opinionWait: 60 * ms, hearsayMax: 2_000 * ms,
    arrivalMax: 3_000 * ms)
  /// Declares a node dead after 1 to 1.4 s.
  package static let relaxed = DetectorOptions(
    interval: 100 * ms, suspectAfter: 1_000 * ms, opinionWait: 300 * ms, hearsayMax: 6_000 * ms,
    arrivalMax: 10_000 * ms)
}
