import AloftMembership
import Testing

/// Nodes of two versions in one cluster: nothing new is written before all read it, and nobody goes
/// on who can't read what is written.
struct FormStories {
  private static let two = NodeID(rawValue: 2)
  private static let ms: UInt64 = 1_000_000

  /// A leader with its log: what it proposes is applied at once.
  private struct Leader {
    var core = ClusterCore(
      description: MemberDescription(name: "n1", address: "1"), seed: 1, start: .found)
    var index: UInt64 = 1
    var actions: [ClusterAction] = []

    init() {
      core.handle(.started, now: 0)
      core.handle(.logMembers([LogMember(id: NodeID(rawValue: 1), role: .voter)]), now: 1)
      core.handle(
        .leaderChanged(leader: NodeID(rawValue: 1), term: Term(rawValue: 1), isSelf: true), now: 2)
    }

    mutating func run() {
      while let action = core.nextAction() {
        actions.append(action)
        guard case .propose(let entry, let token) = action else { continue }
        index += 1
        core.handle(.applied(index: index, entry: entry), now: core.now)
        core.handle(.proposed(token: token, .committed(index: index)), now: core.now)
      }
    }

    mutating func hear(_ message: ClusterMessage, from life: Incarnation) {
      let sender = NodeIdentity(
        cluster: core.identity.cluster, id: FormStories.two, incarnation: life)
      let envelope = ClusterEnvelope(sender: sender, epoch: core.state.epoch, message: message)
      core.handle(.received(from: .node(FormStories.two), envelope), now: core.now + FormStories.ms)
    }
  }

  /// A cluster of 5d4be1b's with two members, whose second leads no more, as its state has it.
  private static func oldCluster() -> ClusterState {
    var log = ClusterLog(["n1", "n2"])
    log.spread()
    return log.state
  }

  @Test("A founder writes the newest form at once: nobody else is there to read it")
  func alone() {
    var leader = Leader()
    leader.run()
    #expect(leader.core.state.forms == Forms.newest)
    #expect(leader.actions.contains(.keepForms(Forms.newest)))
    let own = leader.core.state.members[0].description
    #expect(own.leaseMs == UInt32(leader.core.options.lease / Self.ms))
  }

  @Test("A rise that has no effect leaves the state as it is with those who can't read it")
  func refusedRise() {
    let entry = ClusterProposal(
      proposer: Incarnation(rawValue: 1), sequence: 9,
      command: .raiseForms(2, base: Epoch(rawValue: 1), []))
    // To 5d4be1b a command of that number is none.
    var unknown = entry.bytes
    unknown[18] = 99
    var (newer, older) = (Self.oldCluster(), Self.oldCluster())
    #expect(newer.apply(index: 60, entry: entry.bytes).result == .refused(.staleBase))
    #expect(older.apply(index: 60, entry: unknown).result == .refused(.malformed))
    #expect(newer == older)
  }

  @Test("An entry that a node can't read ends it, and doesn't change its state")
  func unknownEntry() {
    var leader = Leader()
    leader.run()
    var entry = ClusterProposal(
      proposer: leader.core.identity.incarnation, sequence: 99,
      command: .setWeight(leader.core.identity.incarnation, 7)
    ).bytes
    entry[18] = 99
    leader.core.handle(.applied(index: 20, entry: entry), now: Self.ms)
    let reason = LogEntryOwner.unreadable(index: 20)
    #expect(leader.core.takeActions().contains(.stopped(.logEnded(reason))))
  }

  @Test(
    "Each kind of entry is somebody's to read, or nobody's",
    arguments: [
      (1, .cluster), (2, .sessions), (3, .sessions), (200, .unknown(200)), (nil, .sessions),
    ] as [(UInt8?, LogEntryOwner)])
  func owners(kind: UInt8?, owner: LogEntryOwner) {
    #expect(LogEntryOwner(kind: kind) == owner)
  }

  @Test(
    "Who reads less than is written isn't let in; one that can asks again and says so",
    arguments: [2, 6, Forms.newest] as [UInt8])
  func newcomer(forms: UInt8) {
    var leader = Leader()
    leader.run()
    var newcomer = MemberDescription(name: "n2", address: "2")
    func ask() -> ClusterEvent {
      let message = ClusterMessage.joinRequest(newcomer, birth: 7, former: .none)
      return .received(
        from: .stranger(link: 5),
        ClusterEnvelope(sender: .none, epoch: Epoch(rawValue: 0), message: message))
    }
    leader.core.handle(ask(), now: Self.ms)
    leader.run()
    #expect(leader.core.state.member(named: "n2") == nil)
    #expect(answers(leader.actions).last == .notAdmitted(.malformed, birth: 7))
    (newcomer.forms, newcomer.leaseMs) = (forms, 250)
    leader.core.handle(ask(), now: 2 * Self.ms)
    leader.run()
    #expect((leader.core.state.member(named: "n2") != nil) == (forms == Forms.newest))
    if forms < Forms.newest {
      #expect(answers(leader.actions).last == .notAdmitted(.outdated, birth: 7))
    }
  }

  private func answers(_ actions: [ClusterAction]) -> [ClusterMessage] {
    actions.compactMap { action in
      if case .reply(_, let envelope) = action { envelope.message } else { nil }
    }
  }

  @Test("Snapshots of either form come out as they went in")
  func snapshots() throws {
    var leader = Leader()
    leader.run()
    for state in [Self.oldCluster(), leader.core.state] {
      #expect(try ClusterState(snapshot: state.snapshot) == state)
    }
  }

  @Test(
    "A convicted node's lease is waited for, not one's own: the longest there is if nobody said",
    arguments: [(0, 1_500), (100, 100), (250, 250), (1_500, 1_500)] as [(UInt32, UInt64)])
  func leases(said: UInt32, waited: UInt64) throws {
    var leader = Leader()
    leader.run()
    var newcomer = MemberDescription(name: "n2", address: "2")
    (newcomer.forms, newcomer.leaseMs) = (Forms.newest, said)
    let admission = ClusterProposal(
      proposer: leader.core.identity.incarnation, sequence: 90,
      command: .admit(newcomer, birth: 7, former: .none))
    leader.core.handle(.applied(index: 20, entry: admission.bytes), now: Self.ms)
    let life = try #require(leader.core.state.member(named: "n2")?.incarnation)
    let conviction = ClusterProposal(
      proposer: leader.core.identity.incarnation, sequence: 91,
      command: .declareDead(life, silentMs: 60))
    leader.core.handle(.applied(index: 21, entry: conviction.bytes), now: 100 * Self.ms)
    #expect(leader.core.leaseEnds[life] == (100 + waited - 60) * Self.ms)
  }
}
