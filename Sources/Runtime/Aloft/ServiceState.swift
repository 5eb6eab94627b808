import AloftSystem

/// What the services of one runtime know of each other in a service group. Any thread.
///
/// A group ends its services one after the other, the runtime's last. But a node must outlast the
/// runtime's requests, so its service leaves the node's end to the runtime's.
package final class ServiceState: Sendable {
  /// How to end a node whose service has returned.
  package struct NodeEnd: Sendable {
    let graceful: @Sendable () async -> Void
    let immediate: @Sendable () async -> Void

    package init(
      graceful: @escaping @Sendable () async -> Void,
      immediate: @escaping @Sendable () async -> Void
    ) {
      self.graceful = graceful
      self.immediate = immediate
    }
  }

  private let running: Locked<Bool> = .init(false)
  private let postponed: Locked<NodeEnd?> = .init(nil)

  /// Whether a `RuntimeService` runs, which will shut the runtime down.
  package var isRunning: Bool {
    get { running.value }
    set { running.value = newValue }
  }

  /// A node's service has returned, and the node has yet to end.
  package func postponeNodeEnd(_ end: NodeEnd) { postponed.value = end }

  /// The runtime has ended. What was postponed holds the node, which holds the runtime.
  func forgetPostponedNode() { postponed.value = nil }

  /// Ends such a node now, if there is one.
  package func endPostponedNode() async { await postponed.withLock { $0.take() }?.graceful() }

  /// The same without moving its slots, for a group that is cancelled.
  package func stopPostponedNode() async { await postponed.withLock { $0.take() }?.immediate() }
}
