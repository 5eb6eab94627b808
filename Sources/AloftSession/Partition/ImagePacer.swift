internal import AloftAtomics

/// Lets images yield to writes. At full speed, those of small slots take more than half of a
/// database whose processor is the limit, so its capacity would swing from second to second.
package struct ImagePacer {
  /// Images get a sixteenth of the time.
  private static var pauseFactor: UInt64 { 15 }
  /// A step that has waited for a lock says nothing about the load.
  private static var pauseMaxNs: UInt64 { 3_000_000_000 }
  private static var calmNs: UInt64 { 1_000_000_000 }

  private var pacedUntil: UInt64 = 0
  private var beganAt: UInt64?
  private var nextAt: UInt64 = 0

  /// No write waits.
  package init() {}

  /// Writes are queueing up.
  package mutating func noteCongestion(now: UInt64) { pacedUntil = now + Self.calmNs }

  /// Begins a step of at most so many bytes, after the last one has ended; nil during a pause.
  package mutating func beginStep(bytesMax: Int, now: UInt64) -> Int? {
    if let beganAt: UInt64 = beganAt.take() {
      nextAt = now + min(Self.pauseFactor * now.saturatingMinus(beganAt), Self.pauseMaxNs)
    }
    guard now < pacedUntil else { return bytesMax }
    guard now >= nextAt else { return nil }
    beganAt = now
    return bytesMax / 8
  }
}
