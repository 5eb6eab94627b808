import AloftClientCore
import AloftCluster
import AloftEngine
import AloftMembership
import AloftNodeSim
import AloftSim
import Testing

/// The clients that reconnect after one failure don't slow down the next failover.
struct SecondFailureStories {
  private let sim: NodeSim

  init() {
    var options = NodeSimOptions()
    (options.hasSmallSizes, options.delay) = (false, 20_000...200_000)
    sim = NodeSim(seed: 1, options: options)
  }

  private func settle() throws {
    try #require(sim.run(ms: 30_000) { sim.unrest() == nil && sim.hasAllVoters })
  }

  /// Kills a node, and returns the nanoseconds until the others serve its slots.
  private func measureFailover(of victim: SimHost) -> UInt64 {
    let began: UInt64 = sim.world.now
    victim.kill("by the story")
    let others: [SimHost] = sim.hosts.filter { $0 !== victim }
    #expect(sim.world.run(milliseconds: 10_000) { SimHost.serveAllSlots(others) })
    return sim.world.now - began
  }

  @Test("A second failover takes at most a fifth longer than the first")
  func secondFailure() throws {
    for host in sim.hosts { host.start(afterMs: 0...100) }
    try settle()
    var small = EventLoopOptions()
    (small.timersMax, small.connectionsMax, small.mailboxesMax) = (4_096, 1_024, 1_024)
    let loop: EventLoop = try sim.world.makeLoops(1, process: SimProcess(), options: small)[0]
    let token = try #require(ClientToken(principal: "ann", expiry: 0, key: NodeSim.key))
    let options = ClientOptions(addresses: sim.hosts.map(\.sessionAddress), token: token)
    let clients: [SessionClientCore] = try (0..<300).map { _ in
      try SessionClientCore(options, on: loop)
    }
    sim.world.perform(on: loop) { for client in clients { client.start() } }
    sim.run(ms: 6_000)

    let followers: [SimHost] = sim.hosts.filter { $0.node?.core.isLeader == false }
    let first: UInt64 = measureFailover(of: followers[0])
    followers[0].start(afterMs: 500...500)
    try settle()
    sim.run(ms: 1_000)
    #expect(5 * measureFailover(of: followers[1]) <= 6 * first)

    sim.world.perform(on: loop) {
      for client in clients { client.close() }
      loop.requestStop()
    }
    #expect(sim.end().violation == nil)
  }
}
