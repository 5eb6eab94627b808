import AloftAtomics
import AloftMembership

/// A change of the link to another member, for the log.
package struct LinkNews: Hashable, Sendable {
  package enum Change: Sendable {
    /// It carried heartbeats but no data, and is being replaced.
    case stalled
    /// The member has been out of reach for a second, and is still up for the cluster.
    case broken
    /// A broken one works again.
    case mended
  }

  package let change: Change
  package let member: String
  package let address: String
}

/// The state of the link to another member, for metrics.
package struct LinkFigures: Sendable {
  package let member: String
  package let isBroken: Bool
  package let stalls: UInt64
}

/// Tells operators which links don't work. It goes by the clock, unlike the failure detector:
/// requests fail for that long, however late this node's loop is.
struct LinkMonitor {
  private struct Outage {
    let since: UInt64
    var isReported: Bool = false
  }

  /// A member that has died is declared down before that.
  private static let brokenAfterNs: UInt64 = 1_000_000_000
  /// By then a leader has usually taken one of the two nodes out, and the other stays ready.
  private static let unreadyAfterNs: UInt64 = 5_000_000_000

  private let onNews: ((LinkNews) -> Void)?
  private var outages: [Incarnation: Outage] = [:]
  private var stalls: [String: UInt64] = [:]

  init(onNews: ((LinkNews) -> Void)?) { self.onNews = onNews }

  mutating func linkStalled(to name: String, in state: ClusterState) {
    guard let member: Member = state.member(named: name) else { return }
    stalls = stalls.filter { state.member(named: $0.key) != nil }
    stalls[name, default: 0] += 1
    tell(.stalled, of: member)
  }

  /// Called at each tick, with the living members that are suspected.
  mutating func review(silent: [Member], in state: ClusterState, now: UInt64) {
    for (life, outage) in outages where !silent.contains(where: { $0.incarnation == life }) {
      outages[life] = nil
      guard outage.isReported, let member: Member = state[life], member.isAlive else { continue }
      tell(.mended, of: member)
    }
    for member in silent {
      var outage: Outage = outages[member.incarnation] ?? Outage(since: now)
      if !outage.isReported, now.saturatingMinus(outage.since) >= Self.brokenAfterNs {
        outage.isReported = true
        tell(.broken, of: member)
      }
      outages[member.incarnation] = outage
    }
  }

  /// The name of a member whose sessions this node has been unable to serve for too long.
  func unreachableOwner(in state: ClusterState, now: UInt64) -> String? {
    state.members.first { member in
      guard let outage: Outage = outages[member.incarnation] else { return false }
      return now.saturatingMinus(outage.since) >= Self.unreadyAfterNs && state.slots.owns(member.id)
    }?.name
  }

  func figures(in state: ClusterState, without own: NodeID) -> [LinkFigures] {
    state.members.filter { $0.id != own && $0.status != .left }.map {
      LinkFigures(
        member: $0.name, isBroken: outages[$0.incarnation]?.isReported == true,
        stalls: stalls[$0.name] ?? 0)
    }
  }

  private func tell(_ change: LinkNews.Change, of member: Member) {
    onNews?(LinkNews(change: change, member: member.name, address: member.description.address))
  }
}
