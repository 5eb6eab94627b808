/// The cluster's format version: who raises it, and what happens below ``Forms/oldestServed``.
///
/// There a node takes part in the log and in membership, but accepts no request, takes no slots and
/// grants no lease. It ends if it meets an earlier release that still serves the cluster.
extension ClusterCore {
  /// Whether the cluster writes a format version at which this release serves requests.
  package var isFormatServed: Bool { state.forms >= Forms.oldestServed }

  /// The part of a description that an admission can contain.
  func written(_ description: MemberDescription) -> MemberDescription {
    state.forms > Forms.first ? description : description.plain
  }

  var ownAdmission: MemberDescription { written(description.reading(allowedForms)) }

  /// The newest format version that this node claims to read. No leader writes a newer one.
  package var allowedForms: UInt8 { min(description.forms, max(formsMax, state.forms)) }

  /// The same for any member, as far as this node has heard.
  package func allowedForms(of member: Member) -> UInt8 {
    duties.readers[member.incarnation]?.forms ?? member.description.forms
  }

  /// A leader's duty: switches to the newest format version that all members read, also those that
  /// are down and may rejoin. One that reads none which is served can't rejoin as it is.
  mutating func raiseForms() {
    var lowest: UInt8 = allowedForms
    guard state.forms < lowest else { return }
    var leases: [LeaseTerm] = []
    for member in state.members where member.status != .left {
      let said: (forms: UInt8, leaseMs: UInt32)? =
        member.id == identity.id
        ? (description.forms, description.leaseMs) : duties.readers[member.incarnation]
      let reads: UInt8 = said?.forms ?? member.description.forms
      if member.isAlive || reads >= Forms.oldestServed { lowest = min(lowest, reads) }
      let leaseMs: UInt32 = max(said?.leaseMs ?? 0, member.description.leaseMs)
      leases.append(LeaseTerm(life: member.incarnation, milliseconds: leaseMs))
    }
    guard lowest > state.forms, lowest >= Forms.oldestServed else { return }
    propose(.raiseForms(lowest, base: state.epoch, leases))
  }

  /// Whether the leader that grants a lease in this epoch serves a format version that this node
  /// doesn't, and won't raise it. Only earlier releases grant leases there.
  func isFormatHeld(whenLeasedIn epoch: Epoch) -> Bool {
    guard !isFormatServed, epoch == state.epoch else { return false }
    return state.members.contains {
      $0.id != identity.id && $0.status != .left && $0.description.forms < Forms.oldestServed
    }
  }
}
