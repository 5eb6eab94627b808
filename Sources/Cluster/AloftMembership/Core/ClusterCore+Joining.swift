extension ClusterCore {
  // MARK: Joining

  /// Whether no leader has been in touch with this member, or future member, for a long time.
  /// Either there is no leader, or this incarnation is over and no node can report it. So the node
  /// asks to be admitted again: if it is still a member, that has no effect; otherwise it learns
  /// so.
  var isDeaf: Bool {
    guard phase == .member || phase == .arriving, !isAccepting else { return false }
    return now >= max(phaseAt, acceptedAt) + 4 * options.lease
  }

  /// Whether it has been admitted, and its log doesn't contain that yet.
  package var isFetchingLog: Bool { phase == .arriving }

  /// Whether it asks to be admitted from time to time.
  package var isSeeking: Bool { phase == .joining || phase == .returning || isDeaf }

  /// Asks the next node, when the time has come.
  mutating func askToJoin() {
    // A leader readmits itself.
    if isLeader { return }
    let wait = isDeaf ? options.lease : options.joinRetry
    if let askedAt = joining.askedAt, now < askedAt + wait { return }
    if let since = joining.takenSince, now >= since + options.joinPatience {
      return stop(.notAdmitted(.nameTaken))
    }
    let former = phase == .joining ? .none : formerLife
    // A founder whose log isn't ready yet isn't a node that rejoins.
    if former.incarnation.rawValue == 0, phase == .returning { return }
    let description = self.description.reading(joining.forms)
    let request = envelope(.joinRequest(description, birth: birth, former: former))
    if let leader, leader != identity.id, links[leader] != nil, !joining.hasHint,
      !joining.hasAskedLeader
    {
      joining.askedAt = now
      joining.hasAskedLeader = true
      return act(.send(to: leader, request))
    }
    joining.hasAskedLeader = false
    let known = links.values.map(\.address).sorted()
    guard let address = joining.nextAddress(known) else { return }
    joining.askedAt = now
    act(.sendTo(address: address, request))
    // The other side of a link that it began has another address.
    for (id, contact) in links where contact.address == address { act(.send(to: id, request)) }
  }

  /// The last incarnation that this node can prove by its data: the stored one, or the one that its
  /// own log has for its number. No other node can have rejoined under that.
  var formerLife: NodeIdentity {
    guard !hasStore, let own = state[identity.id], own.name == description.name,
      own.status != .left,
      own.incarnation > identity.incarnation
    else { return identity }
    return NodeIdentity(cluster: identity.cluster, id: own.id, incarnation: own.incarnation)
  }

  package mutating func admitted(_ identity: NodeIdentity, _ contacts: [Contact], _ birth: UInt64) {
    guard birth == self.birth, !hasStore else { return }
    // A returning node finds its identity in its log, too. But the log may have gigabytes to fetch
    // first, and the others expect heartbeats of the new life before that.
    let hasLog =
      phase == .returning && identity.cluster == self.identity.cluster
      && identity.id == self.identity.id
    guard phase == .joining || hasLog else { return }
    self.identity = identity
    enter(.arriving)
    act(.keep(identity))
    if !hasLog { act(.startLog(identity, isFounder: false)) }
    for contact in contacts where contact.id != identity.id {
      links[contact.id] = contact
      act(.connect(contact.id, contact.incarnation, address: contact.address))
    }
    if !links.isEmpty { act(.keepContacts(links.values.sorted { $0.id < $1.id })) }
    updateMonitoring()
  }

  mutating func notAdmitted(_ refusal: CommandRefusal, _ birth: UInt64) {
    guard phase == .joining || phase == .returning, birth == self.birth else { return }
    switch refusal {
    case .nameTaken: joining.takenSince = joining.takenSince ?? now
    case .wrongStatus: self.birth = random.next()
    case .notFounded, .repeated, .staleProposer, .staleBase: break
    // The cluster is beyond `formsMax` already. Refusals that are still under way must not raise
    // the offer further, so it takes a new birth.
    case .outdated where joining.forms < description.forms:
      if isLeader { return }
      joining.forms = max(joining.forms + 1, state.forms)
      self.birth = random.next()
      joining.askedAt = nil
      askToJoin()
    // Its departure was applied while it was offline, and the cluster has forgotten it.
    case .unknownFormer where leaving.isWanted: stop(.left)
    default: stop(.notAdmitted(refusal))
    }
  }

  // MARK: Admitting nodes

  mutating func joinRequested(
    _ description: MemberDescription, birth: UInt64, former: NodeIdentity,
    from source: MessageSource
  ) {
    guard isLeader, state.cluster != 0, !isNewcomer else {
      let address = leader.flatMap { state[$0] }?.description.address
      // A leader that hasn't applied its own log yet can't admit nodes: don't send anyone to it.
      let isSelf = leader == identity.id
      return reply(.redirected(address: isSelf ? "" : address ?? ""), to: source)
    }
    if let same = state.member(named: description.name) {
      if same.birth == birth {
        // A living member asks again because it gets no lease.
        let reads: UInt8 = duties.readers[same.incarnation]?.forms ?? description.forms
        if same.isAlive, !isFormatServed, reads < Forms.oldestServed {
          return stop(.formatHeld(state.forms))
        }
        return same.isAlive
          ? welcome(same, at: source) : reply(.notAdmitted(.wrongStatus, birth: birth), to: source)
      }
      if same.isAlive, former.incarnation != same.incarnation {
        return reply(.notAdmitted(.nameTaken, birth: birth), to: source)
      }
    }
    guard description.forms >= max(state.forms, Forms.oldestServed) else {
      // A plain request doesn't say what its sender reads. The previous release then asks again.
      let refusal: CommandRefusal = description.isPlain ? .malformed : .outdated
      return reply(.notAdmitted(refusal, birth: birth), to: source)
    }
    joining.waiting[birth] = source
    propose(.admit(written(description), birth: birth, former: former))
  }

  private mutating func welcome(_ member: Member, at source: MessageSource) {
    let contacts = state.living.map {
      Contact(id: $0.id, incarnation: $0.incarnation, address: $0.description.address)
    }
    let identity = NodeIdentity(
      cluster: state.cluster, id: member.id, incarnation: member.incarnation)
    reply(.admitted(identity, contacts, birth: member.birth), to: source)
  }

  /// An admission was applied: answers the node that waits for it here.
  mutating func answerJoiner(_ command: ClusterCommand, _ result: CommandResult) {
    guard case .admit(_, let birth, _) = command else { return }
    // A leader that readmits itself waits a while before it tries again.
    if birth == self.birth, phase == .returning {
      return duties.pause(until: now + options.joinRetry)
    }
    guard let source = joining.waiting.removeValue(forKey: birth)
    else { return }
    if case .refused(let refusal) = result {
      return reply(.notAdmitted(refusal, birth: birth), to: source)
    }
    if let member = state.members.last(where: { $0.birth == birth }) { welcome(member, at: source) }
  }
}
