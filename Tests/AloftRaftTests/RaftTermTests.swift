import AloftEngine
import AloftLog
import AloftMembership
import AloftRaft
import Glibc
import Testing

/// What is left of a former term, a longer log or a lost vote, costs no majority its leader.
@Suite(.serialized) struct RaftTermTests {
  /// Two of three see each other: one has the longer log, the other the higher term.
  @Test("Who refuses a trial vote tells its term")
  func higherTerm() throws {
    let world = try RaftWorld()
    try world.form(3)
    let old = try strandAlone(world)
    let other: UInt8 = old.node == 1 ? 2 : 1
    let third = 6 - old.node - other
    try world.stop(third)
    nonisolated(unsafe) var trials = 0
    let term: UInt64 = try world.on { old.term }
    try world.on {
      let request = RaftMessage.ask(last: 0, lastTerm: 0, isTrial: false, isForced: true)
      world.members[other]?.hear(request, term: term + 50, from: third)
    }
    try world.on {
      world.filter = { [unowned world] from, _, message in
        if from == old.node, Wire.isCandidacy(message) { trials += 1 }
        world.noteChange()
        return true
      }
      world.heal()
    }
    try #require(world.until { world.leader != nil || trials >= 10 })
    #expect(try world.commits { $0.propose([1], token: $1) })
    #expect(try world.on { old.term } > term + 50)
    try world.finish()
  }

  /// Cuts all links, and gives the leader two entries that nobody else has.
  private func strandAlone(_ world: RaftWorld) throws -> RaftMember {
    for _ in 0..<20 {
      let old = try world.whoLeads()
      try world.on {
        for node in world.members.keys { world.isolate(node) }
        world.nextToken += 2
        for token in (world.nextToken - 1)...world.nextToken {
          old.log?.propose([9], token: token)
        }
      }
      let token = try world.on { world.nextToken }
      try #require(world.until { !old.isSelf && old.outcomes[token] != nil })
      if try world.on({ old.outcomes[token] == .unknown }) { return old }
      try world.on { world.heal() }
    }
    throw NoLeader()
  }

  @Test("Who lost its vote votes for those who know that it has it back")
  func regainedVote() throws {
    let world = try RaftWorld()
    try world.form(3) { $0.timing = .relaxed }
    let (leader, voter) = try world.leaderAndFollower()
    let third = 6 - leader.node - voter.node
    let assigned = { (role: LogRole) in LogChange.assign(voter.id, role: role) }
    #expect(try world.outcome { $0.change(assigned(.standby), token: $1) }?.isCommitted == true)
    try #require(
      world.until { voter.configuration.contains { $0.id == voter.id && $0.role == .standby } })
    nonisolated(unsafe) var trials = 0
    try world.on {
      world.filter = { [unowned world] from, to, message in
        if from == leader.node, Wire.isCandidacy(message) { trials += 1 }
        world.noteChange()
        return to != voter.node || !Wire.hasEntries(message)
      }
    }
    #expect(try world.outcome { $0.change(assigned(.voter), token: $1) }?.isCommitted == true)
    try world.stop(third)
    try world.stop(leader.node)
    try world.start(leader.node)
    try #require(world.until { world.leader != nil || trials >= 10 })
    try world.on { world.filter = nil }
    #expect(try world.commits { $0.propose([1], token: $1) })
    try world.finish()
  }
}
