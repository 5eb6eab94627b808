import AloftPool
import Testing

/// Resources that are closed because nobody has vouched for them, in virtual time.
@Suite struct PoolReplacementTests {
  private static let second: UInt64 = PoolCoreTests.second

  /// A pool that has lent `count` resources, and has no other.
  private static func world(lending count: Int, _ options: PoolOptions) throws -> PoolWorld {
    var world = PoolWorld(try options.limits())
    for caller in 0..<count { world.ask(caller) }
    world.settle()
    return world
  }

  @Test("Each is replaced without a request, once", arguments: [LeaseEnding.lost, .doubtful])
  func replaced(ending: LeaseEnding) throws {
    var world: PoolWorld = try Self.world(lending: 3, PoolOptions(size: 5))
    for slot in 0..<3 { world.giveBack(slot, ending) }
    world.settle(checksSucceed: false)
    #expect(world.count(.idle) == 3 && world.attempts.count == 6)
    world.ask(3)
    world.giveBack(try #require(world.granted[3]), .broken)
    world.settle()
    #expect(world.count(.idle) == 2 && world.complaints.isEmpty, "\(world.complaints)")
  }

  @Test("Overflow isn't replaced, nor is anything in a drain")
  func bounded() throws {
    var world: PoolWorld = try Self.world(lending: 3, PoolOptions(size: 1, overflow: 2))
    for slot in 0..<3 { world.giveBack(slot, .lost) }
    world.settle()
    #expect(world.count(.idle) == 1 && world.attempts.count == 4)
    world.ask(3)
    world.drain()
    world.giveBack(try #require(world.granted[3]), .lost)
    world.settle()
    #expect(world.isDrained && world.attempts.count == 4)
  }

  @Test("A replacement waits out an outage, with the usual pauses")
  func outage() throws {
    var world: PoolWorld = try Self.world(lending: 1, PoolOptions(size: 1))
    world.giveBack(0, .lost)
    world.finishClosing(0)
    for _ in 0..<1_000 {
      world.finishOpening(0, succeeds: false)
      world.pass(Self.second / 100)
    }
    #expect((40...50).contains(world.attempts.count))
    world.pass(Self.second / 4)
    world.settle()
    #expect(world.count(.idle) == 1 && world.complaints.isEmpty, "\(world.complaints)")
  }

  @Test("A pool that closes an idle resource gives its replacements up")
  func idle() throws {
    var options = PoolOptions(size: 2)
    options.idleMax = .seconds(1)
    options.checkAfterIdle = nil
    var world: PoolWorld = try Self.world(lending: 2, options)
    world.giveBack(0, .lost)
    world.giveBack(1)
    for _ in 0..<30 {
      for slot in 0..<2 {
        world.finishClosing(slot)
        world.finishOpening(slot, succeeds: false)
      }
      world.pass(Self.second / 10)
    }
    let attempts: Int = world.attempts.count
    world.pass(10 * Self.second)
    #expect(world.attempts.count == attempts && world.count(.vacant) == 2)
  }
}
