/// Counts the peers' calls that are neither answered nor cancelled, for a shutdown to wait for.
///
/// The calls aren't listed, so that they cost no memory. One that is never settled counts until
/// the callers of all have stopped waiting.
package struct OwedAnswers {
  private var arrived: UInt64 = 0
  private var settled: UInt64 = 0
  /// No caller waits beyond this time.
  private var untilMs: UInt64 = 0

  mutating func noteArrival(timeoutMs: UInt32, nowMs: UInt64) {
    if nowMs >= untilMs { settled = arrived }
    arrived &+= 1
    untilMs = max(untilMs, nowMs &+ UInt64(timeoutMs))
  }

  mutating func noteSettled() { if settled < arrived { settled &+= 1 } }

  /// Whether as many calls are settled as had arrived at an earlier time, or have timed out.
  package func hasSettled(_ earlier: OwedAnswers, nowMs: UInt64) -> Bool {
    settled >= earlier.arrived || nowMs >= earlier.untilMs
  }
}
