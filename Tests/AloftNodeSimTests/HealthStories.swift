import AloftCluster
import AloftMembership
import AloftNodeSim
import Testing

/// Simulated clusters with clients, in which nodes run but are slow or can't do their work.
struct HealthStories {
  private static let ms: UInt64 = 1_000_000

  /// Three nodes that have become stable.
  private static func cluster(_ prepare: (SimHost) -> Void = { _ in }) -> NodeSim {
    var options = NodeSimOptions()
    (options.nodes, options.sessions, options.clients) = (3, 12, 2)
    let sim = NodeSim(seed: 1, options: options)
    for host in sim.hosts { prepare(host) }
    sim.start()
    let isStable: Bool = sim.run(ms: 15_000) { isWhole(sim) }
    #expect(isStable, "\(sim.hosts.map { $0.node?.status.unreadiness })")
    sim.run(ms: 2_000)
    return sim
  }

  private static func isReady(_ host: SimHost) -> Bool {
    host.node?.status.isReady ?? false
  }

  /// All are ready, vote, and own slots.
  private static func isWhole(_ sim: NodeSim) -> Bool {
    sim.hosts.allSatisfy { host in
      guard isReady(host), let core: ClusterCore = host.node?.core else { return false }
      return core.voters.count == 3 && core.state.slots.owns(core.identity.id)
    }
  }

  /// These nodes are ready, and serve all slots between them.
  private static func serve(_ hosts: [SimHost]) -> Bool {
    hosts.allSatisfy(isReady) && SimHost.serveAllSlots(hosts)
  }

  private static func followers(_ sim: NodeSim) -> [SimHost] {
    sim.hosts.filter { $0.node?.core.isLeader == false }
  }

  private static func killLeader(_ sim: NodeSim) throws {
    try #require(sim.hosts.first { $0.node?.core.isLeader == true }).kill("killed")
  }

  private static func leases(_ sim: NodeSim) -> [UInt32] {
    sim.hosts[0].node?.core.state.living.map(\.description.leaseMs) ?? []
  }

  /// The node gives up once, stays out while the fault lasts, and returns after it.
  private static func expectSidelined(
    _ host: SimHost, for ailment: Ailment, _ sim: NodeSim, mend: () -> Void
  ) {
    let others: [SimHost] = sim.hosts.filter { $0 !== host }
    let before: Int = sim.result.convictions
    let isServed: Bool = sim.run(ms: 8_000) { serve(others) }
    #expect(isServed)
    #expect(host.node?.status.unreadiness == ailment.sentence)
    let flaps: Bool = sim.run(ms: 8_000) { isReady(host) || !serve(others) }
    #expect(!flaps)
    mend()
    let returns: Bool = sim.run(ms: 6_000) { isWhole(sim) }
    #expect(returns)
    #expect(sim.result.convictions == before + 1)
    #expect(sim.finish().violation == nil)
  }

  @Test("A node whose disk hangs gives up its work until it is mended", arguments: [false, true])
  func hungDisk(leads: Bool) throws {
    let sim: NodeSim = Self.cluster()
    let host: SimHost = try #require(sim.hosts.first { $0.node?.core.isLeader == leads })
    host.disk.hangsUntil = .max
    Self.expectSidelined(host, for: .disk, sim) { host.disk.hangsUntil = 0 }
  }

  @Test("So does a node that doesn't apply the log")
  func lag() throws {
    let sim: NodeSim = Self.cluster()
    let host: SimHost = Self.followers(sim)[0]
    let node: ClusterNode = try #require(host.node)
    let deaf = DeafLog(try #require(node.log))
    node.log = deaf
    Self.expectSidelined(host, for: .lag, sim) { node.log = deaf.inner }
  }

  @Test("Of two followers that can't reach each other, the one with the higher number gives up")
  func twoFollowers() {
    let sim: NodeSim = Self.cluster()
    let pair: [SimHost] = Self.followers(sim).sorted {
      $0.node?.core.identity.id.rawValue ?? 0 < $1.node?.core.identity.id.rawValue ?? 0
    }
    sim.world.setPath(pair[0].process, pair[1].process, .silent)
    Self.expectSidelined(pair[1], for: .links, sim) {
      sim.world.setPath(pair[0].process, pair[1].process, nil)
    }
  }

  @Test("A leader that is too late to reach a verdict isn't ready, and names the link")
  func lateLeader() throws {
    let sim: NodeSim = Self.cluster()
    let leader: SimHost = try #require(sim.hosts.first { $0.node?.core.isLeader == true })
    let follower: SimHost = Self.followers(sim)[0]
    let name: String = try #require(follower.node).options.name
    leader.process.throttle = 0
    sim.world.setPath(leader.process, follower.process, .silent)
    let isNamed: Bool = sim.run(ms: 10_000) {
      leader.node?.status.unreadiness == "the link to \(name) doesn't work"
    }
    #expect(isNamed)
    #expect(sim.end().violation == nil)
  }

  @Test("Disks that are all slow take no node out", arguments: [200, 3_000])
  func slowDisks(milliseconds: Int) {
    let sim: NodeSim = Self.cluster()
    let before: Int = sim.result.convictions
    for host in sim.hosts { host.disk.delay = milliseconds * 900_000...milliseconds * 1_100_000 }
    sim.run(ms: 12_000)
    #expect(sim.result.convictions == before)
    #expect(sim.end().violation == nil)
  }

  @Test(
    "Far or throttled nodes get votes, keep accepting, and survive their leader",
    arguments: [false, true])
  func slowNodes(isThrottled: Bool) throws {
    let sim: NodeSim = Self.cluster { host in
      if isThrottled {
        host.process.throttle = UInt64(host.number) * 33 * Self.ms
      } else {
        host.process.distance = 75 * Self.ms / 2
      }
    }
    let lapses: Bool = sim.run(ms: 8_000) { !Self.isWhole(sim) }
    #expect(!lapses)
    let others: [SimHost] = Self.followers(sim)
    try Self.killLeader(sim)
    let isServed: Bool = sim.run(ms: 8_000) { Self.serve(others) }
    #expect(isServed)
    #expect(sim.end().violation == nil)
  }

  @Test("Leases become short again when the nodes are near again")
  func shorter() {
    let sim: NodeSim = Self.cluster { $0.process.distance = 75 * Self.ms / 2 }
    #expect(Self.leases(sim).count { $0 > 400 } >= 2)
    for host in sim.hosts { host.process.distance = 0 }
    let isShort: Bool = sim.run(ms: 20_000) { Self.leases(sim) == [250, 250, 250] }
    #expect(isShort)
    #expect(sim.finish().violation == nil)
  }

  @Test(
    "A node that is restarted and then cut off has no long lease of its former incarnation",
    arguments: [false, true])
  func restartedWithLongLease(isRebooted: Bool) throws {
    let sim: NodeSim = Self.cluster { $0.process.distance = 75 * Self.ms / 2 }
    #expect(Self.leases(sim).count { $0 > 400 } >= 2)
    let host: SimHost = Self.followers(sim)[0]
    let former: Incarnation = try #require(host.node).core.identity.incarnation
    for host in sim.hosts { host.process.distance = 0 }
    sim.run(ms: 300)
    // It answers some heartbeats in its former incarnation, while its admission is being stored.
    for host in sim.hosts { host.disk.delay = 60_000_000...60_000_000 }
    host.kill("restarted")
    if isRebooted { host.process.bootOffset = 0 }
    host.start(afterMs: 0...0)
    let isBack: Bool = sim.run(ms: 3_000) {
      host.node.map { $0.core.isAccepting && $0.core.identity.incarnation != former } == true
    }
    #expect(isBack)
    for host in sim.hosts { host.disk.delay = 100_000...100_000 }
    for other in sim.hosts { sim.world.setPath(host.process, other.process, .silent) }
    let isOver: Bool = sim.run(ms: 300) { host.node?.core.isAccepting == false }
    #expect(isOver, "the others wait for 250 ms")
    sim.run(ms: 2_000)
    #expect(sim.end().violation == nil)
  }

  @Test("Near nodes keep their leases, and a killed one's slots are served within 0.6 s")
  func near() throws {
    let sim: NodeSim = Self.cluster()
    #expect(Self.leases(sim) == [250, 250, 250])
    let others: [SimHost] = Self.followers(sim)
    try Self.killLeader(sim)
    let isServed: Bool = sim.run(ms: 600) { Self.serve(others) }
    #expect(isServed)
    #expect(sim.end().violation == nil)
  }

  @Test(
    "A refused connection that ends a lease is seen, a leader's or a follower's",
    arguments: [false, true], [false, true])
  func rejected(isWrong: Bool, leads: Bool) throws {
    var options = NodeSimOptions()
    options.faults = isWrong ? [.refusalIsProof] : []
    let sim = NodeSim(seed: 1, options: options)
    sim.start()
    sim.run(ms: 3_000) { Self.isWhole(sim) }
    let host: SimHost = try #require(sim.hosts.first { $0.node?.core.isLeader == leads })
    for other in sim.hosts { sim.world.setPath(host.process, other.process, .rejected) }
    sim.run(ms: 1_000)
    let result: NodeSimResult = sim.end()
    #expect(isWrong ? result.violation?.contains("serves slot") == true : result.violation == nil)
    #expect(result.convictions > 0, "\(result.violation ?? "")")
  }
}
