import AloftPool
import Testing

/// What a pool's default options do about opens and closes that hang, in virtual time.
@Suite struct PoolRetryTests {
  private static let second: UInt64 = PoolCoreTests.second

  /// With `openTime`, the pool has once opened a resource in that time, and lost it.
  private static func world(
    size: Int, openTime: UInt64? = nil, _ change: (inout PoolOptions) -> Void = { _ in }
  ) throws -> PoolWorld {
    var options = PoolOptions(size: size)
    change(&options)
    var world = PoolWorld(try options.limits())
    guard let openTime else { return world }
    world.ask(-1)
    world.pass(openTime)
    world.settle()
    world.giveBack(0, .broken)
    world.settle()
    return world
  }

  @Test("While all opens hang, each second has a fresh attempt", arguments: [1, 4, 10], [1, 2])
  func outage(size: Int, upstreams: Int) throws {
    var world: PoolWorld = try Self.world(size: size) { $0.upstreams = upstreams }
    var counts: [Int] = []
    for tenth in 0..<700 {
      world.ask(tenth, timeout: 5 * Self.second)
      counts.append(world.attempts.count)
      world.pass(Self.second / 10)
    }
    // After `openMax`, the first retry waits for the next request.
    #expect(zip(counts, counts.dropFirst(11)).allSatisfy { $0 < $1 })
    #expect(counts[290] - counts[20] == 27)
    let retried: Set<Int> = Set(world.attempts.suffix(2).map { world.upstreams[$0] })
    #expect(retried.count == min(size, upstreams))
    // Each success brings the next slot's retry at once.
    for _ in 0..<size {
      world.finishOpening(world.attempts[world.attempts.count - 1])
    }
    #expect(world.lentCount == size && world.complaints.isEmpty, "\(world.complaints)")
  }

  @Test("A single request gets fresh attempts if opening was quick, in vacant slots first")
  func single() throws {
    var world: PoolWorld = try Self.world(size: 2, openTime: 1_000)
    world.ask(0, timeout: 7 * Self.second / 2)
    world.pass(20 * Self.second)
    #expect(world.attempts == [0, 0, 1, 1, 1] && world.complaints.isEmpty, "\(world.attempts)")
  }

  @Test(
    "Attempts share a slot once a request has timed out, or if asked", arguments: [false, true])
  func overlap(isAsked: Bool) throws {
    var world: PoolWorld = try Self.world(size: 1, openTime: 1_000) {
      ($0.openRetry, $0.allowsOverlap) = (.seconds(1), isAsked)
    }
    world.ask(0, timeout: 9 * Self.second / 2)
    world.ask(1)
    world.pass(8 * Self.second)
    #expect(world.requiredRanks == (isAsked ? [0, 1, 0, 2] : []) + [0, 1, 0, 3])
  }

  @Test("An upstream that is always slow gets no further attempts")
  func slow() throws {
    var world: PoolWorld = try Self.world(size: 1, openTime: 3 * Self.second)
    for caller in 0..<4 {
      world.ask(caller)
      world.pass(Self.second)
    }
    #expect(world.attempts == [0, 0])
  }

  @Test("Either option turns retries off", arguments: [false, true])
  func off(byRetry: Bool) throws {
    var world: PoolWorld = try Self.world(size: 1, openTime: 1_000) {
      if byRetry { $0.openRetry = nil } else { $0.openMax = nil }
    }
    world.ask(0)
    world.pass(20 * Self.second)
    #expect(world.attempts == [0, 0])
  }

  @Test("A broken resource's close gives way after a second, but only to a request")
  func hungClose() throws {
    var world: PoolWorld = try Self.world(size: 1)
    world.ask(0)
    world.settle()
    world.giveBack(0, .broken)
    world.ask(1)
    world.pass(Self.second - 1)
    #expect(world.places == [.closing])
    world.pass(1)
    world.finishOpening(0)
    #expect(world.granted[1] == 0)
    world.giveBack(0, .broken)
    world.pass(9 * Self.second)
    #expect(world.places == [.closing] && world.complaints.isEmpty, "\(world.complaints)")
  }
}
