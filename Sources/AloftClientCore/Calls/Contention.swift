/// Repeats an update while others change the same session: until its time is over, after pauses of
/// random length that grows, so that competing updates spread out.
package struct Contention {
  private let end: ContinuousClock.Instant
  /// The time that another attempt needs. With less, the result would only be that nobody knows
  /// whether it was in time.
  private let needed: Duration
  private var pauseMax = Duration.milliseconds(1)

  package init(patience: Duration) {
    end = .now + patience
    needed = patience / 8
  }

  /// The remaining time for the next request.
  package var patience: Duration { max(.milliseconds(1), ContinuousClock.now.duration(to: end)) }

  /// Waits before the next attempt, after another write came first.
  /// - Throws: `failure` when there is no time for another attempt; `CancellationError`.
  package nonisolated(nonsending) mutating func wait(
    after failure: SessionFailure, isUrgent: Bool = false
  ) async throws {
    if isUrgent { pauseMax = .milliseconds(8) }
    let pause: Duration? = nextPause()
    guard let pause else { throw failure }
    try await Task.sleep(for: pause)
  }

  /// The pause before the next attempt; nil when there is no time for one.
  mutating func nextPause() -> Duration? {
    let pause = Duration.microseconds(
      Int64.random(in: 0...pauseMax.components.attoseconds / 1_000_000_000_000))
    pauseMax = min(pauseMax * 2, .milliseconds(64))
    return ContinuousClock.now + pause + needed < end ? pause : nil
  }
}
