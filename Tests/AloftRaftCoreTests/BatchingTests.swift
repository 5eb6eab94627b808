import AloftClusterSim
import AloftMembership
import AloftRaft
import Testing

/// How many syncs entries cost, counted on simulated disks.
@Suite struct BatchingTests {
  @Test("Messages of one turn share a sync")
  func turn() {
    let world = LogWorld(seed: 1)
    world.form(3, ledBy: 1)
    world.delay = 100_000...100_000
    world.turnNs = milliseconds
    let before: Int = world[2].works
    for _ in 0..<5 {
      world.propose(to: 1)
      world.run(for: 1_000)
    }
    world.run(for: 20 * milliseconds)
    #expect(world[2].works == before + 1)
    #expect(world[1].member?.core.lags[world[2].id] == 0)
  }

  /// Node 3 is a standby that has used up its burst of syncs, and has entries in memory alone.
  private func busyStandby() throws -> LogWorld {
    let world = LogWorld(seed: 1)
    world.form(2, ledBy: 1)
    world.delay = 100_000...100_000
    world.start(3)
    world.change(.add(world[3].id, role: .standby), at: 1)
    world.run(for: second)
    try #require(world.commit(40, at: 1))
    world.run(for: 5 * milliseconds)
    try #require(world[3].state == world[1].state && unsynced(world) > 0)
    return world
  }

  private func unsynced(_ world: LogWorld) -> UInt64 {
    world.last(of: 3) - (world[3].member?.core.stored ?? 0)
  }

  @Test("A busy standby applies at once, syncs in time, and confirms only then")
  func standby() throws {
    let world: LogWorld = try busyStandby()
    #expect(world[1].member?.core.lags[world[3].id] == unsynced(world))
    let before: Int = world[3].works
    world.isolate(3)
    world.run(for: 75 * milliseconds)
    #expect(unsynced(world) == 0 && world[3].works == before + 1)
  }

  @Test("A standby that loses power has all that it confirmed, and gets the rest again")
  func power() throws {
    let world: LogWorld = try busyStandby()
    world.crash(3, power: true)
    #expect(try LogRecovery(world[3].files).end == world[1].member?.core.match(of: world[3].id))
    world.start(3)
    #expect(world.run(within: second) { world[3].state == world[1].state })
    #expect(world.result.violation == nil)
  }

  @Test("A vote or a stop syncs a standby's entries at once", arguments: [true, false])
  func urgent(isVote: Bool) throws {
    let world: LogWorld = try busyStandby()
    let last: UInt64 = world.last(of: 3)
    let term: UInt64 = try #require(world[3].member?.core.term)
    let ask: RaftMessage = .ask(last: last, lastTerm: term, isTrial: false, isForced: true)
    if isVote { world.say(ask, term: term + 1, from: 2, to: 3) } else { world.stop(3) }
    world.run(for: milliseconds)
    #expect(try LogRecovery(world[3].files).end == last)
  }

  @Test("A busy standby is promoted at the first attempt, and then syncs each entry at once")
  func promotion() throws {
    let world: LogWorld = try busyStandby()
    let token: UInt64 = world.change(.assign(world[3].id, role: .voter), at: 1)
    #expect(world.run(within: second) { world.isCommitted(token) })
    world.isolate(2)
    let began: UInt64 = world.now
    #expect(world.commit(10, at: 1) && world.now - began < 10 * milliseconds)
    #expect(world.result.violation == nil)
  }
}
