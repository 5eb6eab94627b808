internal import AloftMembership

extension RaftCore {
  package mutating func room(_ room: DiskRoom, now time: UInt64) {
    now = time
    if !faults.has(.ignoresLowDisk) { self.room = room }
    giveWay()
  }

  /// A leader without disk space prevents all writes, so the node with the most takes its place.
  /// That one may have none either, so leadership isn't passed on all the time.
  mutating func giveWay() {
    guard room != .plenty, isLeading, now >= gaveWayAt.map({ $0 + 5_000_000_000 }) ?? 0 else {
      return
    }
    gaveWayAt = now
    let others = members.voters.filter { $0 != id }
    if let next = others.max(by: { match(of: $0) < match(of: $1) }) { transfer(to: next, now: now) }
  }

  /// Handles the entries of this term's leader.
  mutating func append(
    _ node: NodeID, _ previous: UInt64, _ previousTerm: UInt64, _ sent: [LogEntry],
    _ leaderCommitted: UInt64, _ confirmed: UInt64
  ) {
    if confirmed > log.last, !faults.has(.trustsOldDisk) {
      return actions.append(
        .broken(
          "The disk has entries up to \(log.last), but this node has confirmed them up to "
            + "\(confirmed): it was put back to an earlier day, or has lost what was written. "
            + "Move the directory aside, and let the node join again."))
    }
    guard previous <= log.last else {
      return send(.lacks(previous: previous, hint: log.last), to: node)
    }
    if previous >= log.base, log.term(at: previous) != previousTerm {
      if previous <= agreed { return contradicted(previous) }
      return send(.lacks(previous: previous, hint: beforeTerm(of: previous)), to: node)
    }
    // If all disks are nearly full, the next leader must still get its first entry to a majority.
    let entries = room == .full ? [] : sent
    let end = previous + UInt64(entries.count)
    if previous < log.base, log.base <= end,
      entries[Int(log.base - previous) - 1].term != log.baseTerm
    {
      return contradicted(log.base)
    }
    var first = max(previous, log.base) + 1
    while first <= min(end, log.last),
      log.term(at: first) == entries[Int(first - previous) - 1].term
    {
      first += 1
    }
    if first <= log.last, first <= end || faults.has(.cutsWithoutConflict) {
      if first <= agreed { return contradicted(first) }
      if first <= min(matched, end) {
        return actions.append(
          .broken(
            "The leader of term \(term) has sent two different entries \(first). Check that no "
              + "two nodes run on copies of one directory, then start this node again."))
      }
      cut(from: first)
    }
    let isNew = first <= end
    if isNew { append(Array(entries[(Int(first - previous) - 1)...])) }
    matched = max(matched, end)
    let vouched = faults.has(.commitsBeyondMessage) ? log.last : matched
    if min(leaderCommitted, vouched) > self.committed {
      self.committed = min(leaderCommitted, vouched)
      actions.append(.committed(self.committed))
    }
    if arrival.map({ $0.term < term }) ?? true { arrival = (term, leaderCommitted) }
    // New entries are confirmed when they are on disk.
    if isNew { return }
    confirm()
    arrive()
  }

  /// Whether a leader's snapshot ends with another entry than the one that was agreed on. The
  /// member ends then.
  mutating func isContradicted(by head: SnapshotHead) -> Bool {
    guard head.index <= agreed, let term = log.term(at: head.index), term != head.term else {
      return false
    }
    contradicted(head.index)
    return true
  }

  private mutating func contradicted(_ index: UInt64) {
    actions.append(
      .broken(
        "The leader of term \(term) has another entry \(index) than the one that was agreed on: a "
          + "majority's disks have forgotten what they had confirmed. This node has kept the "
          + "entries up to \(agreed), perhaps as the only one: keep its directory. `aloft-node "
          + "recover` saves its sessions; to go on without them, move it aside, and let it join "
          + "again."))
  }

  /// The entry before the first one of that entry's term: the leader probably lacks the whole term.
  private func beforeTerm(of index: UInt64) -> UInt64 {
    let term = log.term(at: index)
    var before = index - 1
    while before > committed, log.term(at: before) == term { before -= 1 }
    return max(before, committed)
  }
}
