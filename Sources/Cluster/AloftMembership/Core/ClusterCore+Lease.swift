extension ClusterCore {
  package var voters: [NodeID] { logMembers.filter { $0.role == .voter }.map(\.id) }

  mutating func beatIfDue() {
    guard now >= lease.beatAt else { return }
    let round = lease.begin(now: now, next: now + beatInterval)
    countAnswers()
    for (id, contact) in links.sorted(by: { $0.key < $1.key }) {
      // A node that is down according to the log gets no lease, whether it knows that or not.
      let isEnding: Bool = duties.isEnding(contact.incarnation, onStore: hasStore)
      let isCurrent: Bool = state.isCurrent(id, contact.incarnation) && !isEnding
      let echo = isCurrent && isFormatServed ? lease.echo(to: id, contact.incarnation) : 0
      send(.beat(term: term, round: round, echo: echo), to: id, adding: .note(note(for: id)))
    }
  }

  mutating func countAnswers() {
    let wasBacked = lease.isBacked
    if hasStore { lease.confirmByAnswers(of: state.members, to: identity, duties, now: now) }
    let length: UInt64 = leaseLength(grantedMs: isMember ? grantedMs(to: identity.id) : 0)
    let isBacked = lease.count(voters: voters, selfID: identity.id, lease: length)
    if isBacked { lease.measureOwn(now: now) }
    // Until a majority has followed the leader, no node may accept requests: the others wait for
    // the news. A leader whose own incarnation is over won't accept requests anyway, so that can
    // wait.
    if isBacked, !isAccepting, isMember, isFormatServed { lease.beatAt = now }
    // The grants would wait for a whole turn otherwise.
    if isBacked, lease.wasLate { lease.beatAt = now }
    // No node is declared dead before that.
    if isBacked, !wasBacked { duties.isDue = true }
  }

  mutating func beatAnswered(
    by sender: NodeIdentity, term: Term, round: UInt64, stamp: UInt64, turned: UInt64
  ) {
    guard isLeader, term == self.term else { return }
    lease.answer(of: sender, round, stamp: stamp, turned: turned, now: now)
    countAnswers()
  }

  mutating func beatReceived(
    from node: NodeID, term: Term, round: UInt64, echo: UInt64, note: HealthNote?
  ) {
    guard !isLeader, term >= self.term else { return }
    // An earlier stamp is a former incarnation's, and so is the length. The log has only the
    // options' length for a new one.
    let isForThisLife: Bool = isMember && echo > phaseAt
    let length: UInt64 = leaseLength(grantedMs: isForThisLife ? note?.leaseMs ?? 0 : 0)
    guard lease.beat(term, echo: echo, lease: length, now: now) else { return }
    health.told(note ?? HealthNote(), isMember: isMember || phase == .arriving, now: now)
    // A node that doesn't get the log, or not yet, learns the leader from this message.
    if leader == nil || term > self.term { leader = node }
    self.term = term
    let turned = lease.turned(now: now)
    send(
      .beatAnswer(term: term, round: round, stamp: now, turned: turned), to: node,
      adding: note == nil ? nil : .report(report))
    // A leader that doesn't know this yet gets it at once, and again later in case it was lost.
    if round % 16 == 1, state.forms < description.forms {
      send(introduction(isMember: true), to: node)
    }
  }

  /// How long a member goes on accepting requests after its last lease. If it hasn't said so, the
  /// longest lease of all settings is assumed.
  package func lease(of member: Member?) -> UInt64 {
    guard let member, member.description.leaseMs > 0 else {
      return max(options.lease, ClusterOptions.leaseMax)
    }
    return UInt64(member.description.leaseMs) * 1_000_000
  }

  mutating func updateAccepting() {
    let accepts = isMember && isFormatServed && now < lease.until
    if accepts { acceptedAt = now }
    guard accepts != isAccepting else { return }
    isAccepting = accepts
    act(.accepting(accepts))
  }
}
