import AloftPool
import Testing

/// What a pool's default options do about idle resources, dead ones and outages, in virtual time.
@Suite struct PoolOutageTests {
  private static let second: UInt64 = PoolCoreTests.second
  private static let millisecond: UInt64 = PoolCoreTests.millisecond

  private static func world(
    size: Int = 3, _ change: (inout PoolOptions) -> Void = { _ in }
  ) throws -> PoolWorld {
    var options = PoolOptions(size: size)
    change(&options)
    return PoolWorld(try options.limits())
  }

  /// A pool whose resources are all open and idle.
  private static func filled(size: Int = 3) throws -> PoolWorld {
    var world: PoolWorld = try world(size: size)
    for caller in 0..<size { world.ask(caller) }
    world.settle()
    for slot in 0..<size { world.giveBack(slot) }
    return world
  }

  @Test("A resource that was idle for half a second is checked first", arguments: [0, 1, 130, 249])
  func idle(offset: UInt64) throws {
    var world: PoolWorld = try Self.filled(size: 1)
    world.pass(offset * Self.millisecond)
    world.ask(1)
    world.giveBack(0)
    world.pass(500 * Self.millisecond)
    world.ask(2)
    #expect(world.granted[2] == nil && world.count(.checking) == 1)
    world.settle()
    #expect(world.granted[2] == 0 && world.state.statistics.opened == 1)
    #expect(world.complaints.isEmpty, "\(world.complaints)")
  }

  @Test("One in steady use is never checked")
  func busy() throws {
    var world: PoolWorld = try Self.filled(size: 1)
    for caller in 1...100 {
      world.pass(200 * Self.millisecond)
      world.ask(caller)
      #expect(world.granted[caller] == 0)
      world.giveBack(0)
    }
  }

  @Test("A quiet pool checks its resources ever more seldom, and `idleMax` still counts")
  func quiet() throws {
    var world: PoolWorld = try Self.world(size: 2) { $0.idleMax = .seconds(300) }
    for caller in 0..<2 { world.ask(caller) }
    world.settle()
    for slot in 0..<2 { world.giveBack(slot) }
    var checks: Int = 0
    for _ in 0..<1_204 {
      world.pass(250 * Self.millisecond)
      checks += world.count(.checking)
      #expect(world.count(.checking) < 2, "nothing is left for a request that can't wait")
      world.settle()
    }
    #expect((20...40).contains(checks) && world.state.statistics.closed == 2, "\(checks)")
  }

  @Test("Checks that never end cost a request one second")
  func hungChecks() throws {
    var world: PoolWorld = try Self.filled()
    world.pass(500 * Self.millisecond)
    world.ask(9, timeout: 5 * Self.second)
    world.pass(Self.second)
    world.finishClosing(0)
    world.finishOpening(0)
    #expect(world.granted[9] == 0 && world.complaints.isEmpty, "\(world.complaints)")
  }

  @Test("Service is back 250 ms after an outage", arguments: [200, 300, 4_000, 20_000])
  func outage(milliseconds: Int) throws {
    var world: PoolWorld = try Self.world(size: 10)
    for time in 0..<milliseconds {
      if time % 50 == 0 { world.ask(time, timeout: 5 * Self.second) }
      for slot in 0..<10 { world.finishOpening(slot, succeeds: false) }
      world.pass(Self.millisecond)
    }
    #expect(world.state.statistics.openFailures <= UInt64(6 + milliseconds / 250))
    #expect(world.refused.keys.allSatisfy { $0 + 5_000 <= milliseconds })
    #expect(world.refused.values.allSatisfy { if case .upstreamDown = $0 { true } else { false } })
    world.pass(250 * Self.millisecond)
    world.settle()
    #expect(world.lentCount == min(10, milliseconds / 50))
    #expect(world.complaints.isEmpty, "\(world.complaints)")
  }

  @Test("A value in any option of the breaker makes the pool fail fast", arguments: 0..<3)
  func explicit(option: Int) throws {
    var world: PoolWorld = try Self.world {
      if option == 0 { $0.failuresMax = 5 }
      if option == 1 { $0.pause = .seconds(1) }
      if option == 2 { $0.pauseMax = .seconds(30) }
    }
    world.ask(0, timeout: 5 * Self.second)
    for _ in 0..<5 { world.finishOpening(0, succeeds: false) }
    #expect(world.refused[0] == .upstreamDown(failures: 5, retryIn: Self.second))
  }

  @Test("While one upstream works, another that fails costs no time and is soon left alone")
  func failover() throws {
    var world: PoolWorld = try Self.world(size: 1) { $0.upstreams = 2 }
    for caller in 0..<1_000 {
      world.ask(caller)
      if world.upstreams[0] == 0 { world.finishOpening(0, succeeds: false) }
      #expect(world.upstreams[0] == 1)
      world.settle()
      #expect(world.granted[caller] == 0)
      world.giveBack(0, .broken)
      world.settle()
      world.pass(10 * Self.millisecond)
    }
    #expect((5...9).contains(world.state.statistics.openFailures))
  }

  @Test("An upstream that hangs up on each new connection is asked four times a second")
  func hangsUpAtOnce() throws {
    var world: PoolWorld = try Self.world(size: 1) { $0.sizeMin = 1 }
    for _ in 0..<2_000 {
      world.finishOpening(0)
      world.evict(0, wasLent: false)
      world.finishClosing(0)
      world.pass(Self.millisecond)
    }
    #expect(world.state.statistics.opened == 8 && world.complaints.isEmpty, "\(world.complaints)")
  }
}
