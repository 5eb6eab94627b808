/// The request to leave the cluster. It outlives an incarnation: if the node is declared dead
/// before the others have agreed, it asks again when it has been admitted again.
struct Leaving {
  private(set) var isWanted = false
  /// The requests that wait for the others' agreement.
  private(set) var tokens: [UInt64] = []
  private var proposal: ClusterProposal?
  private var sentAt: UInt64?

  mutating func add(_ token: UInt64) {
    isWanted = true
    tokens.append(token)
  }

  mutating func takeTokens() -> [UInt64] {
    defer { tokens = [] }
    return tokens
  }

  /// Whether there is a proposal of this incarnation.
  func isProposed(by incarnation: Incarnation) -> Bool { proposal?.proposer == incarnation }

  mutating func propose(_ next: ClusterProposal) { (proposal, sentAt) = (next, nil) }

  /// The proposal, if it has to be sent now: at first, and again after each `pause`.
  mutating func takeDue(now: UInt64, pause: UInt64) -> ClusterProposal? {
    if let sentAt, now < sentAt + pause { return nil }
    sentAt = now
    return proposal
  }
}

extension ClusterCore {
  /// Waits for a member's turn if the node has been a member, and is to be one again.
  mutating func leaveRequested(_ token: UInt64) {
    guard phase == .member || phase == .arriving || phase == .returning,
      leaving.tokens.count < options.requestsMax
    else { return act(.answered(token: token, .busy)) }
    leaving.add(token)
    continueLeaving()
  }

  /// Whether fewer than two voters would be up without that member, while sessions need two.
  private func isNeededForWrites(_ life: Incarnation) -> Bool {
    needsTwoVoters && voters.count >= 2 && state[life]?.mayVote == true
      && state.members.count(where: \.mayVote) < 3
  }

  /// A leader lets members leave one by one, and only while two others answer, because each has
  /// counted on the others' staying. One that is held back asks again, or sees that it is needed.
  func holdsBack(_ command: ClusterCommand) -> Bool {
    guard needsTwoVoters, voters.count >= 2, case .leave(let life) = command else { return false }
    let staying: Int = state.members.count {
      $0.mayVote && $0.incarnation != life && ($0.id == identity.id || answers($0.id))
    }
    return (state[life]?.mayVote == true && staying < 2)
      || duties.proposals.values.contains {
        switch $0.command {
        case .leave, .declareDead: true
        default: false
        }
      }
  }

  /// Asks for the others' agreement, or reports that it is there.
  /// - Parameter pause: the time after which it asks again.
  mutating func continueLeaving(after pause: UInt64? = nil) {
    guard leaving.isWanted, isMember, let own = state[identity.incarnation] else { return }
    guard own.status == .up else {
      for token in leaving.takeTokens() { act(.answered(token: token, .done)) }
      return
    }
    if isNeededForWrites(own.incarnation), !leaving.tokens.isEmpty {
      for token in leaving.takeTokens() { act(.answered(token: token, .needed)) }
      leaving = Leaving()
      return
    }
    if !leaving.isProposed(by: identity.incarnation) {
      leaving.propose(
        ClusterProposal(
          proposer: identity.incarnation, sequence: duties.nextSequence(),
          command: .leave(identity.incarnation)))
    }
    let due = leaving.takeDue(now: now, pause: pause ?? options.proposalRetry)
    if let due { submit(due) }
  }
}
