import AloftAtomics
package import AloftSystem

/// Logs the limits that a runtime enforces: to the log of a service that runs the runtime, or else
/// to standard error. Any thread may use it.
///
/// These are no uncaught errors. A client can cause them, and the program's hook for uncaught
/// errors may end the process.
package final class LimitLog: Sendable {
  /// Gets each line, without a line end.
  package typealias Receiver = @Sendable (String) -> Void

  /// The reports of one limit since its last line.
  private struct Summary {
    /// The effect of the first report.
    let effect: String
    let count: Int
  }

  /// A client may reach a limit all day long, so each limit gets one line in this interval.
  private static let intervalMs: UInt64 = 10_000

  /// The log for code that runs on no event loop, such as a tool server on standard streams.
  private static let withoutRuntime: LimitLog = .init()

  /// The log of the calling thread's runtime, or else one that writes to standard error.
  package static var current: LimitLog { EventLoop.current?.limits ?? withoutRuntime }

  /// The log of the runtime's service, which replaces standard error.
  package let log: Locked<Receiver?>
  private let spelling: @Sendable (String) -> String
  private let output: Receiver
  private let throttle: LogThrottle<String, Summary>

  /// Makes a log whose lines go to `output` until `log` is set. `spelling` translates the name of
  /// a limit's option for the program's language.
  package init(
    spelling: @escaping @Sendable (String) -> String = { $0 },
    clockNs: @escaping @Sendable () -> UInt64 = BootClock.now,
    output: @escaping Receiver = ErrorOutput.writeLine
  ) {
    let log: Locked<Receiver?> = .init(nil)
    (self.log, self.spelling, self.output) = (log, spelling, output)
    throttle = LogThrottle(intervalMs: Self.intervalMs, clockNs: clockNs) { limit, summary in
      let others: String = summary.count > 1 ? " (and \(summary.count - 1) more reports)" : ""
      (log.value ?? output)("the limit \(spelling(limit)) was reached: \(summary.effect)\(others)")
    }
  }

  /// Makes a log whose lines `loop` passes to this log's receiver.
  func forwarding(by loop: EventLoop) -> LimitLog {
    let forwarding = LimitLog(spelling: spelling)
    forwarding.log.value = { [log, output, number = loop.number] line in
      EventLoop.withLoop(numbered: number) { _ in (log.value ?? output)(line) }
    }
    return forwarding
  }

  /// Reports that a limit has been enforced.
  ///
  /// - Parameters:
  ///   - limit: The name of the limit, which is its option if it has one. It must come from a fixed
  ///     set, and never from a client.
  ///   - effect: What the runtime has done, and what the program can do about it.
  package func report(_ limit: String, _ effect: @autoclosure () -> String) {
    // A simulated loop has no runtime, and its timers are part of what a simulation checks.
    let loop: EventLoop? = EventLoop.current
    let isOwnLoop: Bool = loop?.limits === self && loop?.uncaught != nil
    throttle.record(limit, timedBy: isOwnLoop ? loop : nil) { earlier in
      Summary(effect: earlier?.effect ?? effect(), count: (earlier?.count ?? 0) + 1)
    }
  }

  /// Reports the error with which a limit rejects a call, and returns that error.
  func rejection(by limit: String, _ error: AloftError) -> AloftError {
    report(limit, error.message)
    return error
  }

  /// Writes the reports that wait for the end of their interval.
  func flush() { throttle.flush() }
}
