import AloftPool
import Testing

/// What a pool does about an upstream that never answers, always refuses, or has been restarted.
@Suite struct PoolPatienceTests {
  private static let second = PoolCoreTests.second
  private static let millisecond = PoolCoreTests.millisecond

  private static func world(
    size: Int = 3, _ change: (inout PoolLimits) -> Void = { _ in }
  ) -> PoolWorld {
    var limits = PoolLimits()
    limits.sizeMax = size
    (limits.openMax, limits.checkMax) = (10 * second, 5 * second)
    change(&limits)
    return PoolWorld(limits)
  }

  @Test("An attempt to open that never ends makes room for the next one")
  func hungOpen() {
    var world = Self.world(size: 1)
    world.ask(0)
    world.pass(10 * Self.second - 1)
    #expect(world.state.statistics.openFailures == 0)
    world.pass(1)
    #expect(world.state.statistics.openFailures == 1 && world.count(.opening) == 1)
    world.settle()
    #expect(world.granted[0] != nil && world.complaints.isEmpty, "\(world.complaints)")
  }

  @Test("So do a check and a close")
  func hungCheck() {
    var world = Self.world(size: 1) { $0.checksReturns = true }
    world.ask(0)
    world.settle()
    world.giveBack(0)
    #expect(world.count(.checking) == 1)
    world.ask(1)
    world.pass(5 * Self.second)
    #expect(world.count(.closing) == 1 && world.state.statistics.checksFailed == 1)
    world.pass(5 * Self.second)
    world.settle()
    #expect(world.granted[1] != nil && world.complaints.isEmpty, "\(world.complaints)")
  }

  @Test("A drain ends at its limit, and a second for what is being closed", arguments: 0..<4)
  func hungDrain(what: Int) {
    var world = Self.world(size: 1) { ($0.openMax, $0.checkMax, $0.checksReturns) = (0, 0, true) }
    world.ask(0)
    if what > 0 { world.settle() }
    if what > 1 { world.giveBack(0) }
    if what > 2 { world.finishCheck(0, isSound: false) }
    #expect(world.places[0] == [.opening, .lent(0), .checking, .closing][what])
    world.drain(within: Self.second)
    world.pass(Self.second - 1)
    var isDrained = world.isDrained
    #expect(!isDrained)
    world.pass(1 + Self.second)
    isDrained = world.isDrained
    #expect(isDrained && world.complaints.isEmpty, "\(world.complaints)")
  }

  @Test(
    "However an upstream refuses, it is asked a few times a second", arguments: [0, 1, 5, 1_000])
  func refusedAlways(failuresMax: Int) {
    var world = Self.world { ($0.sizeMin, $0.breaker.failuresMax) = (1, failuresMax) }
    for _ in 0..<10_000 {
      for slot in 0..<3 { world.finishOpening(slot, succeeds: false) }
      world.pass(Self.millisecond)
    }
    let failures = world.state.statistics.openFailures
    #expect((4...30).contains(failures), "\(failures) in 10 s")
    world.pass(40 * Self.second)
    world.settle()
    #expect(world.count(.idle) == 1 && world.complaints.isEmpty, "\(world.complaints)")
  }

  @Test(
    "After an upstream's restart one dead resource is lent, and the others are checked",
    arguments: [LeaseEnding.doubtful, .broken])
  func restart(told: LeaseEnding) {
    var world = Self.world()
    for caller in 0..<3 { world.ask(caller) }
    world.settle()
    for slot in 0..<3 { world.giveBack(slot) }
    world.pass(Self.second)
    // All three are dead now.
    world.ask(3)
    world.giveBack(world.granted[3]!, told)
    #expect(world.count(.idle) == 0)
    world.ask(4)
    #expect(world.granted[4] == nil)
    world.settle(checksSucceed: false)
    // After a doubt the pool gets back to its three; otherwise it opens one for the waiter.
    #expect(world.granted[4] != nil && world.state.statistics.opened == (told == .broken ? 4 : 6))
    #expect(world.complaints.isEmpty, "\(world.complaints)")
  }

  @Test("An error that is none of the upstream's costs the others one check a second")
  func falseAlarms() {
    var world = Self.world()
    for caller in 0..<3 { world.ask(caller) }
    world.settle()
    for slot in 0..<3 { world.giveBack(slot) }
    world.ask(3)
    world.giveBack(world.granted[3]!, .doubtful)
    #expect(world.count(.checking) == 3)
    world.settle()
    for caller in 10..<20 {
      world.ask(caller)
      world.giveBack(world.granted[caller]!, .doubtful)
      #expect(world.count(.checking) == 1)
      world.settle()
    }
    #expect(world.state.statistics.opened == 3 && world.complaints.isEmpty, "\(world.complaints)")
  }
}
