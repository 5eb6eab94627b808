package import AloftLinks
package import AloftLog
import AloftMembership
package import AloftSession

/// What a node may run out of: its disk, its memory for sessions, and its certificates' time.
package struct NodeResources: Sendable {
  /// Nil before the log is open.
  package let log: LogHealth?
  /// On a leader, the entries that each other member has yet to confirm, by name.
  package let lags: [String: UInt64]
  package let links: [LinkFigures]
  /// The length of this node's lease.
  package let leaseMs: Int
  package let sessionBytes: Int
  package let sessionBytesMax: Int
  package let uncountedBytes: Int
  package let refusedForMemory: UInt64
  package let keyBytes: Int
  package let statistics: SessionStatistics
  package let certificates: CertificateExpiry?
  package let store: StoreFigures?

  /// On the node's loop.
  package init(_ node: ClusterNode) {
    var health: LogHealth? = node.log?.health
    // Owners refuse most writes before these reach the log.
    health?.refusedForDisk += node.sessions.owner.refusedForDisk
    var named: [String: UInt64] = [:]
    for member in node.core.state.members where member.status != .left {
      if let lag: UInt64 = health?.lags[member.id] { named[member.name] = lag }
    }
    log = health
    lags = named
    let own: Member? = node.core.state[node.core.identity.id]
    leaseMs = Int((own.map(node.core.lease(of:)) ?? node.core.options.lease) / 1_000_000)
    links = node.linkMonitor.figures(in: node.core.state, without: node.core.identity.id)
    sessionBytes = node.sessions.store.totalBytes
    sessionBytesMax = node.sessions.limits.memoryBytesMax
    uncountedBytes = sessionBytes - node.sessions.store.countedBytes
    refusedForMemory = node.sessions.owner.refusedForMemory
    keyBytes = node.sessions.store.callerKeys.bytes
    statistics = node.sessions.statistics
    store = StoreFigures(node)
    certificates = node.certificateExpiry
  }
}
