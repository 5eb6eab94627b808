public import Aloft
public import ServiceLifecycle

/// A listener in a service group: it serves until the group shuts down, and then does as
/// `Listener.drain(within:)` does. The services before it outlive its requests.
///
/// ```swift
/// let listener = try await runtime.listen(on: address, handler: server)
/// let group = ServiceGroup(
///   services: [RuntimeService(runtime, logger: logger), database, ListenerService(listener)],
///   gracefulShutdownSignals: [.sigterm], logger: logger)
/// try await group.run()
/// ```
/// A group ends its services in reverse order: put the listener after all that its handlers use.
/// What the drain cuts off goes to the logger of the `RuntimeService`, or else to standard error.
public struct ListenerService: Service {
  /// The listener, which accepts connections already before the service runs.
  public let listener: Listener
  private let drain: Duration

  /// - Parameter drain: how long its connections may take to finish at a graceful shutdown.
  ///   Cancellation resets them at once, also during a graceful shutdown.
  public init(_ listener: Listener, drain: Duration = .seconds(5)) {
    self.listener = listener
    self.drain = drain
  }

  /// Returns when the listener has drained.
  /// - Throws: `CancellationError` if the group is cancelled before a graceful shutdown.
  public func run() async throws {
    do {
      try await gracefulShutdown()
    } catch {
      await listener.drain(within: .zero)
      throw error
    }
    await listener.drain(within: drain)
  }
}
