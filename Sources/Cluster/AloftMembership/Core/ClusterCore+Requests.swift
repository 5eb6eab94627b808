import AloftAtomics

extension ClusterCore {
  mutating func requested(_ request: ClusterRequest, _ token: UInt64) {
    if request == .leave { return leaveRequested(token) }
    guard isMember, requests.pending.count < options.requestsMax else {
      return act(.answered(token: token, .busy))
    }
    guard let command = command(for: request) else {
      return act(.answered(token: token, .unknownName))
    }
    let proposal = ClusterProposal(
      proposer: identity.incarnation, sequence: duties.nextSequence(), command: command)
    requests.add(
      Requests.Pending(
        proposal: proposal, token: token, sentAt: now, deadline: now + options.requestTimeout))
    submit(proposal)
  }

  private func command(for request: ClusterRequest) -> ClusterCommand? {
    switch request {
    case .leave: return .leave(identity.incarnation)
    case .setDraining(let name, let isDraining):
      return state.member(named: name).map { .setDraining($0.incarnation, isDraining) }
    case .setWeight(let name, let weight):
      return state.member(named: name).map { .setWeight($0.incarnation, weight) }
    case .forget(let name): return state.member(named: name).map { .forget($0.incarnation) }
    case .declareDead(let name):
      return state.member(named: name).map { .declareDead($0.incarnation) }
    case .barrier: return .barrier
    case .served(let report): return isFormatServed ? .served(report) : nil
    case .noteStore(let identity, let hasLost):
      return isFormatServed ? .noteStore(identity: identity, hasLost: hasLost) : nil
    }
  }

  /// Proposes a request, or sends it to the leader. Without a leader it is sent later. Its number
  /// stays the same, so it takes effect once, however often it is sent.
  mutating func submit(_ proposal: ClusterProposal) {
    if isLeader {
      propose(proposal)
    } else if let leader, leader != identity.id {
      send(.forward(proposal), to: leader)
    }
  }

  mutating func retryRequests() {
    for request in requests.takeOverdue(now: now) {
      act(.answered(token: request.token, .unknown))
    }
    continueLeaving()
    guard now >= options.proposalRetry else { return }
    let due = requests.takeDue(sentBefore: now.saturatingMinus(options.proposalRetry), now: now)
    for proposal in due { submit(proposal) }
  }

  /// There is a new leader: sends the requests that are under way again.
  mutating func resendRequests() {
    for proposal in requests.takeDue(sentBefore: now, now: now) { submit(proposal) }
    continueLeaving(after: 0)
  }

  mutating func forwarded(_ proposal: ClusterProposal, by sender: NodeIdentity) {
    guard isLeader, proposal.proposer == sender.incarnation, state.fence(sender) == .passed else {
      return
    }
    propose(proposal)
  }

  mutating func answerRequest(_ sequence: UInt64, _ result: CommandResult) {
    guard let request = requests.take(sequence) else { return }
    if request.proposal.command == .barrier {
      return act(.answered(token: request.token, .done))
    }
    switch result {
    case .done, .unchanged: act(.answered(token: request.token, .done))
    // Its first copy was part of a snapshot, which doesn't contain its result; but the state shows
    // whether the request is fulfilled.
    case .refused(.repeated):
      let isSo = state.isUnchanged(by: request.proposal.command)
      act(.answered(token: request.token, isSo ? .done : .unknown))
    case .refused(let refusal): act(.answered(token: request.token, .refused(refusal)))
    }
  }
}
