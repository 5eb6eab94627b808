public import Aloft
public import Logging
public import ServiceLifecycle

/// A runtime in a service group: it runs until the group shuts down, and then does as
/// `Runtime.shutdown(within:)` does.
///
/// ```swift
/// let runtime = try Runtime()
/// let group = ServiceGroup(
///   services: [RuntimeService(runtime, logger: logger), api], gracefulShutdownSignals: [.sigterm],
///   logger: logger)
/// try await group.run()
/// ```
/// A group ends its services in reverse order: put the runtime before the services that use it.
/// If handlers use a later service, such as a database client, add a ``ListenerService`` last.
public struct RuntimeService: Service {
  /// The runtime, which may be used while the service runs.
  public let runtime: Runtime
  private let drain: Duration
  private var logger: Logger?

  /// - Parameter drain: how long the work under way may take to finish at a graceful shutdown.
  ///   Cancellation ends it at once, also during a graceful shutdown.
  public init(_ runtime: Runtime, drain: Duration = .seconds(5)) {
    self.runtime = runtime
    self.drain = drain
  }

  /// The same, and errors that the program doesn't catch are logged: those of connections,
  /// mailboxes and workers, and dropped messages. If the runtime has an `onUncaughtError`, that is
  /// called instead. What a graceful shutdown has cut off is logged, too.
  public init(_ runtime: Runtime, drain: Duration = .seconds(5), logger: Logger) {
    self.init(runtime, drain: drain)
    self.logger = logger
    runtime.logUncaughtErrors(to: logger)
  }

  public func run() async throws {
    runtime.service.isRunning = true
    defer { runtime.service.isRunning = false }
    if let logger {
      runtime.logShutdown { [drain] in logger.warning("\($0)", metadata: ["limit": "\(drain)"]) }
    }
    do {
      try await gracefulShutdown()
    } catch {
      await runtime.service.stopPostponedNode()
      await runtime.shutdown(within: .zero)
      throw error
    }
    await withTaskCancellationHandler {
      await runtime.shutdown(within: drain)
    } onCancel: {
      Task {
        await runtime.service.stopPostponedNode()
        runtime.hurryShutdown()
      }
    }
  }
}

extension Runtime {
  /// Any thread. Stalled loops are logged there, too. The last logger counts.
  package func logUncaughtErrors(to logger: Logger) {
    logStalls { logger.warning("an event loop is stalled", metadata: ["stall": "\($0)"]) }
    logLimits { logger.warning("\($0)") }
    logUncaughtErrors { summary, error in
      logger.error("\(summary)", metadata: ["error": "\(error)"])
    }
  }
}
