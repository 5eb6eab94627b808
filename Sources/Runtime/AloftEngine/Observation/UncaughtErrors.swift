package import AloftSystem

/// Reports a runtime's uncaught errors: to the program's hook, else to the log of a service that
/// runs the runtime, else to standard error. Any thread.
///
/// Standard error gets a line a second of each kind, so that a flood of one kind hides no other.
/// What comes meanwhile is counted, and its last one is written when the second is over.
package final class UncaughtErrors: Sendable {
  package typealias Receiver = @Sendable (UncaughtFailure) -> Void

  /// The failures of one kind since its last line.
  private struct Tally {
    var quietUntilMs: UInt64 = 0
    var hasTimer: Bool = false
    var last: UncaughtFailure?
    var earlier: Int = 0
    var earlierMessages: Int = 0

    mutating func add(_ failure: UncaughtFailure) {
      guard let before: UncaughtFailure = exchange(&last, with: failure) else { return }
      earlier += 1
      earlierMessages += (before.error as? DroppedMessages)?.count ?? 0
    }

    var line: String? {
      guard let last else { return nil }
      guard earlier > 0 else { return last.description }
      let messages: String = earlierMessages > 0 ? ", with \(earlierMessages) messages" : ""
      return "\(last) (and \(earlier) more before\(messages))"
    }
  }

  private static let pauseMs: UInt64 = 1_000

  package let hook: Locked<Receiver?> = .init(nil)
  package let log: Locked<Receiver?> = .init(nil)
  private let tallies: Locked<[UncaughtFailure.Kind: Tally]> = .init([:])
  private let clockNs: @Sendable () -> UInt64
  private let output: @Sendable (String) -> Void

  package init(
    clockNs: @escaping @Sendable () -> UInt64 = BootClock.now,
    output: @escaping @Sendable (String) -> Void = ErrorOutput.writeLine
  ) {
    self.clockNs = clockNs
    self.output = output
  }

  deinit { flush() }

  package func report(_ failure: UncaughtFailure) {
    if let receiver: Receiver = hook.value ?? log.value { return receiver(failure) }
    let kind: UncaughtFailure.Kind = failure.kind
    let nowMs: UInt64 = clockNs() / 1_000_000
    let waitMs: UInt64? = tallies.withLock { tallies in
      tallies[kind, default: Tally()].add(failure)
      guard let tally: Tally = tallies[kind], !tally.hasTimer else { return nil }
      tallies[kind]?.hasTimer = true
      return max(tally.quietUntilMs, nowMs) - nowMs
    }
    guard let waitMs else { return }
    guard waitMs > 0 else { return writeTally(of: kind, nowMs: nowMs) }
    // Without a timer it is written with the next one, or at the end.
    let loop: EventLoop? = EventLoop.current?.uncaught === self ? .current : nil
    let timer: TimerID? = loop?.startTimer(afterMilliseconds: waitMs) { [self] in
      writeTally(of: kind, nowMs: nowMs + waitMs)
    }
    if timer == nil { tallies.withLock { $0[kind]?.hasTimer = false } }
  }

  /// Writes what was held back, because a loop has ended with its timers.
  func flush() {
    for tally in tallies.withLock({ exchange(&$0, with: [:]) }).values { tally.line.map(output) }
  }

  private func writeTally(of kind: UncaughtFailure.Kind, nowMs: UInt64) {
    let next = Tally(quietUntilMs: nowMs + Self.pauseMs)
    tallies.withLock { $0.updateValue(next, forKey: kind) }?.line.map(output)
  }
}
