package import AloftMembership

extension RaftCore {
  mutating func lead() {
    faults.require(pledge.vote == id, "a leader has voted for another node")
    (role, leader, isReady, ledAt, peers) = (.leader, id, false, now, [])
    ballots = []
    meetPeers(next: log.last + 1)
    own = log.last + 1
    append([LogEntry(term: term, kind: .barrier)])
    beatAt = now + pace.beat
    for at in peers.indices { replicate(at) }
    advance()
  }

  /// Creates the state of the members that get the log. New ones are assumed to have everything
  /// before `next`, until they answer otherwise.
  mutating func meetPeers(next: UInt64) {
    let members = members
    peers.removeAll { !members.isFed($0.node) }
    for member in members.all
    where member.id != id && member.role != .spare
      && !peers.contains(where: { $0.node == member.id })
    {
      peers.append(Peer(node: member.id, next: next))
    }
  }

  private func place(_ node: NodeID) -> Int? { peers.firstIndex { $0.node == node } }

  func answer(of node: NodeID) -> UInt64 { place(node).map { peers[$0].answeredAt } ?? 0 }

  /// The last entry that is known to be on a node's disk.
  package func match(of node: NodeID) -> UInt64 { place(node).map { peers[$0].match } ?? 0 }

  /// On a leader, the number of entries that each member which gets the log has yet to confirm.
  package var lags: [NodeID: UInt64] {
    var lags: [NodeID: UInt64] = [:]
    for peer in peers { lags[peer.node] = log.last - min(peer.match, log.last) }
    return lags
  }

  /// Whether a node has all entries up to this one, and may vote.
  package func isLevel(_ node: NodeID, with index: UInt64) -> Bool {
    place(node).map { peers[$0].match >= index && !peers[$0].isArriving } ?? false
  }

  /// Appends new entries to the log. Returns the index of the first one, or nil if this node isn't
  /// the leader.
  package mutating func submit(_ entries: [LogEntry], now time: UInt64) -> UInt64? {
    now = time
    guard isLeading, !entries.isEmpty else { return nil }
    return add(entries)
  }

  private mutating func add(_ entries: [LogEntry]) -> UInt64 {
    let first = log.last + 1
    append(entries)
    for at in peers.indices { replicate(at) }
    return first
  }

  /// Adds or removes one member, or changes its role.
  package mutating func change(_ change: LogChange, now time: UInt64) -> UInt64? {
    now = time
    let members = members.changed(by: change)
    guard canChange, !members.voters.isEmpty else { return nil }
    return add([LogEntry(term: term, kind: .members, bytes: members.bytes)])
  }

  package mutating func transfer(to node: NodeID, now time: UInt64) {
    now = time
    guard isLeading, node != id, members.voters.contains(node) else { return }
    successor = (node, until: now + timeout)
    handOver()
  }

  mutating func handOver() {
    if let successor, match(of: successor.node) == log.last { send(.leadNow, to: successor.node) }
  }

  /// A node can be reached, for the first time or again.
  package mutating func reach(_ node: NodeID, now time: UInt64) {
    now = time
    if role == .leader, let at = place(node) { sendBeat(at) }
  }

  // MARK: Entries

  /// The last entry that a node may have. A node that loses its vote gets that change only when it
  /// is committed: if it were the only one that has the change, it could neither lead nor vote for
  /// the others.
  private func end(for node: NodeID) -> UInt64 {
    guard let before = membersBefore, before.voters.contains(node), !members.voters.contains(node),
      !faults.has(.demotionTold)
    else { return log.last }
    return changedAt - 1
  }

  private mutating func sendEntries(_ at: Int, bytesMax: Int) {
    let previous = peers[at].next - 1
    guard let previousTerm = log.term(at: previous) else { return sendSnapshot(at) }
    let entries =
      bytesMax == 0
      ? []
      : log.entries(from: previous + 1, upTo: end(for: peers[at].node), bytesMax: bytesMax)
    send(
      .append(
        previous: previous, previousTerm: previousTerm, entries: entries, committed: committed,
        confirmed: peers[at].match), to: peers[at].node)
    peers[at].told = min(committed, previous + UInt64(entries.count))
    if peers[at].pace == .streaming { peers[at].next += UInt64(entries.count) }
  }

  /// Sends entries, as many as may be in flight.
  mutating func replicate(_ at: Int) {
    let isBounded = !faults.has(.unboundedMessages)
    switch peers[at].pace {
    case .probing:
      guard peers[at].asked == nil else { return }
      peers[at].asked = (peers[at].next - 1, now)
      sendEntries(at, bytesMax: isBounded ? pace.probeBytes : .max)
    case .streaming:
      let end = end(for: peers[at].node)
      while peers[at].pace == .streaming, peers[at].next <= end {
        let sent = log.bytes(behind: peers[at].match, upTo: peers[at].next - 1)
        if sent >= pace.windowBytes, isBounded { return }
        sendEntries(at, bytesMax: isBounded ? pace.messageBytes : .max)
      }
    case .snapshot: break
    }
  }

  /// Sends a heartbeat, which also asks whether everything that was sent has arrived.
  mutating func sendBeat(_ at: Int) {
    switch peers[at].pace {
    case .probing:
      if let asked = peers[at].asked, now >= asked.at + pace.election {
        peers[at].asked = nil
        return replicate(at)
      }
      sendEntries(at, bytesMax: 0)
    case .streaming: sendEntries(at, bytesMax: 0)
    case .snapshot:
      // It doesn't depend on a previous entry.
      send(
        .append(
          previous: 0, previousTerm: 0, entries: [], committed: committed,
          confirmed: peers[at].match),
        to: peers[at].node)
    }
  }

  // MARK: Snapshots

  private mutating func sendSnapshot(_ at: Int) {
    (peers[at].pace, peers[at].asked) = (.snapshot, nil)
    actions.append(.sendSnapshot(peers[at].node))
  }

  /// The snapshot as of `index` has arrived, or can't be sent: the member gets entries again.
  package mutating func snapshotSent(to node: NodeID, _ index: UInt64, now time: UInt64) {
    now = time
    guard role == .leader, let at = place(node), peers[at].pace == .snapshot else { return }
    (peers[at].pace, peers[at].next) = (.probing, max(index, peers[at].match) + 1)
    replicate(at)
  }

  // MARK: Answers

  mutating func confirmed(by node: NodeID, stored: UInt64, matched: UInt64, isArriving: Bool) {
    // Nobody can have more of this leader's entries than it has: the message is invalid.
    guard let at = place(node), matched <= log.last || faults.has(.confirmsOldWrites) else {
      return
    }
    (peers[at].answeredAt, peers[at].isArriving) = (now, isArriving)
    let isFurther = stored > peers[at].match
    peers[at].match = max(peers[at].match, stored)
    switch peers[at].pace {
    case .streaming: peers[at].next = max(peers[at].next, matched + 1)
    case .probing:
      // An answer to the question, or to a later one.
      if matched >= peers[at].next - 1 {
        (peers[at].pace, peers[at].asked, peers[at].next) = (.streaming, nil, matched + 1)
      }
    case .snapshot: break
    }
    if isFurther {
      advance()
      guard role == .leader else { return }
      handOver()
    }
    if let at = place(node) { replicate(at) }
  }

  mutating func refused(by node: NodeID, _ previous: UInt64, _ hint: UInt64) {
    guard let at = place(node) else { return }
    peers[at].answeredAt = now
    // An answer that is outdated, or belongs to an earlier question.
    guard previous > peers[at].match, previous < peers[at].next, peers[at].pace != .snapshot,
      peers[at].pace == .streaming || previous == peers[at].next - 1
    else { return }
    peers[at].next = max(peers[at].match, min(hint, previous - 1)) + 1
    (peers[at].pace, peers[at].asked) = (.probing, nil)
    replicate(at)
  }

  /// The last entry that most voters have on disk. They are few, so counting beats sorting.
  private var storedByMajority: UInt64 {
    let voters: [NodeID] = members.voters
    let half: Int = faults.has(.countsHalf) ? (voters.count - 1) / 2 / 2 : voters.count / 2
    func reached(_ node: NodeID) -> UInt64 { node == id ? stored : match(of: node) }
    var last: UInt64 = 0
    for voter in voters {
      let index: UInt64 = reached(voter)
      if index > last, voters.count(where: { reached($0) >= index }) > half { last = index }
    }
    return last
  }

  /// Commits the entries that a majority has on disk, if an entry of this term is among them
  /// (figure 3.7).
  mutating func advance() {
    guard role == .leader else { return }
    let majority = min(storedByMajority, log.last)
    guard majority > committed, majority >= own || faults.has(.countsFormerTerms) else { return }
    committed = majority
    actions.append(.committed(committed))
    newsAt = faults.has(.newsWaitForBeat) ? .max : min(newsAt, now + pace.news)
    if !isReady, committed >= own {
      isReady = true
      times.settled()
      actions.append(.leader(id, term: term, isSelf: true))
    }
    // A leader that loses its vote leads until the change is committed.
    if !isVoter, changedAt <= committed {
      for at in peers.indices { sendBeat(at) }
      return follow(term: term)
    }
    // Some entries may have waited for a change to be committed.
    for at in peers.indices { replicate(at) }
  }
}
