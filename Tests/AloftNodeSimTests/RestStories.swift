import AloftCluster
import AloftEngine
import AloftLinks
import AloftMembership
import AloftNodeSim
import AloftSession
import AloftSim
import Synchronization
import Testing

/// Simulated nodes at which nothing happens leave out ticks, and nothing comes later for that.
struct RestStories {
  private static let ms: UInt64 = 1_000_000

  private static func restingCluster(of count: Int) throws -> NodeSim {
    var options = NodeSimOptions()
    options.nodes = count
    options.delay = 20_000...100_000
    let sim = NodeSim(seed: 1, options: options)
    for host in sim.hosts { host.start(afterMs: 0...100) }
    sim.run(ms: 110)
    // Preemptions would lengthen the leases, and the steps that these tests count.
    for host in sim.hosts { host.process.readingsPerPreemption = 0 }
    sim.run(ms: 8_000)
    for host in sim.hosts { try #require(sim.step(ms: 200) { rests(host) }, "\(host) ticks on") }
    return sim
  }

  private static func rests(_ host: SimHost) -> Bool {
    guard let core: ClusterCore = host.node?.core else { return false }
    return core.tickDueAt ?? 0 > core.now + core.options.tick
  }

  @Test("A silent node is suspected within a usual tick of its time", arguments: 0..<13)
  func suspicion(phase: Int) throws {
    let sim: NodeSim = try Self.restingCluster(of: 3)
    defer { #expect(sim.end().violation == nil) }
    sim.step(ms: 1 + 2 * phase)
    let silent: SimHost = sim.hosts[phase % 3]
    let others: [SimHost] = sim.hosts.filter { $0 !== silent }
    let options: ClusterOptions = try #require(silent.node).core.options
    silent.freeze(ms: 1_000)
    let limitMs = Int((options.detector.suspectAfter + options.tick) / Self.ms)
    let isSuspected: Bool = sim.step(ms: limitMs) {
      others.compactMap { $0.node?.core }.allSatisfy {
        $0.silentMembers.count == 1 || $0.state.living.count == 2
      }
    }
    #expect(isSuspected)
    #expect(!sim.step(ms: 500) { others.contains(where: Self.rests) })
  }

  @Test("Rest is no delay, and loses no lease")
  func leases() throws {
    let sim: NodeSim = try Self.restingCluster(of: 3)
    defer { #expect(sim.end().violation == nil) }
    let epoch: Epoch? = sim.hosts[0].node?.core.state.epoch
    let falters: Bool = sim.run(ms: 20_000) {
      sim.hosts.contains { $0.node?.core.isAccepting != true }
    }
    #expect(!falters)
    #expect(sim.hosts[0].node?.core.state.epoch == epoch)
  }

  @Test("A resting node sends every heartbeat, and its timers don't wake it for each kind")
  func wakeUps() throws {
    let sim: NodeSim = try Self.restingCluster(of: 3)
    defer { #expect(sim.end().violation == nil) }
    let nodes: [ClusterNode] = sim.hosts.compactMap(\.node)
    func counts(of node: ClusterNode) -> (turns: UInt64, heartbeats: UInt64) {
      (node.loop.statistics.turns.load(ordering: .relaxed), node.linkStatistics.heartbeatsSent)
    }
    let before: [(turns: UInt64, heartbeats: UInt64)] = nodes.map(counts)
    sim.step(ms: 1_000)
    for (former, present) in zip(before, nodes.map(counts)) {
      #expect(74...82 ~= present.heartbeats - former.heartbeats)
      #expect(present.turns - former.turns <= 160)
    }
  }

  @Test("The heartbeats that a paused follower finds bring it one tick")
  func piledUp() throws {
    let sim: NodeSim = try Self.restingCluster(of: 3)
    defer { #expect(sim.end().violation == nil) }
    let host: SimHost = try #require(sim.hosts.first { $0.node?.core.isLeader == false })
    let node: ClusterNode = try #require(host.node)
    let before: UInt64 = node.linkStatistics.heartbeatsSent
    host.freeze(ms: 85)
    sim.step(ms: 90)
    #expect(node.linkStatistics.heartbeatsSent == before + 2)
  }

  @Test("A write ends the rest, and its session ends in time", arguments: 0..<5)
  func expiry(phase: Int) throws {
    let sim: NodeSim = try Self.restingCluster(of: 1)
    defer { #expect(sim.end().violation == nil) }
    let (host, idleMs): (SimHost, Int) = (sim.hosts[0], 3_000 + 5 * phase)
    var options = SessionOptions(durability: .local)
    try options.setIdleTimeout(.milliseconds(idleMs))
    var isCreated: Bool = false
    host.perform { [options] node in
      guard let id: SessionID = node.sessions.mint(isLocal: true) else { return }
      let request = SessionRequest(
        id: id, principal: .anyone, operation: .create(options, name: [], state: []))
      node.sessions.writeInOrder(request, deadline: .max) { isCreated = $0.isDone }
    }
    try #require(sim.step(ms: 100) { isCreated })
    #expect(!Self.rests(host))
    let sessions: ClusterSessions = try #require(host.node).sessions
    sim.step(ms: idleMs - 200)
    var hasRested: Bool = false
    sim.step(ms: 195) {
      hasRested = hasRested || Self.rests(host)
      return false
    }
    #expect(hasRested && sessions.reportedSessions == 1)
    #expect(sim.step(ms: 15) { sessions.reportedSessions == 0 })
  }
}

extension NodeSim {
  /// As `run`, but looks after each millisecond.
  @discardableResult
  fileprivate func step(ms: Int, until isSo: () -> Bool = { false }) -> Bool {
    for _ in 0..<ms where !isSo() { world.run(milliseconds: 1) }
    return isSo()
  }
}
