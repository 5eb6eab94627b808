internal import AloftAtomics
public import AloftEngine
import AloftSystem
internal import AloftUV

/// A listener for connections.
public final class Listener: Sendable {
  /// A drain that has begun, and how to end its timeout at once.
  private typealias Drain = (report: Task<ShutdownReport, Never>, hurry: Latch)

  private let runtime: Runtime
  private let handle: UInt64
  /// Marks the connections that it has accepted.
  private let tag: UInt16
  private let firstDrain: Locked<Drain?> = .init(nil)
  /// The address that it is bound to, with the port that the system chose for port 0.
  public let address: SocketAddress

  init(runtime: Runtime, handle: UInt64, tag: UInt16, address: SocketAddress) {
    self.runtime = runtime
    self.handle = handle
    self.tag = tag
    self.address = address
  }

  /// Stops accepting connections; open ones stay open. Idempotent. A listener that is only released
  /// continues until the runtime ends.
  public func close() async {
    await Promise.value(ended: ()) { closed in
      _ = runtime.listeners.close(handle) { closed.complete(()) }
    }
  }

  /// Stops accepting connections, and lets those that it has accepted finish as a shutdown does.
  /// The rest of the runtime goes on, so whatever their requests use can be stopped afterwards.
  ///
  /// ```swift
  /// let report: ShutdownReport = await listener.drain(within: .seconds(10))
  /// ```
  /// Plain connections, HTTP requests and WebSockets are treated as in `docs/guides/SHUTDOWN.md`,
  /// but ``Runtime/isShuttingDown`` stays false. At `limit`, or when the calling task is cancelled,
  /// the connections that are left are reset and their tasks are cancelled. One line, where the
  /// shutdown's line goes, names what was cut off and the waits that were avoidable.
  ///
  /// May follow ``close()``. Further calls wait for the first one, and return its report. If the
  /// runtime has begun to shut down, the call waits for its end and returns the runtime's report.
  /// - Returns: The connections and tasks that were cut off.
  @discardableResult
  public func drain(within limit: Duration) async -> ShutdownReport {
    let drain: Drain = firstDrain.withLock { first in
      if let first { return first }
      let hurry = Latch()
      let drain: Drain = (Task.detached { await self.drain(within: limit, hurry) }, hurry)
      first = drain
      return drain
    }
    return await withTaskCancellationHandler {
      await drain.report.value
    } onCancel: {
      drain.hurry.open()
    }
  }

  private func drain(within limit: Duration, _ hurry: Latch) async -> ShutdownReport {
    var watcher: Task<Void, Never>?
    let outcome: ShutdownOutcome? = await Promise.value(ended: nil) { done in
      guard !runtime.isShuttingDown else { return }
      let endTimeout: @Sendable () -> Void = RuntimeShutdown.drain(
        listener: tag, on: runtime.group.loops, within: UInt64(max(0, limit.milliseconds)), done)
      watcher = Task.detached { if (try? await hurry.wait()) != nil { endTimeout() } }
    }
    watcher?.cancel()
    guard let outcome else {
      await runtime.loopsEnd()
      return ShutdownReport(of: runtime.group.loops)
    }
    await close()
    if let notice = ShutdownNotice(outcome, ofListenerOn: "\(address)") {
      runtime.group.log(notice)
    }
    return outcome.report
  }
}
