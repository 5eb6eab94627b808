import AloftLog
import AloftMembership
import Testing

/// Members that lack much, where no heartbeat helps: one comes a minute.
@Suite(.serialized)
struct RaftCatchUpTests {
  @Test("Who was away is sent what it lacks once, and no more at a time than a link lets wait")
  func entries() throws {
    let world = try RaftWorld()
    try world.form(3) { $0.timing = .patient }
    let (leader, away) = try world.leaderAndFollower()
    try world.on { world.isolate(away.node) }
    let entry = [UInt8](repeating: 7, count: 40_000)
    for number in 0..<300 {
      let outcome = try world.outcome { $0.propose(entry + [UInt8(number & 255)], token: $1) }
      #expect(outcome?.isCommitted == true)
    }
    nonisolated(unsafe) var (sent, burst, longest) = (0, 0, 0)
    try world.on {
      world.heal()
      world.filter = { from, to, message in
        if from == leader.node, to == away.node {
          sent += message.count
          burst += message.count
          longest = max(longest, burst)
        } else if from == away.node {
          burst = 0
        }
        return true
      }
      leader.log?.reach(away.id)
    }
    try #require(world.until { away.lastIndex == leader.lastIndex })
    try world.on {
      #expect(away.applied == leader.applied)
      #expect(sent > 300 * entry.count)
      #expect(sent < 320 * entry.count)
      #expect(longest < 1 << 20)
    }
    try world.finish()
  }

  @Test("What is lost on the way is sent again at once", arguments: [1, 2, 3])
  func loss(every nth: Int) throws {
    let world = try RaftWorld()
    try world.form(3) { $0.timing = .patient }
    let (leader, away) = try world.leaderAndFollower()
    nonisolated(unsafe) var (large, lost) = (0, 0)
    nonisolated(unsafe) var lostBehind: UInt64 = 0
    try world.on {
      world.filter = { from, to, message in
        guard from == leader.node, to == away.node, message.count > 10_000 else { return true }
        large += 1
        if lost == 3 || large % (nth + 1) != 0 { return true }
        // A repetition that is lost, too, waits for an election time-out.
        if lost > 0, away.lastIndex <= lostBehind { return true }
        (lost, lostBehind) = (lost + 1, leader.lastIndex)
        return false
      }
    }
    // Small ones behind each large one, whose refusals tell of the loss.
    for number in 0..<120 {
      let entry = [UInt8](repeating: UInt8(number), count: number % 4 == 0 ? 20_000 : 8)
      #expect(try world.outcome { $0.propose(entry, token: $1) }?.isCommitted == true)
      if number % 4 == 3 { try #require(world.until { away.lastIndex == leader.lastIndex }) }
    }
    try world.on {
      #expect(lost == 3)
      #expect(away.applied == leader.applied)
    }
    try world.finish()
  }

  @Test("A part of a snapshot that is lost is sent again at once")
  func snapshot() throws {
    let world = try RaftWorld()
    let one = try world.start(1, bootstraps: true) {
      $0.timing = .patient
      $0.snapshotEntries = 100
      $0.trailingEntries = 10
    }
    try #require(world.until { one.isSelf })
    for number in 0..<250 {
      let entry = [UInt8](repeating: UInt8(number), count: 20_000)
      #expect(try world.outcome { $0.propose(entry, token: $1) }?.isCommitted == true)
    }
    try #require(world.until { one.snapshots >= 2 })
    nonisolated(unsafe) var (parts, lost) = (0, [[UInt8]]())
    try world.on {
      world.filter = { from, _, message in
        guard from == 1, message.count > 50_000 else { return true }
        parts += 1
        // The same one twice would wait for a heartbeat.
        guard parts == 4 || parts >= 9 && lost.count == 1 && lost[0] != message else { return true }
        lost.append(message)
        return false
      }
    }
    let two = try world.start(2) { $0.timing = .patient }
    #expect(
      try world.outcome { $0.change(.add(two.id, role: .standby), token: $1) }?.isCommitted == true)
    try world.on { one.log?.reach(two.id) }
    try #require(world.until { two.lastIndex == one.lastIndex && one.lastIndex > 250 })
    try world.on {
      #expect(lost.count == 2)
      #expect(two.restores.count == 1)
      #expect(two.applied == one.applied)
    }
    try world.finish()
  }
}
