import AloftSystem

/// What the services of one runtime know of each other in a service group. Any thread.
///
/// A group ends its services one after the other, the runtime's last. But a node must outlast the
/// runtime's requests, so its service leaves the node's end to the runtime's.
package final class ServiceState: Sendable {
  private let running: Locked<Bool> = .init(false)
  private let postponed: Locked<(@Sendable () async -> Void)?> = .init(nil)

  /// Whether a `RuntimeService` runs, which will shut the runtime down.
  package var isRunning: Bool {
    get { running.value }
    set { running.value = newValue }
  }

  /// A node's service has returned, and `end` has yet to end the node.
  package func postponeNodeEnd(_ end: @escaping @Sendable () async -> Void) {
    postponed.value = end
  }

  /// The runtime has ended. What was postponed holds the node, which holds the runtime.
  func forgetPostponedNode() { postponed.value = nil }

  /// Ends such a node now, if there is one.
  package func endPostponedNode() async { await postponed.withLock { $0.take() }?() }
}
