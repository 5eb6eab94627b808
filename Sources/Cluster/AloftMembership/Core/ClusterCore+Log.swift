extension ClusterCore {
  mutating func applied(_ index: UInt64, _ entry: [UInt8]) {
    let members = state.members
    let slotsEpoch = state.slotsEpoch
    let forms = state.forms
    let applied = state.apply(index: index, entry: entry)
    guard applied.proposal != nil, state.forms <= description.forms else {
      return stop(.logEnded(LogEntryOwner.unreadable(index: index)))
    }
    if state.forms != forms { act(.keepForms(state.forms)) }
    if applied.result == .done,
      case .declareDead(let life, let silentMs) = applied.proposal?.command
    {
      noteEnd(life, silentMs: silentMs)
    }
    if applied.result == .done, case .depart(let life) = applied.proposal?.command {
      noteEnd(life, silentMs: 0)
    }
    if applied.result == .done { stateChanged(from: members, slotsEpoch: slotsEpoch) }
    guard let proposal = applied.proposal else { return }
    answerJoiner(proposal.command, applied.result)
    if proposal.proposer == identity.incarnation {
      answerRequest(proposal.sequence, applied.result)
    }
  }

  mutating func restored(_ snapshot: [UInt8]) {
    let members = state.members
    let slotsEpoch = state.slotsEpoch
    do {
      state = try ClusterState(snapshot: snapshot)
    } catch {
      return stop(
        .logEnded("the snapshot of the cluster's state is damaged, or of a later version"))
    }
    guard state.forms <= description.forms else {
      return stop(.logEnded(LogEntryOwner.unreadable(index: state.appliedIndex)))
    }
    act(.keepForms(state.forms))
    // It isn't known when they ended.
    for member in state.members where !member.isAlive && leaseEnds[member.incarnation] == nil {
      noteEnd(member.incarnation, silentMs: 0)
    }
    stateChanged(from: members, slotsEpoch: slotsEpoch)
  }

  /// An incarnation is over: notes how long its node may still accept requests.
  private mutating func noteEnd(_ incarnation: Incarnation, silentMs: UInt32) {
    leaseEnds = leaseEnds.filter { $0.value > now }
    let lease = lease(of: state[incarnation])
    let silence = min(UInt64(silentMs) * 1_000_000, lease)
    leaseEnds[incarnation] = now + lease - silence
  }

  private mutating func stateChanged(from old: [Member], slotsEpoch: Epoch) {
    endIfDismissed()
    if phase == .stopped { return }
    updateOwnLife()
    continueLeaving()
    announce(old)
    updatePatience()
    noteTheMissing()
    if state.slotsEpoch != slotsEpoch { act(.slotsChanged(state.slotsEpoch)) }
    updateLinks()
    duties.isDue = true
    duties.changedAt = now
    if isLeader { lease.beatAt = now }
  }

  /// Updates whether this node is a member, and in which incarnation, from the log's state.
  private mutating func updateOwnLife() {
    let mine = state.members.last { $0.birth == birth && $0.name == description.name }
    if let mine, mine.isAlive {
      guard !isMember || identity.incarnation != mine.incarnation else { return }
      identity = NodeIdentity(cluster: state.cluster, id: mine.id, incarnation: mine.incarnation)
      enter(.member)
      if hasStore, isLeader { leader = mine.id }
      if hasStore, state.cluster == birth | 1 { hasFounded = true }
      act(.keep(identity))
      act(.joined(identity))
      return
    }
    if let mine, mine.status == .left { return stop(.left) }
    if isMember || mine != nil {
      endOwnLife()
    }
  }

  /// It was declared dead although it runs: this incarnation is over, and the node asks for a new
  /// one.
  mutating func endOwnLife() {
    birth = random.next()
    enter(.returning)
    lease.end()
    joining.askedAt = nil
    for request in requests.takeAll() { act(.answered(token: request.token, .unknown)) }
  }

  /// Reports the changes of other members, and watches those that live.
  private mutating func announce(_ old: [Member]) {
    var before: [Incarnation: MemberStatus] = [:]
    for member in old { before[member.incarnation] = member.status }
    var now: Set<Incarnation> = []
    for member in state.members {
      now.insert(member.incarnation)
      let was = before[member.incarnation]
      if member.isAlive, was == nil {
        act(.memberUp(member.id, member.incarnation))
        duties.admittedAt = self.now
        if member.id != identity.id { watch(member) }
      }
      guard !member.isAlive, was == .up || was == .leaving else { continue }
      let isLeft = member.status == .left
      // The log is nearly always quicker than the detector of a node that isn't a monitor.
      if !isLeft, !detector.isMonitor, member.id != identity.id, !detector.isConvicted(member.id) {
        act(.memberDead(member.id, member.incarnation))
      }
      forget(member.id, member.incarnation)
      lease.forget(member.id)
      act(
        isLeft
          ? .memberLeft(member.id, member.incarnation)
          : .memberDown(member.id, member.incarnation))
    }
    for member in old where member.isAlive && !now.contains(member.incarnation) {
      // Replaced by a later incarnation, which is watched already.
      act(.memberDown(member.id, member.incarnation))
    }
  }

  private mutating func watch(_ member: Member) {
    detector.watch(member.id, member.incarnation, now: now)
  }

  private mutating func forget(_ id: NodeID, _ incarnation: Incarnation) {
    if detector.watches(id, incarnation) { detector.unwatch(id) }
  }

  /// Keeps links to all living members, and to all members of the log: those that are down may
  /// rejoin through their link, and their votes count.
  mutating func updateLinks() {
    // It reads the log's past, whose addresses may be anybody's by now.
    if isNewcomer { return }
    var wanted: [NodeID: Contact] = [:]
    for member in state.members {
      let isInLog = hasStore || logMembers.contains { $0.id == member.id }
      guard member.id != identity.id, member.isAlive || isInLog && member.status == .down else {
        continue
      }
      wanted[member.id] = Contact(
        id: member.id, incarnation: member.incarnation, address: member.description.address)
    }
    // Nodes that the applied part of the log doesn't contain yet, but that may be needed to catch
    // up.
    if phase == .arriving || phase == .returning {
      for (id, contact) in links where state[id] == nil { wanted[id] = contact }
    }
    for (id, contact) in links.sorted(by: { $0.key < $1.key }) where wanted[id] == nil {
      act(.disconnect(id, contact.incarnation))
    }
    for (id, contact) in wanted.sorted(by: { $0.key < $1.key }) where links[id] != contact {
      act(.connect(id, contact.incarnation, address: contact.address))
    }
    if links != wanted, phase != .new {
      act(.keepContacts(wanted.values.sorted { $0.id < $1.id }))
    }
    links = wanted
    updateMonitoring()
  }

  mutating func changed(_ leader: NodeID?, _ term: Term, _ isSelf: Bool) {
    let wasLeader = isLeader
    // A log that is behind knows less than a heartbeat that has arrived.
    if isSelf || term >= self.term { self.leader = leader }
    self.term = max(self.term, term)
    isLeader = isSelf
    if wasLeader || isSelf {
      duties.reset(now: now)
      checkup = Checkup()
      leaseLengths.interrupt()
    }
    if wasLeader { lease.mayHaveFollowed(until: now) }
    // They ask again, and get an answer from the next leader.
    if wasLeader { joining.waiting = [:] }
    if isSelf {
      lease.lead(self.term, now: now)
      beatIfDue()
      duties.isDue = true
    }
    updateMonitoring()
    resendRequests()
    if phase == .returning || phase == .joining { joining.askedAt = nil }
  }

  mutating func proposed(_ token: UInt64, _ outcome: LogOutcome) {
    duties.finished(token, outcome, now: now + options.beatInterval)
    if case .committed = outcome { duties.isDue = true }
    if case .failed(let reason) = outcome { stop(.logEnded(reason)) }
  }
}
