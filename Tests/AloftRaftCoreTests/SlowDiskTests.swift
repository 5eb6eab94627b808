import AloftClusterSim
import AloftMembership
import AloftRaft
import Testing

/// Elections with slow or hung disks, and over long links.
@Suite struct SlowDiskTests {
  private func world(_ seed: UInt64, nodes: Int = 3) -> LogWorld {
    var options = LogWorldOptions()
    options.nodes = nodes
    let world = LogWorld(seed: seed, options: options)
    world.form(nodes, ledBy: 1)
    return world
  }

  @Test(
    "The log survives its leader", arguments: [(200, 0), (0, 150), (200, 150), (1_000, 400)],
    [3, 5])
  func survives(times: (sync: Int, roundTrip: Int), nodes: Int) throws {
    for seed in 1...20 as ClosedRange<UInt64> {
      let world = world(seed, nodes: nodes)
      let (sync, way) = (times.sync * 1_000_000, times.roundTrip * 500_000)
      for node in world.nodes { node.diskDelay = sync...sync + 400_000 }
      world.delay = way...way + 400_000
      world.propose(to: 1)
      world.run(for: 3 * second)
      world.crash(world.leader ?? 1, power: false)
      let limit = second + 16 * UInt64(sync + 2 * way)
      #expect(world.isLed(within: limit), "seed \(seed)")
      let leader = try #require(world.leader)
      world.run(for: 3 * second)
      #expect(world.leader == leader && world.result.violation == nil, "seed \(seed)")
    }
  }

  @Test("The time-out grows with syncs, and comes back with them")
  func comesBack() {
    let world = world(1)
    world[2].diskDelay = 300_000_000...300_000_000
    world.commit(3, at: 1)
    world.run(for: second)
    #expect(world[2].member?.core.timeout ?? 0 > 300 * milliseconds)
    world[2].diskDelay = 20_000...400_000
    world.commit(10, at: 1)
    #expect(world[2].member?.core.timeout == RaftPace().election)
  }

  @Test("A leader whose disk hangs commits with the others' disks, and can hand over")
  func hungLeader() {
    let world = world(1)
    world[1].holds = .log
    #expect(world.commit(5, at: 1))
    world.elect(2)
    #expect(world.run(within: second) { world.leader == 2 })
    #expect(world.commit(5, at: 2))
    world.run(for: 100 * milliseconds)
    #expect(world[2].member?.core.lags[world[1].id] ?? 0 > 5)
    #expect(world[2].member?.core.lags[world[3].id] == 0)
    #expect(world.result.violation == nil)
  }
}
