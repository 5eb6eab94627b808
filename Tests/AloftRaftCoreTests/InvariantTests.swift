import AloftClusterSim
import AloftMembership
import AloftRaft
import AloftSimRandom
import Glibc
import Testing

/// A member's own mistake stops the process. Nothing from a disk or a peer does.
struct InvariantTests {
  private static let peer = NodeID(rawValue: 2)
  private static let members = LogMembers(
    (1...3).map { LogMember(id: NodeID(rawValue: $0), role: .voter) })

  private static func pledge(_ term: UInt64) -> Pledge {
    var pledge = Pledge()
    pledge.term = term
    pledge.isArriving = false
    return pledge
  }

  private static func entry(_ term: UInt64) -> LogEntry { LogEntry(term: term, kind: .command) }

  /// Behind a snapshot of term 3.
  private static func start(_ core: inout RaftCore, term: UInt64, snapshot: UInt64) {
    core.start(
      pledge(term), log: EntryLog(base: snapshot, term: 3), snapshot: snapshot, changedAt: 1,
      members: members, now: 0)
  }

  private static func follower(term: UInt64 = 5) -> RaftCore {
    var core = RaftCore(id: NodeID(rawValue: 1), pace: RaftPace(), seed: 1)
    start(&core, term: term, snapshot: 10)
    return core
  }

  private static func recover(_ records: [Record]) throws -> LogRecovery {
    var bytes: [UInt8] = []
    for record in [.start(file: 1, last: 0, lastTerm: 0, pledge(2))] + records + [.end] {
      record.write(to: &bytes, batch: 1)
    }
    var files = SimFiles()
    _ = try files.carryOut(.write("log-1", at: 0, bytes))
    return try LogRecovery(files)
  }

  /// A backtrace would take seconds.
  private static func exitAtTrap() {
    for number in [SIGILL, SIGTRAP] { signal(number) { _ in _exit(7) } }
  }

  @Test("A term or a commit index that goes back stops the process")
  func traps() async {
    await #expect(processExitsWith: .exitCode(7)) {
      var core: RaftCore = InvariantTests.follower()
      InvariantTests.exitAtTrap()
      InvariantTests.start(&core, term: 4, snapshot: 10)
    }
    await #expect(processExitsWith: .exitCode(7)) {
      var core: RaftCore = InvariantTests.follower()
      InvariantTests.exitAtTrap()
      InvariantTests.start(&core, term: 5, snapshot: 9)
    }
  }

  @Test("A snapshot that reached the disk before its term raises the term")
  func earlySnapshot() { #expect(Self.follower(term: 2).term == 3) }

  @Test("Sound records that no member can have written are an error")
  func disk() throws {
    #expect(try Self.recover([.entry(1, Self.entry(1)), .entry(2, Self.entry(2))]).end == 2)
    let files: [[Record]] = [
      [.save(Self.pledge(1))], [.entry(1, Self.entry(2)), .entry(2, Self.entry(1))],
      [.cut(from: 0, previousTerm: 0)], [.reset(.max, term: 1), .entry(0, Self.entry(1))],
    ]
    for records in files { #expect(throws: StorageDamage.self) { try Self.recover(records) } }
  }

  @Test("A leader that contradicts a snapshot, or itself, is an error", arguments: [9, 10])
  func contradiction(previous: UInt64) {
    var core: RaftCore = Self.follower()
    for term: UInt64 in [3, 4] {
      let message: RaftMessage = .append(
        previous: previous, previousTerm: 3, entries: [Self.entry(term)], committed: 0, confirmed: 0
      )
      core.received(message, from: Self.peer, term: 5, now: 1)
      #expect(core.actions.contains { if case .broken = $0 { true } else { false } } == (term == 4))
    }
  }

  @Test("Members that get random messages go on or end, and never trap")
  func randomMessages() throws {
    let founding = LogEntry(term: 1, kind: .members, bytes: Self.members.bytes)
    let found: LogRecovery = try Self.recover([.entry(1, founding)])
    var options = MemberOptions(id: NodeID(rawValue: 1))
    options.keptEntries = 0
    var ends: Int = 0
    var leads: Int = 0
    for seed: UInt64 in 1...1_000 {
      var random = SimRandom(seed: seed)
      var member = RaftMember(found, options: options, seed: seed)
      var busy: [DiskLane] = []
      for step: UInt64 in 1...100 where member.endReason == nil {
        let now: UInt64 = step * 10 * milliseconds
        for case .disk(let lane, _) in member.actions { busy.append(lane) }
        member.actions = []
        if !busy.isEmpty, random.below(3) > 0 {
          member.diskDone(busy.remove(at: random.below(busy.count)), now: now)
        }
        member.received(Self.message(for: member.core, &random), from: Self.peer, now: now)
        member.propose([1], token: step)
        member.tick(now: now)
        if member.core.role == .leader { leads += 1 }
      }
      if member.endReason != nil { ends += 1 }
    }
    #expect(ends > 100 && leads > 100)
  }

  /// With numbers near those that the member expects.
  private static func message(for core: RaftCore, _ random: inout SimRandom) -> [UInt8] {
    func near(_ number: UInt64) -> UInt64 { max(number + UInt64(random.below(5)), 2) - 2 }
    let index: UInt64 = near(core.log.last)
    let term: UInt64 = core.log.term(at: index) ?? near(core.term)
    let head = SnapshotHead(
      index: index, term: near(term), changedAt: near(1), members: members, length: 0, pieceBytes: 1
    )
    let messages: [RaftMessage] = [
      .ask(last: index, lastTerm: term, isTrial: false, isForced: true), .leadNow,
      .vote(isGranted: true, isTrial: false), .lacks(previous: index, hint: near(index)),
      .has(stored: index, matched: near(index), isArriving: false),
      .piece(SnapshotPiece(head: head, number: 0, sum: 0, bytes: [])),
      .append(
        previous: index, previousTerm: term, entries: [entry(near(term)), entry(core.term)],
        committed: near(core.committed), confirmed: 0),
    ]
    let said: UInt64 = random.below(3) == 0 ? near(core.term) : core.term
    return RaftCodec.encode(messages[random.below(messages.count)], term: said)
  }
}
