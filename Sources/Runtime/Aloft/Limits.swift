package import AloftEngine
import AloftSystem
import AloftUV

extension Runtime {
  /// The log of the limits that this runtime enforces.
  package var limits: LimitLog { group.limits }

  /// Sends the lines about enforced limits to `log` instead of standard error. Any thread may call
  /// this, and the last call counts.
  package func logLimits(_ log: @escaping @Sendable (String) -> Void) { limits.log.value = log }
}

extension EventLoop {
  /// The log of the limits that this loop's runtime enforces.
  package var limits: LimitLog { core.limits }

  /// Logs a limit for the calling thread's runtime, or else on standard error; see `LimitLog`.
  package static func reportLimit(_ limit: String, _ effect: @autoclosure () -> String) {
    LimitLog.current.report(limit, effect())
  }
}
