import AloftAtomics

extension ClusterCore {
  /// Everything that a leader has to do, derived from the current state.
  mutating func performDuties() {
    duties.isDue = false
    guard isLeader, now >= duties.pausedUntil else { return }
    if isNewcomer { return takeOverCluster() }
    if state.cluster == 0 {
      return propose(.found(cluster: identity.cluster, description.plain, birth: birth))
    }
    guard isMember else {
      return propose(.admit(ownAdmission, birth: birth, former: formerLife))
    }
    raiseForms()
    // Behind a death or the move of its slots, longer leases would have a stale base.
    if forecast.needMs > 0, lease.isBacked { fitLeases() }
    convictTheDead()
    sidelineTheAiling()
    seeOffTheLeaving()
    forgetTheMissing()
    spreadSlots()
    changeLog()
    passOnLeadership()
  }

  /// Proposes that nodes are declared dead, but only after a majority has followed this leader.
  /// Then it is known since when no other leader can have granted a lease, and the others only have
  /// to wait for the rest of the dead node's lease.
  private mutating func convictTheDead() {
    guard lease.isBacked, mayConvict() else { return }
    for member in state.living where member.id != identity.id {
      guard detector.isConvicted(member.id), !duties.isConvicting(member.incarnation) else {
        continue
      }
      propose(.declareDead(member.incarnation, silentMs: silence(of: member.id)))
    }
  }

  /// The minimum number of milliseconds since a node's lease was last renewed.
  private func silence(of id: NodeID) -> UInt32 {
    let length: UInt64 = leaseLength(grantedMs: state[id]?.description.leaseMs ?? 0)
    guard now >= votersChangedAt + 4 * length,
      let last = lease.lastGrant(to: id, voters: voters, selfID: identity.id)
    else { return 0 }
    // A node keeps a lease from before its admission, of which this leader may have no record.
    return UInt32(clamping: now.saturatingMinus(max(last, duties.admittedAt)) / 1_000_000)
  }

  private mutating func seeOffTheLeaving() {
    // They store the images of their former slots first.
    if hasStore, now < duties.changedAt + options.lease { return }
    let living = state.living
    for member in living where member.status == .leaving {
      // It gives up its vote before it leaves: if three nodes left at the same time, the last one
      // would otherwise wait for the others' votes.
      let votes = logMembers.contains(LogMember(id: member.id, role: .voter))
      // A node that is down couldn't rejoin a cluster whose last voter has left.
      let isLast = living.count == 1 && !state.members.contains { $0.status == .down }
      if isLast || !votes && !state.slots.owns(member.id) {
        propose(.depart(member.incarnation))
      }
    }
  }

  // MARK: Slots

  private mutating func spreadSlots() {
    guard isFormatServed, !duties.areSlotsUnderWay else { return }
    let counts = state.slots.counts
    let members = state.members.filter { isPlaced($0, holds: counts[Int($0.id.rawValue)] > 0) }
    // Slots without a living owner can't wait until all nodes have joined.
    let isOrphaned = (0..<256).contains { number in
      counts[number] > 0 && state[NodeID(rawValue: UInt8(number))]?.isAlive != true
    }
    // Each change makes all nodes write to all, so nodes that join together get theirs together.
    let isJoining: Bool = state.members.count(where: \.takesSlots) > members.count
    let delay: UInt64 = isJoining ? options.rebalanceDelayMax : options.rebalanceDelay
    guard isOrphaned || now >= duties.changedAt + delay else { return }
    let placed: Int = members.reduce(0) { $0 + counts[Int($1.id.rawValue)] }
    if placed == Slot.count, isReplacementWaiting { return }
    let nodes = Placement.nodes(members)
    // With a store, no node knows the loads of all slots.
    let seed: UInt64? = hasStore ? state.epoch.rawValue : nil
    let plan: SlotTable? =
      isBalanced(counts, nodes)
      ? exchangeSlots(among: nodes)
      : Placement.plan(from: state.slots, nodes: nodes, loads: slotLoads, samplingSeed: seed)
    guard let runs = plan?.changes(since: state.slots), !runs.isEmpty else { return }
    propose(.assignSlots(base: state.epoch, runs))
  }

  /// A node that joins serves nothing for one lease, because it can't know when former members
  /// stopped. Owners that stay keep their slots meanwhile. On a store, each restart is such a join.
  private var isReplacementWaiting: Bool {
    hasStore && state.members.contains { !$0.isAlive && now < duties.admittedAt + lease(of: $0) }
  }

  /// Only while all nodes work: otherwise their counts mean little.
  private mutating func exchangeSlots(among nodes: [Placement.Node]) -> SlotTable? {
    let isCalm: Bool = isAccepting && !nodes.contains { detector.isSuspected($0.id) }
    return duties.rebalancer.plan(
      from: state.slots, epoch: state.epoch, nodes: nodes, sessions: isCalm ? sessionCounts : [],
      now: now)
  }

  /// A new member gets slots once it follows the log.
  private func isPlaced(_ member: Member, holds: Bool) -> Bool {
    guard member.takesSlots, !detector.isConvicted(member.id) else { return false }
    return holds || member.id == identity.id || duties.isReady(member)
  }

  private func isBalanced(_ counts: [Int], _ nodes: [Placement.Node]) -> Bool {
    let held = nodes.map { counts[Int($0.id.rawValue)] }
    return nodes.isEmpty
      || Quotas.shares(of: Slot.count, weights: nodes.map(\.weight), held: held) == held
  }

  // MARK: The log's members

  private mutating func changeLog() {
    guard duties.logChange == nil, !logMembers.isEmpty else { return }
    var gone: Set<NodeID> = []
    for member in state.members where member.status == .left {
      let isInLog = logMembers.contains { $0.id == member.id }
      if isInLog, duties.mayBeRemoved(member, now: now, wait: 4 * options.lease) {
        gone.insert(member.id)
      }
    }
    let plan = LogPlan(
      members: state.members, log: logMembers, leader: identity.id, gone: gone,
      ready: Set(state.members.filter { duties.isReady($0) }.map(\.id)),
      votersMax: options.votersMax,
      heard: Set(logMembers.map(\.id).filter { answers($0) }))
    guard let change = plan.next else { return }
    act(.changeLog(change, token: duties.addLogChange()))
  }

  /// Whether it has answered just now. A node that answered a while ago may be dead, and with one
  /// voter fewer there might be no majority any more.
  func answers(_ id: NodeID) -> Bool {
    lease.answers(id, within: 2) && !detector.isConvicted(id) && !checkup.stalled.contains(id)
  }

  /// A node that is about to leave, is a witness or ails passes leadership to another node if there
  /// is one.
  private mutating func passOnLeadership() {
    guard let own = state[identity.id],
      own.status != .up || own.description.role == .witness || checkup.ailments[own.id] != nil
    else { return }
    if let at = duties.transferredAt, now < at + options.lease { return }
    let heir = state.members.first { member in
      member.status == .up && member.description.role != .witness && member.id != identity.id
        && !detector.isSuspected(member.id) && !checkup.stalled.contains(member.id)
        && (hasStore || logMembers.contains(LogMember(id: member.id, role: .voter)))
    }
    guard let heir else { return }
    duties.transferredAt = now
    act(.transferLeadership(to: heir.id))
  }

  // MARK: Proposing

  /// A leader's own proposal, unless the same one is under way.
  mutating func propose(_ command: ClusterCommand) {
    guard !duties.isUnderWay(command) else { return }
    let proposal = ClusterProposal(
      proposer: isNewcomer ? .newcomer : identity.incarnation, sequence: duties.nextSequence(),
      command: command)
    act(.propose(proposal.bytes, token: duties.add(proposal)))
  }

  /// A numbered proposal, unless the same one is under way.
  mutating func propose(_ proposal: ClusterProposal) {
    guard !duties.isUnderWay(proposal), !holdsBack(proposal.command) else { return }
    act(.propose(proposal.bytes, token: duties.add(proposal)))
  }
}
