package struct BreakerLimits: Sendable, Equatable {
  /// Consecutive failures after which attempts are suspended; 0 for never.
  package var failuresMax = 5
  /// The first suspension, in nanoseconds; each failed probe doubles it.
  package var pause: UInt64 = 1_000_000_000
  package var pauseMax: UInt64 = 30_000_000_000
  /// A suspension only steers attempts to another upstream: while there is none that works, they go
  /// on at a steady pace, and requests wait for them.
  package var keepsTrying: Bool = false

  package init() {}
}

/// Whether attempts on an upstream are allowed (Nygard, Release It!, 2007): closed while they
/// succeed, open after consecutive failures, and half-open after the suspension, when one probe at
/// a time decides.
package struct CircuitBreaker: Sendable {
  package enum State: Equatable, Sendable {
    case closed(failures: Int)
    case open(until: UInt64, pause: UInt64, failures: Int)
    case halfOpen(pause: UInt64, failures: Int)
  }

  package private(set) var state = State.closed(failures: 0)
  private let limits: BreakerLimits
  /// While closed, or the last resort, the next attempt may not begin before this.
  private var retryAt: UInt64 = 0
  /// No attempt may begin before this, whatever became of the last one.
  private var heldUntil: UInt64 = 0

  /// After up to this number of consecutive failures the next attempt begins at once; then there is
  /// a pause, which doubles.
  private static let atOnce = 4
  private static let retryPause: UInt64 = 10_000_000
  /// With `keepsTrying`, the longest pause in nanoseconds: an upstream's return is noticed so soon.
  private static let retryPauseMax: UInt64 = 250_000_000

  package init(_ limits: BreakerLimits) { self.limits = limits }

  /// Whether an attempt may begin. If the breaker is open, that attempt is the probe.
  /// `isLastResort`: the pool keeps trying, and has no upstream that works.
  package func permits(now: UInt64, isLastResort: Bool = false) -> Bool {
    permitsAt(isLastResort: isLastResort).map { now >= $0 } ?? false
  }

  /// From when on an attempt may begin; nil while that depends on a probe.
  private func permitsAt(isLastResort: Bool) -> UInt64? {
    if isLastResort { return max(retryAt, heldUntil) }
    switch state {
    case .closed: return max(retryAt, heldUntil)
    case .open(let until, _, _): return max(until, heldUntil)
    case .halfOpen: return nil
    }
  }

  /// The upstream has ended a new resource before anybody used it, as a proxy does that has nothing
  /// behind it. That is no failure to open, but the next attempt would end alike.
  mutating func hold(now: UInt64) { heldUntil = now &+ Self.retryPauseMax }

  /// With `keepsTrying`: one attempt in each pause, however many requests wait.
  private mutating func pace(_ now: UInt64) {
    guard limits.keepsTrying, failures > 0 else { return }
    retryAt = now &+ min(Self.retryPause << UInt64(min(failures - 1, 20)), Self.retryPauseMax)
  }

  package mutating func began(now: UInt64) {
    heldUntil = 0
    pace(now)
    guard case .open(let until, let pause, let failures) = state else { return }
    if limits.keepsTrying, now < until { return }
    precondition(now >= until, "an attempt while the breaker is open")
    state = .halfOpen(pause: pause, failures: failures)
  }

  /// Whether waiting would be in vain: attempts are suspended, or a probe is under way.
  package func isDown(now: UInt64) -> Bool {
    if case .closed = state { false } else { !permits(now: now) }
  }

  package mutating func succeeded() {
    state = .closed(failures: 0)
    retryAt = 0
  }

  /// `random` lengthens the suspension by up to a quarter, so that many pools don't probe at once.
  package mutating func failed(now: UInt64, random: UInt64) {
    defer { pace(now) }
    switch state {
    case .closed(let failures):
      if limits.failuresMax == 0 || failures + 1 < limits.failuresMax {
        state = .closed(failures: failures + 1)
        guard failures + 1 > Self.atOnce else { return }
        let pause = Self.retryPause << UInt64(min(failures - Self.atOnce, 20))
        retryAt = now &+ min(pause, limits.pause)
      } else {
        open(limits.pause, failures + 1, now, random)
      }
    case .halfOpen(let pause, let failures):
      let doubled = pause > limits.pauseMax / 2 ? limits.pauseMax : pause * 2
      open(doubled, failures + 1, now, random)
    case .open(let until, let pause, let failures):
      // An attempt that began before the breaker opened, or as the last resort.
      state = .open(until: until, pause: pause, failures: failures + 1)
    }
  }

  private mutating func open(
    _ pause: UInt64, _ failures: Int, _ now: UInt64, _ random: UInt64
  ) {
    let longer = pause + (pause / 4 == 0 ? 0 : random % (pause / 4))
    state = .open(until: now &+ longer, pause: pause, failures: failures)
  }

  /// When the suspension ends; nil if there is none.
  package var reopensAt: UInt64? {
    if case .open(let until, _, _) = state { return until }
    return nil
  }

  /// When the suspension or the pause ends.
  func asksAgainAt(isLastResort: Bool) -> UInt64? {
    permitsAt(isLastResort: isLastResort).flatMap { $0 == 0 ? nil : $0 }
  }

  /// Whether so many attempts in a row have failed that the breaker has opened.
  var hasTripped: Bool {
    if case .closed = state { false } else { true }
  }

  package var failures: Int {
    switch state {
    case .closed(let failures), .open(_, _, let failures), .halfOpen(_, let failures): failures
    }
  }
}
