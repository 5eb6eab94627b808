package import AloftMembership
package import AloftRaft
internal import AloftSimRandom

/// Carries out the members' actions.
extension LogWorld {
  func drain(_ node: LogNode) {
    let number = Int(node.id.rawValue)
    if node.member?.isOpen == true, let mark = node.member?.mark { node.mark = mark }
    while let actions = node.member?.actions, !actions.isEmpty {
      node.member?.actions.removeAll(keepingCapacity: true)
      for action in actions { perform(node, number, action) }
    }
    if node.member?.core.role == .leader, let term = node.member?.core.term, term != node.ledTerm {
      lead(node, term)
    }
    guard let deadline = node.member?.deadline, deadline < node.timerAt else { return }
    node.timerAt = max(deadline, now)
    agenda.add(.timer(number, life: node.life), at: node.timerAt)
  }

  private func perform(_ node: LogNode, _ number: Int, _ action: MemberAction) {
    switch action {
    case .disk(let lane, let steps):
      if node.work[lane] != nil { violate("\(number) has two pieces of work in a lane") }
      node.work[lane] = steps
      if node.holds == lane { node.held.append(lane) } else { later(node, lane) }
    case .send(let to, let bytes):
      node.messageBytesMax = max(node.messageBytesMax, bytes.count)
      send(number, Int(to.rawValue), bytes)
    case .apply(let index, let term, let bytes): applied(node, index, term, bytes)
    case .restore(let snapshot): restore(node, snapshot)
    case .makeSnapshot(let index):
      // Made now, passed on after a while.
      agenda.add(
        .snapshot(number, life: node.life, index: index, node.state.image[...]),
        at: now + UInt64(random.in(1_000...3_000_000)))
    case .outcome(let token, let outcome):
      outcomes[token] = outcome
      if case .committed(let index) = outcome { acknowledged(node, token, index) }
    case .leader(let leader, let term, let isSelf):
      node.leads = isSelf
      trace("\(number) in term \(term): leader \(leader.map { "\($0.rawValue)" } ?? "none")")
    case .members(let members): node.members = members
    case .ended(let reason): ended(node, number, reason)
    case .stopped:
      trace("\(number) has stopped")
      (node.member, node.life, node.leads) = (nil, node.life + 1, false)
    }
  }

  private func lead(_ node: LogNode, _ term: UInt64) {
    result.leaders += 1
    node.ledTerm = term
    if let other = leaderOf[term], other != node.id { violate("term \(term) has two leaders") }
    leaderOf[term] = node.id
  }

  private func ended(_ node: LogNode, _ number: Int, _ reason: String) {
    trace("\(number) ends: \(reason)")
    (node.member, node.life, node.leads) = (nil, node.life + 1, false)
    (node.end, node.work) = (reason, [:])
    let isDisk = reason.hasPrefix("The disk failed") || reason.hasPrefix("The disk is full")
    if !isDisk, !node.mayEnd { violate("\(number) ends: \(reason)") }
  }

  private func restore(_ node: LogNode, _ snapshot: StoredSnapshot) {
    result.restored += 1
    let head = snapshot.head
    let image = node.files.read(
      snapshot.name, at: UInt64(SnapshotHead.bytes), count: Int(head.length))
    guard let state = SimState(image: image) else {
      return violate("\(node.id.rawValue) restores what is no state")
    }
    node.state = state
  }

  // MARK: Disks

  private func later(_ node: LogNode, _ lane: DiskLane) {
    agenda.add(
      .disk(Int(node.id.rawValue), life: node.life, lane),
      at: now + UInt64(random.in(node.diskDelay)))
  }

  /// Releases the work that was held.
  package func letGo(_ number: Int) {
    let node = self[number]
    node.holds = nil
    for lane in node.held { later(node, lane) }
    node.held = []
  }

  func diskDone(_ node: LogNode, _ lane: DiskLane) {
    guard let steps = node.work.removeValue(forKey: lane) else { return }
    node.works += 1
    var read: [UInt8] = []
    do throws(DiskFailure) {
      for step in steps { read = try node.files.carryOut(step) }
    } catch {
      trace("\(node.id.rawValue): \(error.text)")
      if lane == .log { node.mayLose(steps) }
      node.member?.diskFailed(lane, error, now: now)
      return drain(node)
    }
    if lane == .log { note(node, steps) }
    node.member?.diskDone(lane, read: read, now: now)
    drain(node)
  }

  /// Notes what is on the disk now, by the bytes that were synced.
  private func note(_ node: LogNode, _ steps: [DiskStep]) {
    if node.member?.isOpen == false {
      // The first work of a start: the log that was found is certainly on the disk.
      guard let log = node.member?.found else { return }
      let before = node.durable
      node.durable = DurableLog(log)
      // Entries behind one that a snapshot contradicts were never confirmed, and go with it.
      if let term = before.term(at: log.base), term != log.baseTerm { return }
      for index in stride(from: before.last, to: max(before.base, log.base), by: -1)
      where log.term(at: index) == nil {
        violate("\(node.id.rawValue) has lost entry \(index), which was on its disk")
        break
      }
      return
    }
    for bytes in steps.compactMap(\.written) { node.durable.read(bytes) }
  }

  // MARK: Links

  package func cut(_ one: Int, _ other: Int, isOneWay: Bool = false) {
    cuts.insert(one << 8 | other)
    if !isOneWay { cuts.insert(other << 8 | one) }
  }

  /// Cuts a node off from all others.
  package func isolate(_ number: Int) {
    for other in 1...nodes.count where other != number { cut(number, other) }
  }

  package func join() { cuts = [] }

  private func send(_ from: Int, _ to: Int, _ bytes: [UInt8]) {
    guard to <= nodes.count, !cuts.contains(from << 8 | to) else { return }
    if let passes, let (message, _) = RaftCodec.decode(bytes),
      !passes(self[from].id, self[to].id, message)
    {
      return
    }
    if loss > 0, random.chance(loss) { return }
    agenda.add(.arrive(from: from, to: to, bytes), at: now + UInt64(random.in(delay)))
    if duplicates > 0, random.chance(duplicates) {
      agenda.add(.arrive(from: from, to: to, bytes), at: now + UInt64(random.in(delay)))
    }
  }

  /// Delivers a message that a node has sent, or could have sent.
  package func say(_ message: RaftMessage, term: UInt64, from: Int, to: Int) {
    agenda.add(.arrive(from: from, to: to, RaftCodec.encode(message, term: term)), at: now)
  }

  // MARK: Requests

  /// The node that accepts entries, if there is one.
  package var leader: Int? {
    nodes.first { $0.leads && $0.member?.core.isLeading == true }.map { Int($0.id.rawValue) }
  }

  @discardableResult
  package func propose(to number: Int, bytes count: Int = 24) -> UInt64 {
    let token = nextToken
    nextToken += 1
    var bytes = (0..<8).map { UInt8(truncatingIfNeeded: token >> (8 * $0)) }
    bytes.append(contentsOf: repeatElement(7, count: max(count - 8, 0)))
    proposed[token] = bytes
    self[number].member?.propose(bytes, token: token)
    self[number].member?.flush(now: now)
    drain(self[number])
    return token
  }

  @discardableResult
  package func change(_ change: LogChange, at number: Int) -> UInt64 {
    nextToken += 1
    self[number].member?.change(change, token: nextToken - 1, now: now)
    drain(self[number])
    return nextToken - 1
  }

  package func isCommitted(_ token: UInt64) -> Bool {
    if case .committed = outcomes[token] { true } else { false }
  }
}

/// Requests to nodes from outside.
extension LogWorld {
  /// Stops the node in order: it runs until everything is on its disk.
  package func stop(_ number: Int) {
    self[number].member?.stop(now: now)
    drain(self[number])
  }

  package func tell(_ number: Int, isGone other: Int) {
    self[number].member?.isGone(self[other].id, now: now)
    drain(self[number])
  }

  package func tell(_ number: Int, isLow: Bool) {
    self[number].isLow = isLow
    self[number].member?.room(isLow ? .full : .plenty, now: now)
    drain(self[number])
  }
}
