/// A leader's choice of the members' leases.
///
/// All nodes wait for the length that the log has for a member, so no leader may grant more. A
/// longer lease is granted once the log has it. A shorter one is granted at once, and gets into
/// the log when all longer ones, of whichever leader, have run out.
package struct LeaseLengths {
  /// No lease is made longer than this.
  static let ceilingMs: UInt32 = 3_000
  /// The time for which a shorter lease is granted before it is proposed: more than the ceiling.
  static let trial: UInt64 = 5_000_000_000

  private struct Cut {
    var milliseconds: UInt32
    /// Since when this leader grants no more; nil if another one may have granted more.
    var since: UInt64?
    /// It was proposed in this epoch, and may take effect as long as that lasts.
    var base: Epoch?
  }

  private var cuts: [Incarnation: Cut] = [:]

  package init() {}

  /// The most that a member may be granted now.
  package func granted(to member: Member) -> UInt32 {
    min(member.description.leaseMs, cuts[member.incarnation]?.milliseconds ?? .max)
  }

  /// Leadership has begun or ended.
  package mutating func interrupt() {
    for life in cuts.keys { cuts[life]?.since = nil }
  }

  /// The changes to propose in this epoch. Only for a leader that a majority has followed.
  package mutating func changes(
    of members: [Member], _ reports: [Incarnation: HealthReport], epoch: Epoch, now: UInt64
  ) -> [LeaseTerm] {
    cuts = cuts.filter { cut in members.contains { $0.incarnation == cut.key } }
    return members.compactMap { member in
      let life: Incarnation = member.incarnation
      guard let report: HealthReport = reports[life], report.leaseNeededMs > 0 else { return nil }
      return change(of: member, report, epoch: epoch, now: now).map {
        LeaseTerm(life: life, milliseconds: $0)
      }
    }
  }

  /// A lease becomes twice as long as needed when less than a fifth is to spare, and when that
  /// saves a third or makes it the member's own again.
  private mutating func change(
    of member: Member, _ report: HealthReport, epoch: Epoch, now: UInt64
  ) -> UInt32? {
    let life: Incarnation = member.incarnation
    let agreed: UInt32 = member.description.leaseMs
    let needed: UInt32 = min(report.leaseNeededMs, Self.ceilingMs)
    let fitting: UInt32 = max(report.leaseMinMs, min(2 * needed, Self.ceilingMs))
    if var cut: Cut = cuts[life] {
      if cut.base == epoch || cut.milliseconds < agreed && 5 * needed <= 4 * cut.milliseconds {
        let since: UInt64 = cut.since ?? now
        let isDue: Bool = now >= since + Self.trial
        (cut.since, cut.base) = (since, isDue ? epoch : cut.base)
        cuts[life] = cut
        return isDue ? cut.milliseconds : nil
      }
      cuts[life] = nil
    }
    if fitting > agreed { return 5 * needed > 4 * agreed ? fitting : nil }
    if fitting < agreed, fitting == report.leaseMinMs || fitting <= agreed / 3 * 2 {
      cuts[life] = Cut(milliseconds: fitting, since: now)
    }
    return nil
  }
}

extension ClusterState {
  /// Returns false when the state has those lengths already.
  mutating func setLeases(_ leases: [LeaseTerm], base: Epoch) throws(CommandRefusal) -> Bool {
    guard base == epoch else { throw .staleBase }
    let before: [Member] = members
    for lease in leases {
      guard let position: Int = members.firstIndex(where: { $0.incarnation == lease.life }),
        members[position].isAlive
      else { continue }
      members[position].description.leaseMs = lease.milliseconds
    }
    return members != before
  }
}
