import AloftEngine
import AloftMembership
import AloftPostgres
import AloftSession

/// What the core doesn't know of a node's state.
extension ClusterNode {
  /// Nanoseconds after which slots that aren't in memory are reported; a usual load is shorter.
  private static let loadingMax: UInt64 = 2_000_000_000

  func addingStore(to status: ClusterStatus) -> ClusterStatus {
    var status: ClusterStatus = status
    status.storeFailure = storeLanes?.all.compactMap(\.failure).first?.description
    status.unreachableOwner = linkMonitor.unreachableOwner(in: core.state, now: core.now)
    status.degradation = storeLanes?.refusal.map { "the store refuses writes: \($0)" }
    let absent: Int = sessions.backend.absentSlots
    guard let since: UInt64 = sessions.backend.loadingSince,
      loop.machine.now() >= since + Self.loadingMax, absent > 0
    else { return status }
    status.degradation = "\(absent) slots aren't served: \(status.storeFailure ?? absenceReason)"
    return status
  }

  private var absenceReason: String {
    let bytes: Int = sessions.store.countedBytes
    let bytesMax: Int = sessions.limits.memoryBytesMax
    guard bytes > bytesMax else {
      return "their sessions are still being loaded, or don't fit into this node's memory"
    }
    return "its sessions take \(bytes) bytes already, with a limit of \(bytesMax): add nodes, or "
      + "raise its memory for sessions"
  }
}
