internal import AloftMembership
internal import AloftRaft
internal import AloftSimRandom

/// A simulated cluster: up to 100 nodes, each with the core that real nodes have and a log, with
/// faults and changes from one seed. After each step its invariants are checked; at the end all
/// faults are healed, and the cluster must become stable.
///
/// ```swift
/// let result = ClusterSim(seed: 1).run()
/// ```
package final class ClusterSim {
  let options: ClusterSimOptions
  let seed: UInt64
  var random: SimRandom
  package var now: UInt64 = 1_000_000_000
  var agenda = SimEvents<SimEvent>()
  package var nodes: [SimNode] = []
  package var result: ClusterSimResult
  /// Pairs of sender and receiver between which all messages are lost.
  package var cuts: Set<Int> = []
  /// Those of them between which connections are refused, as by a firewall that sends resets.
  package var rejects: Set<Int> = []
  /// The ID of the cluster that was founded.
  var clusterID: UInt64?
  package var isHealed = false
  var nextData: UInt64 = 1
  var nextWeight: UInt16 = 50
  var nextToken: UInt64 = 0
  var isFounded = false
  /// The numbers of nodes whose disks are lost.
  var lost: Set<NodeID> = []
  /// The log's members as of the last entry that is known to be committed.
  var configuration: (index: UInt64, members: LogMembers)?

  // For the invariants.
  var committed: [UInt64: LogEntry] = [:]
  var leaderOf: [UInt64: Int] = [:]
  var ownerOf: [UInt64: NodeID] = [:]
  var takenBy: Set<UInt64> = []
  var convictedAt: [Incarnation: UInt64] = [:]
  var leaseOverAt: [Incarnation: UInt64] = [:]
  var effects: [UInt16: UInt64] = [:]

  package init(seed: UInt64, options: ClusterSimOptions = ClusterSimOptions()) {
    self.seed = seed
    self.options = options
    random = SimRandom(seed: seed)
    result = ClusterSimResult(seed: seed)
    for number in 0..<options.nodes {
      let role: MemberRole =
        number < 3 || random.chance(70) ? .voter : random.chance(50) ? .witness : .standby
      nodes.append(SimNode(number: number, zone: "z\(number % 3)", role: role))
    }
  }

  package func run() -> ClusterSimResult {
    for node in nodes {
      agenda.add(.restart(node.number), at: now + UInt64(random.below(100_000_000)))
    }
    later(.misfortune, options.misfortune)
    later(.client, 1_000_000...20_000_000)
    while result.violation == nil, result.events < options.events, step() {}
    heal()
    let end = now + options.rest
    // A stable cluster has some 2,000 events a node and second, including heartbeats to all others.
    let most = result.events + 50_000 * nodes.count
    while result.violation == nil, now < end, step() {
      if result.events > most { violate("no rest: messages go to and fro without end") }
      if result.events % 512 == 0, now > end - options.rest / 2, unrest() == nil { break }
    }
    if result.violation == nil, let unrest = unrest() {
      for node in nodes { trace(standing(of: node)) }
      violate("no rest: \(unrest)")
    }
    return result
  }

  package func later(_ event: SimEvent, _ delay: ClosedRange<Int>) {
    agenda.add(event, at: now + UInt64(random.in(delay)))
  }

  func trace(_ text: @autoclosure () -> String) {
    guard options.isTraced else { return }
    result.trace.append("\((now - 1_000_000_000) / 1_000) us \(text())")
    if result.trace.count > 40_000 { result.trace.removeFirst(20_000) }
  }

  func violate(_ text: String) {
    trace("VIOLATION \(text)")
    if result.violation == nil { result.violation = text }
  }

  func step() -> Bool {
    guard let next = agenda.popFirst() else { return false }
    now = max(now, next.time)
    if let number = target(of: next.event), nodes[number].pausedUntil > now {
      agenda.add(next.event, at: nodes[number].pausedUntil)
      return true
    }
    if let number = target(of: next.event), nodes[number].hardships.running(from: now) > now {
      agenda.add(next.event, at: nodes[number].hardships.running(from: now))
      return true
    }
    result.events += 1
    happen(next.event)
    return true
  }

  private func target(of event: SimEvent) -> Int? {
    switch event {
    case .tick(let number, _), .arrive(let number, _), .written(let number, _, _),
      .dial(let number, _, _), .closed(let number, _, _, _, _), .probed(let number, _, _, _, _),
      .retry(let number, _, _, _), .strike(let number, _):
      number
    case .restart, .misfortune, .client: nil
    }
  }

  private func happen(_ event: SimEvent) {
    switch event {
    case .tick(let number, let life): tick(nodes[number], life)
    case .arrive(let number, let packet): arrive(nodes[number], packet)
    case .written(let number, let life, let lane):
      if nodes[number].life == life { written(nodes[number], lane) }
    case .dial(let number, let life, let id): dial(nodes[number], life, id)
    case .closed(let number, let life, let id, let incarnation, let peerLife):
      let node = nodes[number]
      guard node.life == life, node.linked[id]?.life == peerLife else { return }
      node.linked[id] = nil
      later(.dial(number, life: life, id), 10_000_000...50_000_000)
      handle(node, .linkDown(id, incarnation))
    case .probed(let number, let life, let id, let incarnation, let peer):
      guard nodes[number].life == life else { return }
      let isReachable = passes(number, peer) && passes(peer, number)
      let isRejected: Bool = !isReachable && rejects.contains(number << 8 | peer)
      let outcome: ProbeResult =
        isRejected ? .refused : !isReachable ? .unknown : nodes[peer].isUp ? .accepted : .refused
      if outcome == .refused { nodes[number].raft?.isGone(id, now: now) }
      handle(nodes[number], .probed(id, incarnation, outcome))
    case .retry(let number, let life, let data, let slot):
      retry(nodes[number], life, data, slot)
    case .restart(let number): start(nodes[number])
    case .strike(let number, let life):
      if nodes[number].life == life { replace(nodes[number]) }
    case .misfortune: misfortune()
    case .client: client()
    }
  }

  // MARK: Processes

  func start(_ node: SimNode) {
    guard !node.isUp, node.end == nil else { return }
    node.isUp = true
    node.life += 1
    node.taken = []
    (node.heartbeatGapMax, node.heartbeatGapsMax, node.heartbeatsAt) = (0, [:], [:])
    let seeds = seeds(of: node)
    let start: ClusterStart
    if let identity = node.disk.identity {
      start = .resume(identity, contacts: node.disk.contacts, seeds: seeds)
    } else {
      start = node.number == 0 && !isFounded && !options.expectsAll ? .found : .join(seeds: seeds)
    }
    trace("n\(node.number) starts, life \(node.life)")
    if options.versions == .mixed, node.life > 1, random.chance(50) { node.isUpgraded = true }
    node.core = ClusterCore(
      description: node.description, seed: random.word(), start: start,
      forms: node.isUpgraded ? Forms.newest + 1 : Forms.newest)
    if options.expectsAll { node.core?.expected = UInt8(nodes.count) }
    node.core?.forgetAfter = options.forgetAfter
    handle(node, .started)
    later(.tick(node.number, life: node.life), 0...10_000_000)
  }

  /// Kills the process. Writes in progress may be on disk in part.
  package func kill(_ node: SimNode, _ why: String) {
    guard node.isUp else { return }
    trace("n\(node.number) ends: \(why)")
    for steps in DiskLane.allCases.compactMap({ node.work[$0] }) {
      for step in steps.prefix(random.below(steps.count + 1)) {
        _ = try? node.disk.files.carryOut(step)
      }
    }
    if random.chance(50) { node.disk.files.losePower(&random) }
    (node.isUp, node.core, node.raft, node.work, node.pausedUntil) = (false, nil, nil, [:], 0)
    for peer in nodes where peer.isUp {
      for (id, link) in peer.linked where link.node == node.number && link.life == node.life {
        if passes(node.number, peer.number) {
          let closed = SimEvent.closed(
            peer.number, life: peer.life, id, link.incarnation, peerLife: link.life)
          later(closed, options.delay)
        }
      }
    }
    node.life += 1
    (node.wanted, node.linked, node.waitsForData, node.origins) = ([:], [:], [:], [:])
  }

  func tick(_ node: SimNode, _ life: Int) {
    guard node.life == life else { return }
    agenda.add(.tick(node.number, life: life), at: now + 10_000_000)
    noteProgress(node)
    handle(node, .tick)
    if let deadline = node.raft?.deadline, now >= deadline { node.raft?.tick(now: now) }
    drain(node)
    guard now >= node.heartbeatAt, let identity = node.core?.identity else { return }
    node.heartbeatAt = now + 25_000_000
    for link in node.linked.values.sorted(by: { $0.node < $1.node }) {
      // Ticks are 10 ms apart, so the next heartbeat is in 30.
      if let last = node.heartbeatsAt[link.node],
        now + 30_000_000 <= last + node.heartbeatGapsMax[link.node, default: 0]
      {
        continue
      }
      node.heartbeatsAt[link.node] = now
      let heartbeat: SimPacket = .heartbeat(
        identity.id, identity.incarnation, from: node.number, gapMax: node.heartbeatGapMax)
      send(heartbeat, node.number, link.node)
    }
  }
}
