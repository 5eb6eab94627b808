package import AloftMembership

extension RaftCore {
  /// Starts with the contents of the disk. The members are those of the snapshot.
  package mutating func start(
    _ pledge: Pledge, log: EntryLog, snapshot: UInt64, changedAt: UInt64, members: LogMembers,
    now time: UInt64
  ) {
    (self.pledge, self.log, now) = (pledge, log, time)
    (committed, matched, stored) = (snapshot, snapshot, log.last)
    configurations = [(changedAt, members)]
    if log.last > log.base {
      for index in log.base + 1...log.last where log[index].kind == .members && index > changedAt {
        if let members = LogMembers(bytes: log[index].bytes) {
          configurations.append((index, members))
        }
      }
    }
    if !self.members.all.isEmpty { actions.append(.members(self.members)) }
    // A leader's snapshot may have reached the disk before its term.
    if log.lastTerm > term { follow(term: log.lastTerm) }
    resetElection()
    if self.members.voters == [id], mayStand { campaign(isTrial: false) }
  }

  // MARK: Time

  /// The time of the next call of ``tick(now:)``.
  package var deadline: UInt64 {
    guard role == .leader else { return electionAt }
    return min(peers.isEmpty ? beatAt + Self.lonePauseNs : beatAt, newsAt)
  }

  /// A leader without peers has nobody to send heartbeats to. Its first peer gets one at once.
  private static var lonePauseNs: UInt64 { 1_000_000_000 }

  package mutating func tick(now time: UInt64) {
    now = time
    guard role == .leader else {
      if now < electionAt { return }
      if isSaving, leader == nil, !faults.has(.fixedTimeouts) { return resetElection() }
      return mayStand && !isLoading ? campaign(isTrial: true) : loseLeader()
    }
    let isFollowed = members.isMajority {
      $0 == id || now < max(answer(of: $0) + 2 * silenceMax, ledAt + 2 * timeout)
    }
    if !isFollowed, !faults.has(.leadsAlone) { return follow(term: term) }
    if let successor, now >= successor.until { self.successor = nil }
    if now >= beatAt {
      (beatAt, newsAt) = (now + pace.beat, .max)
      for at in peers.indices { sendBeat(at) }
      handOver()
      giveWay()
    } else if now >= newsAt {
      newsAt = .max
      for at in peers.indices where peers[at].told < committed && peers[at].pace == .streaming {
        sendBeat(at)
      }
    }
  }

  /// The process of a node has ended, so no message of its is waited for. Voters become candidates
  /// one after the other.
  package mutating func isGone(_ node: NodeID, now time: UInt64) {
    now = time
    guard role == .follower, leader == node, let place = members.voters.firstIndex(of: id),
      !faults.has(.waitsForTheDead)
    else { return }
    loseLeader()
    electionAt = now + 10_000_000 + 40_000_000 * UInt64(place)
  }

  /// - Parameter time: the least time to wait, if it isn't the configured one.
  mutating func resetElection(_ time: UInt64? = nil) {
    let time: UInt64 = time ?? pace.election
    random ^= random << 13
    random ^= random >> 7
    random ^= random << 17
    electionAt = now + time + random % time
  }

  mutating func loseLeader() {
    resetElection()
    heardAt = nil
    if leader != nil {
      leader = nil
      actions.append(.leader(nil, term: term, isSelf: false))
    }
  }

  // MARK: Votes

  mutating func campaign(isTrial: Bool, isForced: Bool = false) {
    role = isTrial ? .trial : .candidate
    loseLeader()
    if !isTrial {
      (pledge.term, matched) = (term + 1, committed)
      save(vote: id)
      times.stood()
    }
    if isTrial { times.asked(now: now) }
    if isTrial { votes = [id] } else { ballots = [id] }
    if faults.has(.fixedTimeouts), isTrial { ballots = [] }
    let claim = faults.has(.claimsUnwritten) ? log.last : max(stored, log.base)
    let question = RaftMessage.ask(
      last: claim, lastTerm: log.term(at: claim) ?? 0, isTrial: isTrial, isForced: isForced)
    for voter in members.voters where voter != id { send(question, to: voter) }
    countVotes()
  }

  private mutating func countVotes() {
    if !ballots.isEmpty, members.isMajority({ ballots.contains($0) }) { return lead() }
    if role == .trial, members.isMajority({ votes.contains($0) }) { campaign(isTrial: false) }
  }

  mutating func follow(term: UInt64) {
    if term > self.term {
      (pledge.term, matched) = (term, committed)
      save(vote: NodeID(rawValue: 0))
    }
    if role == .leader { matched = committed }
    (role, successor, isReady, peers) = (.follower, nil, false, [])
    ballots = []
    loseLeader()
  }

  /// The candidate counts this node among its voters; whether this node has the same configuration
  /// doesn't matter (4.1).
  mutating func asked(
    by node: NodeID, _ term: UInt64, _ last: UInt64, _ lastTerm: UInt64, isTrial: Bool,
    isForced: Bool
  ) {
    if faults.has(.votersAlone), !isVoter { return }
    let isContent = role == .leader || heardAt.map { now < $0 + pace.election } ?? false
    let isLoyal = isContent && !isForced && !faults.has(.disloyal)
    if !isTrial, !isLoyal, term > self.term { follow(term: term) }
    let isFresh = (lastTerm, last) >= (log.lastTerm, log.last) || faults.has(.votesForOlderLogs)
    var isGranted = isFresh && !isLoyal && !isArriving
    if isTrial {
      // A trial asks about the term after the candidate's.
      isGranted = isGranted && term >= self.term
      // Over a long link two trials cross, and both candidates would vote for themselves.
      let isAhead: Bool = (lastTerm, last) > (log.lastTerm, log.last) || node < id
      if isGranted, role == .trial, isAhead { votes = [] }
    } else {
      let isFree = pledge.vote.rawValue == 0 || pledge.vote == node || faults.has(.votesTwice)
      isGranted = isGranted && term == self.term && isFree
      if isGranted, pledge.vote != node { save(vote: node) }
      if isGranted { resetElection(timeout) }
    }
    let isTold = isGranted || faults.has(.refusalHidesTerm) && isTrial
    send(.vote(isGranted: isGranted, isTrial: isTrial), to: node, in: isTold ? term : self.term)
  }

  // MARK: Messages

  package mutating func received(
    _ message: RaftMessage, from node: NodeID, term: UInt64, now time: UInt64
  ) {
    now = time
    switch message {
    case .ask(let last, let lastTerm, let isTrial, let isForced):
      asked(by: node, term, last, lastTerm, isTrial: isTrial, isForced: isForced)
    case .vote(let isGranted, let isTrial):
      if term > self.term { return follow(term: term) }
      guard term == self.term, role == .trial || role == .candidate else { return }
      if isTrial { times.answered(now: now) }
      // Either list is empty when this node has given up.
      guard isGranted, isTrial ? role == .trial && !votes.isEmpty : !ballots.isEmpty else { return }
      if isTrial, !votes.contains(node) { votes.append(node) }
      if !isTrial, !ballots.contains(node) { ballots.append(node) }
      countVotes()
    case .append(let previous, let previousTerm, let entries, let committed, let confirmed):
      guard hears(node, term) else { return }
      append(node, previous, previousTerm, entries, committed, confirmed)
    case .has(let stored, let matched, let isArriving):
      if term > self.term { return follow(term: term) }
      if role == .leader, term == self.term {
        confirmed(by: node, stored: stored, matched: matched, isArriving: isArriving)
      }
    case .lacks(let previous, let hint):
      if term > self.term { return follow(term: term) }
      if role == .leader, term == self.term { refused(by: node, previous, hint) }
    case .leadNow:
      if term == self.term, role != .leader, isVoter, mayStand, !isLoading {
        campaign(isTrial: false, isForced: true)
      }
    case .piece, .took, .missed: break
    }
  }

  /// Whether the message comes from the leader of the present term; an earlier leader is notified.
  package mutating func hears(_ node: NodeID, _ term: UInt64) -> Bool {
    if term < self.term {
      send(.lacks(previous: 0, hint: 0), to: node)
      return false
    }
    if term == self.term, role == .leader || leader != nil && leader != node {
      let first = (leader ?? id).rawValue
      actions.append(
        .broken("Term \(term) has two leaders, nodes \(first) and \(node.rawValue)."))
      return false
    }
    if term > self.term || role != .follower { follow(term: term) }
    heardAt = now
    resetElection(silenceMax)
    if leader != node {
      leader = node
      times.settled()
      actions.append(.leader(node, term: term, isSelf: false))
    }
    return true
  }
}
