import AloftPool
import Testing

/// Resources that a pool opens for an event loop although nobody waits, in virtual time.
@Suite struct PoolGrowthTests {
  @Test("They are opened one at a time, never as overflow, and not in a drain")
  func bounded() throws {
    var world = PoolWorld(try PoolOptions(size: 2, overflow: 2).limits())
    for expected in [1, 2, 2] {
      for _ in 0..<3 { world.provide() }
      let attempts: Int = world.attempts.count
      #expect(attempts == expected)
      world.settle()
    }
    world.drain()
    world.settle()
    world.provide()
    let attempts: [Int] = world.attempts
    #expect(attempts == [0, 1])
  }

  @Test("An upstream that has refused one is asked again only for a waiter")
  func refused() throws {
    var world = PoolWorld(try PoolOptions(size: 4).limits())
    world.provide()
    world.finishOpening(0, succeeds: false)
    world.pass(60 * PoolCoreTests.second)
    world.provide()
    let whileRefused: [Int] = world.attempts
    world.ask(1)
    world.settle()
    world.provide()
    let afterSuccess: [Int] = world.attempts
    #expect(whileRefused == [0] && afterSuccess == [0, 0, 1])
  }

  @Test("One upstream's failure doesn't keep them from another")
  func otherUpstream() throws {
    var options = PoolOptions(size: 4)
    options.upstreams = 2
    var world = PoolWorld(try options.limits())
    world.provide()
    world.finishOpening(0, succeeds: false)
    for _ in 0..<2 {
      world.provide()
      world.settle()
    }
    let upstreams: [Int] = world.upstreams
    #expect(upstreams == [1, 1, 0, 0])
  }

  @Test("A parked one is shared after its check, which has a second", arguments: [true, false])
  func reactivated(hangs: Bool) throws {
    var world = PoolWorld(try PoolOptions(size: 1).limits())
    world.provide()
    world.settle()
    world.pass(PoolCoreTests.second)
    var seen: [PoolWorld.Place] = world.places
    world.provide()
    if hangs { world.pass(PoolCoreTests.second) } else { world.settle() }
    seen += world.places
    #expect(seen == [.parked, hangs ? .closing : .idle])
  }

  @Test("A burst of one loop gets that loop's share, and leaves the rest to all")
  func share() throws {
    var world = PoolWorld(try PoolOptions(size: 5).limits())
    var assigned: [Int?] = []
    for (slot, loop) in [1, 1, 1, 1, 0].enumerated() {
      world.ask(slot)
      assigned.append(world.state.assignLoop(to: slot, wanted: loop, loops: 2))
    }
    #expect(assigned == [1, 1, 1, nil, 0])
  }

  @Test("Each waiter is provided for in turn, and one that has left is skipped")
  func turns() throws {
    var core = PoolCore(limits: try PoolOptions(size: 4).limits(), slots: 4, now: 0)
    var actions: [PoolAction] = []
    let waiters: [WaiterID] = (1...4).map { core.queue.reserve(context: $0) }
    for id in waiters { core.leaseRequested(id, since: 0, deadline: 0, now: 0, into: &actions) }
    var provided: [UInt?] = [core.queue.nextToProvideFor()]
    core.leaseCancelled(waiters[1], now: 0, into: &actions)
    for _ in 0..<3 { provided.append(core.queue.nextToProvideFor()) }
    #expect(provided == [1, 3, 4, nil])
  }
}
