import AloftEngine
import AloftLog
import AloftMembership
import AloftRaft
import Glibc
import Testing

/// Members meet what they must survive, or end on, with real disks. Stories that hold up or fail a
/// single write are in AloftRaftCoreTests, which simulates the disk.
@Suite(.serialized) struct RaftFaultTests {
  @Test("A second leader of a term ends the member that hears of it")
  func secondLeader() throws {
    let world = try RaftWorld()
    try world.form(3) { $0.timing = .steady }
    let (leader, follower) = try world.leaderAndFollower()
    let stranger = 6 - leader.node - follower.node
    let term = try world.on { leader.term }
    let beat = RaftMessage.append(
      previous: 0, previousTerm: 0, entries: [], committed: 0, confirmed: 0)
    try world.on {
      for member in [follower, leader] { member.hear(beat, term: term, from: stranger) }
    }
    try #require(world.until { follower.ended != nil && leader.ended != nil })
    for member in [leader, follower] {
      #expect(try world.on { member.ended }?.contains("Term \(term) has two leaders") == true)
    }
    try world.finish()
  }

  @Test("Who lost its vote once and has it again is sent all of the log after a restart")
  func regained() throws {
    let world = try RaftWorld()
    try world.form(3) { $0.timing = .patient }
    let leader = try #require(try world.on { world.leader }).node
    let others = (1...3).filter { $0 != leader } as [UInt8]
    for other in others {
      for role in [.standby, .voter] as [LogRole] {
        let change = LogChange.assign(NodeID(rawValue: other), role: role)
        #expect(try world.outcome { $0.change(change, token: $1) }?.isCommitted == true)
      }
    }
    for node in [leader] + others { try world.stop(node) }
    // The same one leads again.
    let before = try world.on { world.members[leader]!.served.count }
    try world.start(leader) { $0.timing = .relaxed }
    for other in others { try world.start(other) { $0.timing = .calm } }
    try #require(world.until { world.members[leader]!.served.count > before })
    #expect(try world.commits { $0.propose([1], token: $1) })
    try world.finish()
  }

  @Test("A change of members that is taken back is taken back whole, also after a snapshot")
  func rollback() throws {
    let world = try RaftWorld()
    try world.form(3) {
      $0.snapshotEntries = 20
      $0.trailingEntries = 1
    }
    for number in 0..<60 as Range<UInt8> {
      #expect(try world.commits { $0.propose([number], token: $1) })
    }
    try #require(world.until { world.members.values.allSatisfy { $0.snapshots > 0 } })
    // The leader appends a change that nobody else gets.
    let old = try world.strandLeader {
      $0.change(.add(NodeID(rawValue: 9), role: .spare), token: $1)
    }
    #expect(try world.commits { $0.propose([100], token: $1) })
    try world.on { world.heal() }
    try expectAgreement(world, [[100]])
    try world.on {
      #expect(old.configuration.map(\.id.rawValue) == [1, 2, 3])
      #expect(old.ended == nil)
    }
    // A change that counts voters by the right configuration.
    try world.start(4)
    #expect(try world.commits { $0.change(.add(NodeID(rawValue: 4), role: .voter), token: $1) })
    try world.finish()
  }

  @Test("The same when the change was read from disk after a restart")
  func rollbackAfterRestart() throws {
    let world = try RaftWorld()
    try world.form(3)
    #expect(try world.commits { $0.propose([1], token: $1) })
    let old = try world.strandLeader {
      $0.change(.add(NodeID(rawValue: 9), role: .spare), token: $1)
    }
    try world.stop(old.node)
    #expect(try world.commits { $0.propose([100], token: $1) })
    try world.start(old.node)
    try world.on { world.heal() }
    try expectAgreement(world, [[1], [100]])
    #expect(try world.on { old.configuration.map(\.id.rawValue) } == [1, 2, 3])
    try world.finish()
  }

  @Test("Writes that a cut of the log finds under way say nothing of it")
  func truncationBehindWrites() throws {
    let world = try RaftWorld()
    try world.form(3) { $0.timing = .steady }
    #expect(try world.outcome { $0.propose([1], token: $1) }?.isCommitted == true)
    let leader = try #require(try world.on { world.leader })
    let others = [1, 2, 3].filter { $0 != leader.node } as [UInt8]
    let (cut, other) = (try #require(world.members[others[0]]), others[1])
    try #require(world.until { cut.lastIndex == leader.lastIndex })
    // The third one keeps the first entry of the second one's.
    let second = leader.term + 2
    func send(_ term: UInt64, from node: UInt8, at place: UInt64, bytes: Int) {
      let entry = LogEntry(
        term: term, kind: .command, bytes: Array(repeating: UInt8(term & 0xff), count: bytes))
      let message = RaftMessage.append(
        previous: cut.lastIndex + place,
        previousTerm: place == 0 ? leader.term : min(term, second), entries: [entry], committed: 0,
        confirmed: 0)
      cut.hear(message, term: term, from: node)
    }
    nonisolated(unsafe) var stored: UInt64 = 0
    try world.on {
      world.filter = { [unowned world] from, to, message in
        if from == cut.node, case .has(let index, _, _) = Wire.message(message) { stored = index }
        world.noteChange()
        return from != cut.node && to != cut.node
      }
      for place in 0..<6 as Range<UInt64> {
        send(leader.term + 1, from: leader.node, at: place, bytes: 1 << 19)
      }
    }
    // Files of the log are closed with what is to be cut off in them.
    try #require(world.until { stored >= cut.lastIndex + 6 })
    try world.on {
      // A leader's, and in the same moment that of the next ones, who have nothing of it.
      for place in 6..<9 as Range<UInt64> {
        send(leader.term + 1, from: leader.node, at: place, bytes: 1 << 19)
      }
      for place in 0..<3 as Range<UInt64> {
        send(leader.term + 2, from: other, at: place, bytes: 1 << 19)
      }
      send(leader.term + 3, from: leader.node, at: 1, bytes: 8)
    }
    try #require(world.until { cut.term > second || cut.ended != nil })
    // Waits for the writes.
    try world.stop(cut.node)
    #expect(try world.on { cut.ended } == nil)
    try world.start(cut.node)
    try #require(world.until { cut.term > second || cut.ended != nil })
    #expect(try world.on { cut.ended } == nil)
    try world.finish()
  }

  @Test("Below the reserve entries are refused, and nothing breaks")
  func reserve() throws {
    let world = try RaftWorld()
    let one = try world.start(1, bootstraps: true) { $0.reserveBytes = 1 << 60 }
    try #require(world.until { one.isSelf })
    #expect(try world.outcome { $0.propose([1], token: $1) } == .busy)
    #expect(try world.on { one.log?.statistics.refusedForDisk } == 1)
    #expect(try world.outcome { log, token in log.barrier(token: token) }?.isCommitted == true)
    try world.stop(1)
    try world.start(1)
    try #require(world.until { one.isSelf })
    #expect(try world.outcome { $0.propose([1], token: $1) }?.isCommitted == true)
    try world.finish()
  }

  @Test("On a disk that is full the member refuses or ends with a reason, and loses nothing")
  func fullDisk() throws {
    let world = try RaftWorld()
    let directory = world.directory(1)
    mkdir(directory, 0o700)
    guard mount("tmpfs", directory, "tmpfs", 0, "size=6m,mode=0700") == 0 else {
      // Only root may mount; the reserve's own test has run.
      return try world.finish()
    }
    defer { umount2(directory, Int32(MNT_DETACH)) }
    let small: (inout RaftLogOptions) -> Void = {
      $0.segmentBytes = 256 << 10
      $0.reserveBytes = 1 << 20
      $0.snapshotEntries = 1 << 20
      $0.snapshotLogBytes = 1 << 40
    }
    let one = try world.start(1, bootstraps: true, small)
    try #require(world.until { one.isSelf })
    var acknowledged = 0
    var last: LogOutcome?
    let entry = [UInt8](repeating: 1, count: 60_000)
    for _ in 0..<200 {
      last = try world.outcome(of: one) { $0.propose(entry, token: $1) }
      guard last?.isCommitted == true else { break }
      acknowledged += 1
    }
    #expect(last == .busy)
    #expect(acknowledged > 20)
    #expect(try world.on { one.ended } == nil)
    try world.stop(1)
    try world.start(1, small)
    try #require(world.until { one.isSelf || one.ended != nil })
    #expect(try world.on { one.applied.count } == acknowledged)
    try world.finish()
  }

  @Test("A leader whose disk is full gives way to one that has room")
  func givesWay() throws {
    let world = try RaftWorld()
    let directories = (1...3).map { world.directory($0) }
    defer { for directory in directories { umount2(directory, Int32(MNT_DETACH)) } }
    for directory in directories {
      mkdir(directory, 0o700)
      guard mount("tmpfs", directory, "tmpfs", 0, "size=16m,mode=0700") == 0 else {
        // Only root may mount.
        return try world.finish()
      }
    }
    try world.form(3) {
      $0.segmentBytes = 256 << 10
      $0.reserveBytes = 1 << 20
    }
    let first = try world.whoLeads()
    let directory = world.directory(first.node)
    var disk = statvfs()
    #expect(statvfs(directory, &disk) == 0)
    let filler = open(directory + "/filler", O_CREAT | O_WRONLY, 0o600)
    #expect(posix_fallocate(filler, 0, Int(disk.f_bavail * disk.f_frsize) - (400 << 10)) == 0)
    close(filler)
    try #require(world.until { world.leader.map { $0 !== first } ?? false })
    #expect(try world.commits { $0.propose([1], token: $1) })
    #expect(try world.on { first.ended } == nil)
    try world.finish()
  }

  @Test("A member that is sent garbage goes on")
  func garbage() throws {
    let world = try RaftWorld()
    try world.form(3) { $0.timing = .patient }
    var random = SeededRandom(seed: 3)
    try world.on {
      for _ in 0..<2_000 {
        var bytes = (0..<80).map { _ in UInt8.random(in: 0...255, using: &random) }
        bytes[0] = [0, RaftCodec.mark, RaftCodec.libraftMark].randomElement(using: &random)!
        world.members[1]?.hear(bytes, from: 2)
      }
    }
    #expect(try world.outcome { $0.propose([1], token: $1) }?.isCommitted == true)
    #expect(try world.on { world.members[1]?.ended } == nil)
    try world.finish()
  }
}
