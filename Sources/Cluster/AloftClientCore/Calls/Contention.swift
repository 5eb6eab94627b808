internal import AloftAtomics
internal import AloftSystem

/// Repeats an update while others change the same session: until its time is over, after pauses of
/// random length that grows, so that competing updates spread out.
package struct Contention {
  private let end: UInt64
  /// The time that another attempt needs. With less, the result would only be that nobody knows
  /// whether it was in time.
  private let neededNs: UInt64
  private var pauseMaxNs: UInt64 = 1_000_000

  init(patienceNs: UInt64, now: UInt64 = BootClock.now()) {
    end = now + patienceNs
    neededNs = patienceNs / 8
  }

  /// The remaining time for the next request.
  package var patience: Duration { .milliseconds(patienceMs(now: BootClock.now())) }

  func patienceMs(now: UInt64) -> UInt32 {
    UInt32(clamping: max(1, (end.saturatingMinus(now) + 999_999) / 1_000_000))
  }

  /// Waits before the next attempt, after another write came first.
  /// - Throws: `failure` when there is no time for another attempt; `CancellationError`.
  package nonisolated(nonsending) mutating func wait(
    after failure: SessionFailure, isUrgent: Bool = false
  ) async throws {
    if isUrgent { pauseMaxNs = 8_000_000 }
    let pause: Duration? = nextPause()
    guard let pause else { throw failure }
    try await Task.sleep(for: pause)
  }

  /// The pause before the next attempt; nil when there is no time for one.
  mutating func nextPause() -> Duration? {
    let pauseNs = UInt64.random(in: 0...pauseMaxNs)
    pauseMaxNs = min(pauseMaxNs * 2, 64_000_000)
    return BootClock.now() + pauseNs + neededNs < end ? .nanoseconds(pauseNs) : nil
  }
}
