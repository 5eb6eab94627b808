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
    let last: UncaughtFailure
    var earlier: Int = 0
    var earlierMessages: Int = 0

    init(_ last: UncaughtFailure, after before: Tally?) {
      self.last = last
      guard let before else { return }
      let messages: Int = (before.last.error as? DroppedMessages)?.count ?? 0
      earlier = before.earlier + 1
      earlierMessages = before.earlierMessages + messages
    }

    var line: String {
      guard earlier > 0 else { return last.description }
      let messages: String = earlierMessages > 0 ? ", with \(earlierMessages) messages" : ""
      return "\(last) (and \(earlier) more before\(messages))"
    }
  }

  private static let pauseMs: UInt64 = 1_000

  package let hook: Locked<Receiver?> = .init(nil)
  package let log: Locked<Receiver?> = .init(nil)
  private let throttle: LogThrottle<UncaughtFailure.Kind, Tally>

  package init(
    clockNs: @escaping @Sendable () -> UInt64 = BootClock.now,
    output: @escaping @Sendable (String) -> Void = ErrorOutput.writeLine
  ) {
    throttle = LogThrottle(intervalMs: Self.pauseMs, clockNs: clockNs) { output($1.line) }
  }

  package func report(_ failure: UncaughtFailure) {
    if let receiver: Receiver = hook.value ?? log.value { return receiver(failure) }
    let loop: EventLoop? = EventLoop.current?.uncaught === self ? .current : nil
    throttle.record(failure.kind, timedBy: loop) { Tally(failure, after: $0) }
  }

  /// Writes what was held back, because a loop has ended with its timers.
  func flush() { throttle.flush() }
}
