import Synchronization

/// The connections that a pool's `open` has made. A resource that is no ``PoolResource`` is taken
/// to live on one of them, if that is the only one left.
final class OpenedConnections: Sendable {
  /// Of the `open` that the calling task works for.
  @TaskLocal static var current: OpenedConnections?

  /// Weak, because a connection that nobody keeps closes itself.
  private struct Entry { weak var connection: AsyncConnection? }

  /// Nil once `open` has returned: tasks that it has started may connect for much longer.
  private let entries: Mutex<[Entry]?> = .init([])

  let placement: ConnectionPlacement

  init(_ placement: ConnectionPlacement) { self.placement = placement }

  func add(_ connection: AsyncConnection) {
    entries.withLock { $0?.append(Entry(connection: connection)) }
  }

  /// Once, after `open`: the one connection that is still open, or nil for none or several.
  func takeOnly() async -> AsyncConnection? {
    var live: [AsyncConnection] = []
    for connection in entries.withLock({ $0.take() })?.compactMap(\.connection) ?? [] {
      let isLive: Bool? = try? await connection.eventLoop.run {
        connection.connection.isOpen && !connection.stream.hasEnded
      }
      if isLive == true { live.append(connection) }
    }
    return live.count == 1 ? live[0] : nil
  }
}
