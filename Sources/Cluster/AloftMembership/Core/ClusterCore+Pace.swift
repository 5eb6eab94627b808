/// Leases, heartbeats and suspicions follow the delays that members measure.
extension ClusterCore {
  /// On a leader, the lease that a member gets if that is more than its own options say.
  func grantedMs(to id: NodeID) -> UInt32 { state[id].map(leaseLengths.granted(to:)) ?? 0 }

  func leaseLength(grantedMs: UInt32) -> UInt64 {
    max(options.lease, UInt64(grantedMs) * 1_000_000)
  }

  /// A leader keeps the pace of the member with the shortest lease.
  package var beatInterval: UInt64 {
    state.members.reduce(options.beatInterval) { interval, member in
      guard member.isAlive, member.description.leaseMs > 0 else { return interval }
      return min(interval, UInt64(member.description.leaseMs) * 100_000)
    }
  }

  /// Proposes other lengths of leases.
  mutating func fitLeases() {
    guard isFormatServed, !duties.areLeasesUnderWay else { return }
    var needs: [Incarnation: HealthReport] = checkup.reports
    // A leader's load delays all renewals. A suspect's longer lease would delay its failover.
    for member in state.living where forecast.needMs > 0 && !detector.isSuspected(member.id) {
      // A new leader has no reports yet. Without one, a lease only grows.
      if needs[member.incarnation] == nil {
        needs[member.incarnation] = report
        needs[member.incarnation]?.leaseMinMs = member.description.leaseMs
      }
      let neededMs: UInt32 = needs[member.incarnation]?.leaseNeededMs ?? 0
      needs[member.incarnation]?.leaseNeededMs = max(neededMs, forecast.needMs)
    }
    let changes: [LeaseTerm] = leaseLengths.changes(
      of: state.living, needs, epoch: state.epoch, now: now)
    guard !changes.isEmpty else { return }
    propose(.setLeases(base: state.epoch, changes))
  }

  /// Nothing is gained by suspecting a node long before its lease, or this node's, can be over.
  mutating func updatePatience() {
    let ownMs: UInt32 = state[identity.id]?.description.leaseMs ?? 0
    for member in state.members where member.isAlive {
      let length: UInt64 = leaseLength(grantedMs: max(ownMs, member.description.leaseMs))
      detector.setPatience((length - options.lease) / 2, for: member.id)
    }
  }
}
