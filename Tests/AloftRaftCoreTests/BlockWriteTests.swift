import AloftClusterSim
import AloftRaft
import Testing

/// Batches that are written as whole blocks into zeros, on simulated disks.
@Suite struct BlockWriteTests {
  private func alone(seed: UInt64) -> LogWorld {
    var options = LogWorldOptions()
    options.nodes = 1
    let world = LogWorld(seed: seed, options: options)
    world.start(1)
    _ = world.isLed(within: second)
    return world
  }

  @Test("A stopped log has the same bytes with direct writes as without")
  func sameBytes() {
    var running: [UInt64] = []
    var stopped: [[UInt8]] = []
    for declines in [false, true] {
      let world: LogWorld = alone(seed: 1)
      world[1].files.declinesBlocks = declines
      #expect(world.commit(30, at: 1))
      running.append(world[1].files.size(of: "log-1"))
      world.stop(1)
      #expect(world.run(within: second) { !world[1].isUp })
      stopped.append(world[1].files.read("log-1", at: 0, count: 1 << 20))
    }
    #expect(running[0] > running[1] && stopped[0] == stopped[1])
  }

  @Test("The power fails within a write at any place of a file", arguments: [24, 700])
  func power(bytes: Int) throws {
    for seed: UInt64 in 0..<600 {
      let world: LogWorld = alone(seed: seed)
      try #require(world.commit(15 + Int(seed % 35), at: 1))
      let acknowledged: UInt64 = world.last(of: 1)
      world.propose(to: 1, bytes: bytes)
      world.crash(1, power: true)
      try #require(try LogRecovery(world[1].files).end >= acknowledged, "seed \(seed)")
      world.start(1)
      #expect(world.isLed(within: second) && world.commit(at: 1), "seed \(seed)")
      #expect(world.result.violation == nil, "seed \(seed)")
    }
  }
}
