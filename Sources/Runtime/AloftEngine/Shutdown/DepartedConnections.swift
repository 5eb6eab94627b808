import AloftRegistry
import Synchronization

/// The connections of one loop that a shutdown takes out of their names and groups while they can
/// still be written to. Any thread.
///
/// Those are given up one after the other, so a sender could miss a connection in its group, and
/// then still find it by its name. An entry here, which is made first, ends all of them at once.
final class DepartedConnections: Sendable {
  private let ids: Mutex<Set<ConnectionID>> = .init([])
  private let hasAny: Atomic<Bool> = .init(false)

  func insert(_ id: ConnectionID) {
    ids.withLock { _ = $0.insert(id) }
    hasAny.store(true, ordering: .sequentiallyConsistent)
  }

  /// Forgets connections that have ended, because the runtime outlives the drain of a listener.
  func forget(_ ended: Set<ConnectionID>) {
    ids.withLock { ids in
      ids.subtract(ended)
      if ids.isEmpty { hasAny.store(false, ordering: .sequentiallyConsistent) }
    }
  }

  /// For targets that have just been looked up.
  func remove(from targets: inout [Target]) {
    guard hasAny.load(ordering: .sequentiallyConsistent) else { return }
    ids.withLock { ids in
      targets.removeAll { !$0.isMailbox && ids.contains(ConnectionID(rawValue: $0.rawValue)) }
    }
  }
}
