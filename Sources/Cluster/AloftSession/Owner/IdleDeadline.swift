/// Computes when a session ends that isn't used again, from the outages since its last use.
///
/// No outage counts as idle time. In a long one the session's client may have asked in vain, so the
/// idle time begins again whenever outages add up to a tenth of the time-out. But twice the
/// time-out of service is enough, or frequent outages would keep all sessions for ever.
struct IdleDeadline {
  private let usedAtMs: UInt64
  private let timeoutMs: UInt64
  /// When the idle time last began, and the length of the outages since.
  private var beganAtMs: UInt64
  private var pausedMs: UInt64 = 0
  private var lostMs: UInt64 = 0
  private var resumedAtMs: UInt64 = 0

  init(usedAtMs: UInt64, timeoutMs: UInt32) {
    self.usedAtMs = usedAtMs
    self.timeoutMs = UInt64(timeoutMs)
    beganAtMs = usedAtMs
  }

  /// Outages must come in order. What overlaps with an earlier one is ignored.
  mutating func add(outage: Range<UInt64>) {
    let startMs: UInt64 = max(outage.lowerBound, usedAtMs, resumedAtMs)
    guard outage.upperBound > startMs else { return }
    resumedAtMs = outage.upperBound
    lostMs += resumedAtMs - startMs
    pausedMs += resumedAtMs - startMs
    guard pausedMs >= timeoutMs / 10 else { return }
    beganAtMs = resumedAtMs
    pausedMs = 0
  }

  /// - Parameter graceMs: the time that clients get to return after an outage.
  func endMs(graceMs: UInt64) -> UInt64 {
    let end: UInt64 = max(beganAtMs + pausedMs + timeoutMs, resumedAtMs + min(graceMs, timeoutMs))
    return min(end, usedAtMs + lostMs + 2 * timeoutMs)
  }
}
