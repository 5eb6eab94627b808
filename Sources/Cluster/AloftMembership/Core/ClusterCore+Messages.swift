extension ClusterCore {
  mutating func received(_ envelope: ClusterEnvelope, from source: MessageSource) {
    let sender = envelope.sender
    if isDisplaced(by: envelope) { return stop(.displaced) }
    if sender.cluster != 0 { gathering = nil }
    // A node that is in no cluster yet sends 0; so does this node before it is admitted.
    let isOurs = sender.cluster == identity.cluster || sender.cluster == 0 || identity.cluster == 0
    guard isOurs else {
      if case .joinRequest(_, let birth, _) = envelope.message {
        reply(.notAdmitted(.unknownFormer, birth: birth), to: source)
      }
      return
    }
    if state.fence(sender) == .staleSender { sendOver(envelope, source) }
    switch envelope.message {
    case .joinRequest(let description, let birth, let former):
      joinRequested(description, birth: birth, former: former, from: source)
    case .admitted(let identity, let contacts, let birth): admitted(identity, contacts, birth)
    case .redirected(let address): joining.redirect(to: address)
    case .notAdmitted(let refusal, let birth): notAdmitted(refusal, birth)
    case .beat(let term, let round, let echo):
      if echo != 0, isFormatHeld(whenLeasedIn: envelope.epoch) {
        return stop(.formatHeld(state.forms))
      }
      var note: HealthNote?
      if case .note(let added) = envelope.addition { note = added }
      beatReceived(from: sender.id, term: term, round: round, echo: echo, note: note)
    case .beatAnswer(let term, let round, let stamp, let turned):
      duties.noteEpoch(envelope.epoch, of: sender)
      if isLeader, case .report(let report) = envelope.addition {
        note(report, of: sender)
      }
      beatAnswered(by: sender, term: term, round: round, stamp: stamp, turned: turned)
    case .founding(let word): received(word, from: source)
    case .forward(let proposal): forwarded(proposal, by: sender)
    case .opinionRequest(let incarnation):
      guard state.fence(sender) == .passed else { return }
      let isHeard = detector.hears(incarnation, now: now)
      send(.opinion(about: incarnation, isHeard: isHeard), to: sender.id)
    case .opinion(let incarnation, let isHeard):
      guard state.fence(sender) == .passed else { return }
      detector.opinion(about: incarnation, isHeard: isHeard, by: sender.id, now: now)
    case .over(let incarnation):
      if phase == .member || phase == .arriving, incarnation == identity.incarnation {
        endOwnLife()
      }
    case .introduction(let forms, let leaseMs, _):
      duties.noteReader(sender.incarnation, forms: forms, leaseMs: leaseMs)
    }
  }

  /// Whether this node has just founded a cluster, or is alone in it, while another cluster has it
  /// as a member: that cluster doesn't know yet that the node has gone.
  private func isDisplaced(by envelope: ClusterEnvelope) -> Bool {
    guard !isRestored, !hasStore, case .introduction(_, _, isMember: true) = envelope.message,
      envelope.sender.cluster != 0, envelope.sender.cluster != identity.cluster
    else { return false }
    return start.isFounding && state.members.count <= 1 || isMember && isAlone
  }

  private var isAlone: Bool { state.members.count == 1 }

  /// What this node reports about itself to the node with this name.
  package func introduction(to name: String) -> ClusterEnvelope {
    envelope(introduction(isMember: state.member(named: name) != nil))
  }

  func introduction(isMember: Bool) -> ClusterMessage {
    .introduction(
      forms: allowedForms, leaseMs: description.leaseMs, isMember: isMember)
  }

  /// Tells a node that it was declared dead, if its message shows that it doesn't know. The log
  /// doesn't reach a node that was declared dead while it was unreachable, and whose vote another
  /// node then got.
  private mutating func sendOver(_ envelope: ClusterEnvelope, _ source: MessageSource) {
    guard envelope.sender.incarnation.rawValue != 0 else { return }
    switch envelope.message {
    case .joinRequest, .forward, .beat, .beatAnswer, .opinionRequest:
      reply(.over(envelope.sender.incarnation), to: source)
    case .founding, .admitted, .redirected, .notAdmitted, .opinion, .over, .introduction: break
    }
  }

  mutating func send(_ message: ClusterMessage, to id: NodeID, adding: BeatAddition? = nil) {
    var envelope: ClusterEnvelope = envelope(message)
    envelope.addition = adding
    // A leader gives slots and votes to members that report an epoch after their admission.
    if !isFormatServed, case .beatAnswer = message { envelope.epoch = Epoch(rawValue: 0) }
    act(.send(to: id, envelope))
  }

  mutating func reply(_ message: ClusterMessage, to source: MessageSource) {
    switch source {
    case .node(let id): act(.send(to: id, envelope(message)))
    case .stranger(let link): act(.reply(link: link, envelope(message)))
    }
  }

  /// Whether a message about a slot may take effect on this node, at this moment. The time matters:
  /// if the process was stopped for a while, the message may be the first event that it handles.
  package func fence(
    _ sender: NodeIdentity, epoch: Epoch, slot: Slot, now time: UInt64
  ) -> FenceAnswer {
    let answer = state.fence(sender)
    guard answer == .passed else { return answer }
    if epoch > state.epoch { return .ahead }
    // The owners haven't changed since the slots' last change.
    if epoch < state.slotsEpoch { return .staleEpoch(state.epoch) }
    let owner = state.slots[slot]
    guard owner == identity.id else { return .notOwner(owner) }
    return isAccepting && time < lease.until ? .passed : .notAccepting
  }
}
