import AloftEngine
import AloftLog
import AloftMembership
import CAloftRaft
import Glibc
import Testing

/// What is left of a former term, an entry on its way to the disk or a vote that was lost, costs no
/// acknowledged write and no majority its leader.
@Suite(.serialized, .libraft) struct RaftTermTests {
  /// A leader with entries of its own is cut off while it writes a snapshot, and comes back.
  @Test("(s) What contradicts an entry waits for a snapshot's end", arguments: [true, false])
  func cutBesideSnapshot(isGuarded: Bool) throws {
    let world = try RaftWorld()
    try world.form(3) { $0.snapshotEntries = 50 }
    try world.on {
      for member in world.members.values {
        let shim = member.shim!
        aloft__raft_hold_snapshots(shim, true)
        if !isGuarded { aloft__raft_remove_guards(shim, UInt32(ALOFT__RAFT_UNGUARDED_CUT)) }
      }
    }
    for number in 0..<60 as Range<UInt8> {
      #expect(try world.commits { $0.propose([number], token: $1) })
    }
    try #require(world.until { world.members.values.allSatisfy { $0.snapshots > 0 } })
    let old = try world.strandLeader(with: 20) { $0.propose([200], token: $1) }
    #expect(try world.commits { $0.propose([100], token: $1) })
    let agreed = try world.on { old.lastIndex }
    nonisolated(unsafe) var (answers, confirmed) = (0, 0 as UInt64)
    try world.on {
      world.filter = { [unowned world] from, _, message in
        guard from == old.node, message[1] == 2 else { return true }
        answers += 1
        confirmed = max(confirmed, Wire.stored(message) ?? 0)
        world.noteChange()
        return true
      }
      world.heal()
    }
    if isGuarded {
      try #require(world.until { answers >= 10 })
      #expect(confirmed <= agreed)
    } else {
      #expect(try world.until { confirmed > agreed }, "the fault can't be shown any more")
    }
    try world.on {
      for member in world.members.values { aloft__raft_hold_snapshots(member.shim!, false) }
    }
    if isGuarded { try expectAgreement(world, [[100]]) }
    try world.finish()
  }

  /// The disk takes its time with a leader's entries, and the next leader speaks first.
  @Test("(t) Nobody confirms to a leader what a former one had written", arguments: [true, false])
  func formerEntries(isGuarded: Bool) throws {
    let world = try RaftWorld()
    try world.form(3) { $0.timing = .steady }
    #expect(try world.outcome { $0.propose([1], token: $1) }?.isCommitted == true)
    let (leader, slow) = try world.leaderAndFollower()
    try #require(world.until { slow.lastIndex == leader.lastIndex })
    let next = 6 - leader.node - slow.node
    let (term, last) = try world.on { (leader.term, slow.lastIndex) }
    func send(_ term: UInt64, from node: UInt8, _ entries: [(UInt64, UInt64, [UInt8])]) {
      let message = Wire.entries(
        term: term, previous: last, previousTerm: leader.term, commit: last, entries)
      message.withUnsafeBytes { slow.log?.receive(from: NodeID(rawValue: node), message: $0) }
    }
    nonisolated(unsafe) var (answers, confirmed) = (0, 0 as UInt64)
    try world.on {
      world.filter = { [unowned world] from, to, message in
        if from == slow.node, to == next {
          answers += 1
          confirmed = max(confirmed, Wire.stored(message) ?? 0)
        }
        world.noteChange()
        return from != slow.node && to != slow.node
      }
      let shim = slow.shim!
      if !isGuarded { aloft__raft_remove_guards(shim, UInt32(ALOFT__RAFT_UNGUARDED_ANSWER)) }
      aloft__raft_hold_appends(shim, true)
      send(term, from: leader.node, [(term, 1, Wire.le(8) + Wire.le(7))])
      send(term + 1, from: next, [])
    }
    try #require(world.until { answers == 1 })
    try world.on { aloft__raft_hold_appends(slow.shim!, false) }
    if isGuarded {
      // The held write's own answer would come before the ones to these.
      for count in 2...4 {
        try world.on { send(term + 1, from: next, []) }
        try #require(world.until { answers == count })
      }
      #expect(confirmed == last)
    } else {
      #expect(try world.until { confirmed > last }, "the fault can't be shown any more")
    }
    try world.finish()
  }

  /// Two of three see each other: one has the longer log, the other the higher term.
  @Test("(u) Who refuses a trial vote tells its term", arguments: [true, false])
  func higherTerm(isGuarded: Bool) throws {
    let world = try RaftWorld()
    try world.form(3)
    let old = try strandAlone(world)
    let other: UInt8 = old.node == 1 ? 2 : 1
    let third = 6 - old.node - other
    try world.stop(third)
    nonisolated(unsafe) var trials = 0
    try world.on {
      let voter = world.members[other]!
      if !isGuarded { aloft__raft_remove_guards(voter.shim!, UInt32(ALOFT__RAFT_UNGUARDED_TERM)) }
      Wire.voteRequest(term: old.term + 50, candidate: third).withUnsafeBytes {
        voter.log?.receive(from: NodeID(rawValue: third), message: $0)
      }
    }
    try #require(world.until { world.members[other]!.term > old.term })
    try world.on {
      world.filter = { [unowned world] from, _, message in
        if from == old.node, Wire.vote(message) != nil { trials += 1 }
        world.noteChange()
        return true
      }
      world.heal()
    }
    try #require(world.until { world.leader != nil || trials >= 10 })
    if isGuarded {
      #expect(try world.commits { $0.propose([1], token: $1) })
    } else {
      #expect(try world.on { world.leader } == nil, "the fault can't be shown any more")
    }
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

  @Test(
    "(v) Who lost its vote votes for those who know that it has it back", arguments: [true, false])
  func regainedVote(isGuarded: Bool) throws {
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
        if from == leader.node, Wire.vote(message) != nil { trials += 1 }
        world.noteChange()
        return to != voter.node || Wire.end(message) == nil
      }
      if !isGuarded {
        let shim = voter.shim!
        aloft__raft_remove_guards(shim, UInt32(ALOFT__RAFT_UNGUARDED_VOTER))
      }
    }
    #expect(try world.outcome { $0.change(assigned(.voter), token: $1) }?.isCommitted == true)
    try world.stop(third)
    try world.stop(leader.node)
    try world.start(leader.node)
    try #require(world.until { world.leader != nil || trials >= 10 })
    if isGuarded {
      try world.on { world.filter = nil }
      #expect(try world.commits { $0.propose([1], token: $1) })
    } else {
      #expect(try world.on { world.leader } == nil, "the fault can't be shown any more")
    }
    try world.finish()
  }
}
