import AloftEngine
import AloftMembership

/// Has the cluster note that its database may have lost commits, which changes the epochs of all
/// topics: the numbers of lost events are given out again.
///
/// An owner finds by itself that its writes are missing. For owners that can't, the leader assumes
/// a loss: when one dies at about the time of a failover to a standby that wasn't synchronous, and
/// when the cluster starts on another database than it had.
final class LossReporter {
  /// Longer than it takes to declare an owner dead that has ended with its database.
  private static let suspicionNs: UInt64 = 60_000_000_000

  /// Whether the database's commits waited for a standby when its log was last read.
  var hasSynchronousStandby: Bool = false
  /// When this node last found another database after one without a synchronous standby.
  private(set) var unsafeFailoverAt: UInt64?
  private unowned let node: ClusterNode
  /// Of the databases that this process has been connected to, the present one last.
  private var identities: [UInt64] = []
  /// The cluster's `lossIndex` when this node found a loss, until that has changed.
  private var unreported: UInt64?
  private var hasLossMark: Bool = false
  /// After a failover: until when a death counts, and the last entry from before it.
  private var suspicion: (until: UInt64, index: UInt64)?
  private var isReporting: Bool = false

  init(of node: ClusterNode) { self.node = node }

  /// A connection has been verified, or none yet if the identity is 0.
  func connected(to identity: UInt64, hasLossMark isMarked: Bool) {
    if isMarked { hasLossMark = true }
    guard identity != 0, identity != identities.last else { return }
    if !identities.isEmpty, !hasSynchronousStandby {
      unsafeFailoverAt = node.loop.machine.now()
      suspicion = (node.loop.machine.now() + Self.suspicionNs, node.core.state.appliedIndex)
    }
    identities = identities.suffix(8) + [identity]
  }

  /// The database lacks writes of this node.
  func noteLoss() {
    unreported = node.core.state.lossIndex
    tick(now: node.loop.machine.now())
  }

  func tick(now: UInt64) {
    let node: ClusterNode = node
    guard !isReporting, let identity: UInt64 = identities.last, node.core.isMember,
      node.core.state.forms >= Forms.oldestServed
    else { return }
    if unreported != node.core.state.lossIndex { unreported = nil }
    if now >= suspicion?.until ?? 0 { suspicion = nil }
    // The first leader has seen the mark, too.
    if !node.core.isLeader { hasLossMark = false }
    let isMoved: Bool = node.core.isLeader && node.core.state.storeIdentity != identity
    guard isMoved || unreported != nil || hasLossMark || suspicion != nil else { return }
    let hasLost: Bool =
      unreported != nil || hasLossMark || node.core.isLeader && isSuspect(node.core.state)
    guard isMoved || hasLost else { return }
    isReporting = true
    node.request(.noteStore(identity: identity, hasLost: hasLost)) { [self] outcome in
      isReporting = false
      if outcome == .done { hasLossMark = false }
    }
  }

  /// Whether commits may be missing that no living owner would miss.
  private func isSuspect(_ state: ClusterState) -> Bool {
    if state.storeIdentity != 0, !identities.contains(state.storeIdentity) { return true }
    guard let since: UInt64 = suspicion?.index else { return false }
    return state.members.contains {
      $0.status == .down && $0.changedAt > max(since, state.lossIndex)
    }
  }
}
