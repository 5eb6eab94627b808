internal import AloftMembership
internal import AloftRaft
internal import AloftSimRandom

/// A history from a seed: random faults, and random requests.
extension LogWorld {
  package func run() -> LogWorldResult {
    turnNs = result.seed % 5 < 2 ? 500_000 : 0
    start(1)
    for number in 2...max(nodes.count, 2) where number <= nodes.count { start(number) }
    for event in [LogEvent.client, .operation, .misfortune] { agenda.add(event, at: now) }
    while result.violation == nil, result.events < options.events { step() }
    if result.violation == nil { heal() }
    return result
  }

  /// Forms a cluster of the first `count` nodes, all of them voters.
  package func form(_ count: Int) {
    start(1)
    for number in 2...max(count, 2) where number <= count {
      start(number)
      let id = self[number].id
      for change in [LogChange.add(id, role: .standby), .assign(id, role: .voter)] {
        _ = run(within: 5_000_000_000) {
          guard let leader else { return false }
          let isDone = self[leader].members.contains {
            $0.id == id && (change == .add(id, role: .standby) || $0.role == .voter)
          }
          if !isDone { self.change(change, at: leader) }
          return isDone
        }
      }
    }
    let isFormed = run(within: 5_000_000_000) {
      (1...count).allSatisfy { self[$0].members.count { $0.role == .voter } == count }
    }
    if !isFormed { violate("the cluster isn't formed") }
  }

  func client() {
    if isHealed { return }
    agenda.add(.client, at: now + UInt64(random.in(100_000...8_000_000)))
    let number = random.chance(90) ? leader ?? 1 : 1 + random.below(nodes.count)
    for _ in 0...random.below(random.chance(80) ? 3 : 40) {
      propose(to: number, bytes: random.chance(95) ? 8 + random.below(60) : 1_500)
    }
  }

  /// Adds or removes a member, or changes its role.
  func operate() {
    if isHealed { return }
    agenda.add(.operation, at: now + UInt64(random.in(1_000_000...100_000_000)))
    guard let leader, self[leader].member?.core.canChange == true else { return }
    if random.chance(10) {
      self[leader].member?.transferLeadership(
        to: nodes[random.below(nodes.count)].id, now: now)
      return drain(self[leader])
    }
    let members = self[leader].members
    let id = nodes[random.below(nodes.count)].id
    let voters = members.count { $0.role == .voter }
    let wanted = nodes.count > 3 ? nodes.count - 1 : nodes.count
    var change = LogChange.add(id, role: .standby)
    if let member = members.first(where: { $0.id == id }) {
      if member.role == .voter {
        if voters <= wanted, random.chance(voters > 2 ? 85 : 100) { return }
        change = random.chance(60) ? .assign(id, role: .standby) : .remove(id)
      } else {
        change = random.chance(90) ? .assign(id, role: .voter) : .remove(id)
      }
    }
    trace("\(leader) changes the members: \(change)")
    result.changes += 1
    self.change(change, at: leader)
  }

  func misfortune() {
    if isHealed { return }
    agenda.add(.misfortune, at: now + UInt64(random.in(5_000_000...250_000_000)))
    let number = random.chance(35) ? leader ?? 1 : 1 + random.below(nodes.count)
    let node = self[number]
    if !node.isUp { return agenda.add(.restart(number), at: now) }
    node.files.declinesBlocks = now % 4 == 0
    switch random.below(19) {
    case 0...3:
      crash(number, power: random.chance(60))
      agenda.add(.restart(number), at: now + UInt64(random.below(700_000_000)))
      if random.chance(30) { for peer in 1...nodes.count { tell(peer, isGone: number) } }
    case 4:
      for number in 1...nodes.count { crash(number, power: true) }
      for number in 1...nodes.count {
        agenda.add(.restart(number), at: now + UInt64(random.below(300_000_000)))
      }
    case 5: isolate(number)
    case 6:
      for other in 1...nodes.count where other != number { cut(number, other, isOneWay: true) }
    case 7: cut(number, 1 + random.below(nodes.count))
    case 8, 9: join()
    case 10: (loss, duplicates) = (random.below(30), random.below(10))
    case 11: delay = random.chance(70) ? options.delay : 20_000...120_000_000
    case 12: node.diskDelay = random.chance(50) ? 20_000...400_000 : 1_000_000...300_000_000
    case 13: fail(node)
    case 14:
      node.pausedUntil = max(node.pausedUntil, now + UInt64(random.below(600_000_000)))
    case 15: if node.holds == nil { node.holds = .log } else { letGo(number) }
    case 16: for number in 1...nodes.count { letGo(number) }
    case 17: rollBack(number)
    default: tell(number, isLow: !node.isLow)
    }
  }

  /// Copies a node's files, or puts an earlier copy back. The node starts with that only if nothing
  /// is missing in it; otherwise it gets its own files again.
  private func rollBack(_ number: Int) {
    let node = self[number]
    guard let copy = node.copy else {
      if node.member?.isOpen == true { node.copy = node.files }
      return
    }
    crash(number, power: false, done: .none)
    let own: SimFiles = node.files
    trace("\(number) gets older files")
    (node.files, node.copy, node.mayEnd) = (copy, nil, true)
    start(number)
    node.mayEnd = false
    if node.isUp { return }
    node.files = own
    start(number)
  }

  private func fail(_ node: LogNode) {
    switch random.below(3) {
    case 0: node.files.failingSyncs = 1
    case 1: node.files.failingWrites = 1
    default: node.files.isFull.toggle()
    }
  }

  /// Heals all faults: there must be a leader within a second, and all nodes must catch up soon.
  private func heal() {
    isHealed = true
    trace("all is healed")
    (loss, duplicates, delay) = (0, 0, options.delay)
    join()
    for node in nodes {
      (node.diskDelay, node.pausedUntil) = (20_000...400_000, 0)
      (node.files.isFull, node.files.failingSyncs, node.files.failingWrites) = (false, 0, 0)
      tell(Int(node.id.rawValue), isLow: false)
      letGo(Int(node.id.rawValue))
    }
    // Slow operations are still in progress.
    run(for: 700_000_000)
    // So are time-outs that had grown with them.
    let latest: UInt64 = nodes.compactMap { $0.member?.core.deadline }.max() ?? now
    if leader == nil, latest > now { run(for: latest - now) }
    for number in 1...nodes.count { start(number) }
    var token: UInt64?
    let isServed = run(within: 1_000_000_000) {
      if let token, outcomes[token] == nil { return false }
      if let token, isCommitted(token) { return true }
      token = leader.map { propose(to: $0) }
      return false
    }
    if result.violation != nil { return }
    guard isServed else { return violate("no leader within a second: \(standing)") }
    let isCaughtUp = run(within: 5_000_000_000) {
      guard let leader else { return false }
      return nodes.allSatisfy { node in
        let role = self[leader].members.first { $0.id == node.id }?.role
        return role == nil || role == .spare || node.state == self[leader].state
      } && self[leader].state.index == greatest
    }
    if !isCaughtUp, result.violation == nil { violate("not all catch up: \(standing)") }
  }

  /// The state of all nodes, for the trace.
  package var standing: String {
    nodes.map { node in
      guard let core = node.member?.core else { return "\(node.id.rawValue) is down" }
      let voters = core.members.voters.map { "\($0.rawValue)" }.joined(separator: ",")
      return "\(node.id.rawValue) is \(core.role) in term \(core.term), has "
        + "\(core.log.base)...\(core.log.last) of term \(core.log.lastTerm), "
        + "stored \(core.stored), committed \(core.committed), "
        + "applied \(node.state.index), voters \(voters)"
    }.joined(separator: "; ")
  }
}
