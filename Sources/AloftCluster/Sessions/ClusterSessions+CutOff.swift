import AloftAtomics
import AloftMembership
import AloftSession

/// A node that is cut off hears of no event and no logout. Its subscribers are told, so that their
/// clients move to another node.
extension ClusterSessions {
  /// Much longer than a failover.
  static let cutOffNs: UInt64 = 10_000_000_000
  private static let endsPerTick: Int = 1_024

  /// Called at each tick. An attachment that only keeps its session alive stays.
  func endSubscriptionsIfCutOff(now: UInt64) {
    refusingSince = now < acceptsUntil ? nil : refusingSince ?? now
    guard let refusingSince, now.saturatingMinus(refusingSince) >= Self.cutOffNs else { return }
    // When the database is away, all nodes wait alike: there is nothing to miss, and nowhere to go.
    let since: UInt64 = now.saturatingMinus(Self.cutOffNs / 2)
    guard partitioned == nil || node.core.hasLostMost(since: since) else { return }
    let own: NodeID = owner.identity.id
    let deaf = watching.values.joined().lazy.filter {
      ($0.next != nil || $0.isPassive) && $0.id.localNode != own
    }
    for subscription in Array(deaf.prefix(Self.endsPerTick)) { end(subscription, .notAccepting) }
  }
}
