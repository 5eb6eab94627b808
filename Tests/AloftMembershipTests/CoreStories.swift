import AloftMembership
import Testing

/// What one node makes of what it is told.
struct CoreStories {
  private static let one = NodeID(rawValue: 1)
  private static let two = NodeID(rawValue: 2)
  private static let ms: UInt64 = 1_000_000

  /// The founder of a cluster, alone and accepting.
  private static func founder() -> ClusterCore {
    var core = ClusterCore(
      description: MemberDescription(name: "n1", address: "1"), seed: 1, start: .found)
    core.handle(.started, now: 0)
    core.handle(.logMembers([LogMember(id: one, role: .voter)]), now: 1)
    core.handle(.leaderChanged(leader: one, term: Term(rawValue: 1), isSelf: true), now: 2)
    // It founds the cluster, and then raises its format version.
    for index in UInt64(1)...2 {
      for case .propose(let entry, let token) in core.takeActions() {
        core.handle(.applied(index: index, entry: entry), now: 3)
        core.handle(.proposed(token: token, .committed(index: index)), now: 3)
      }
    }
    _ = core.takeActions()
    #expect(core.isAccepting)
    return core
  }

  private static func envelope(
    _ core: ClusterCore, _ message: ClusterMessage, from id: NodeID, life: UInt64
  ) -> ClusterEvent {
    let sender = NodeIdentity(
      cluster: core.identity.cluster, id: id, incarnation: Incarnation(rawValue: life))
    return .received(
      from: .node(id), ClusterEnvelope(sender: sender, epoch: core.state.epoch, message: message))
  }

  private static func asks(_ actions: [ClusterAction]) -> Bool {
    actions.contains { action in
      switch action {
      case .send(_, let envelope), .sendTo(_, let envelope):
        if case .joinRequest = envelope.message { true } else { false }
      default: false
      }
    }
  }

  /// Another leads now, and this one follows it.
  private static func follower() -> ClusterCore {
    var core = founder()
    let admission = ClusterProposal(
      proposer: core.identity.incarnation, sequence: 99,
      command: .admit(
        MemberDescription(name: "n2", address: "2"), birth: 7, former: .none))
    core.handle(.applied(index: 3, entry: admission.bytes), now: 4)
    core.handle(
      .logMembers([one, two].map { LogMember(id: $0, role: .voter) }), now: 4)
    core.handle(.leaderChanged(leader: two, term: Term(rawValue: 2), isSelf: false), now: 5)
    _ = core.takeActions()
    return core
  }

  @Test("Who is told that its life is over asks for another; of another's end it thinks nothing")
  func over() {
    var core = Self.follower()
    let life = core.identity.incarnation
    core.handle(
      Self.envelope(core, .over(Incarnation(rawValue: 77)), from: Self.two, life: 3), now: Self.ms)
    core.handle(.tick, now: 2 * Self.ms)
    #expect(!Self.asks(core.takeActions()))
    core.handle(Self.envelope(core, .over(life), from: Self.two, life: 3), now: 3 * Self.ms)
    core.handle(.tick, now: 4 * Self.ms)
    #expect(!core.isAccepting)
    #expect(Self.asks(core.takeActions()))
  }

  @Test("A node that comes back shows signs of its new life before its log has told it of that")
  func largeLog() {
    let former = NodeIdentity(cluster: 7, id: Self.two, incarnation: Incarnation(rawValue: 5))
    var core = ClusterCore(
      description: MemberDescription(name: "n2", address: "2"), seed: 1,
      start: .resume(
        former,
        contacts: [Contact(id: Self.one, incarnation: Incarnation(rawValue: 1), address: "1")],
        seeds: []))
    core.handle(.started, now: 0)
    core.handle(.tick, now: Self.ms)
    #expect(Self.asks(core.takeActions()))
    let next = NodeIdentity(cluster: 7, id: Self.two, incarnation: Incarnation(rawValue: 9))
    let answer = ClusterMessage.admitted(next, [], birth: core.birth)
    core.handle(Self.envelope(core, answer, from: Self.one, life: 1), now: 2 * Self.ms)
    let actions = core.takeActions()
    #expect(actions.contains(.keep(next)))
    #expect(!actions.contains { if case .startLog = $0 { true } else { false } })
    #expect(core.identity == next)
    #expect(!core.isAccepting)
  }

  @Test("Who was away while its leaving went through has left", arguments: [true, false])
  func leftWhileAway(hasAsked: Bool) {
    var core = Self.follower()
    let life = core.identity.incarnation
    if hasAsked { core.handle(.requested(.leave, token: 5), now: Self.ms) }
    core.handle(Self.envelope(core, .over(life), from: Self.two, life: 3), now: 3 * Self.ms)
    _ = core.takeActions()
    let answer = ClusterMessage.notAdmitted(.unknownFormer, birth: core.birth)
    core.handle(Self.envelope(core, answer, from: Self.two, life: 3), now: 4 * Self.ms)
    let end: ClusterEnd = hasAsked ? .left : .notAdmitted(.unknownFormer)
    #expect(core.takeActions().contains(.stopped(end)))
  }

  private static func forwarded(_ actions: [ClusterAction]) -> [ClusterProposal] {
    actions.compactMap { action in
      guard case .send(_, let envelope) = action, case .forward(let proposal) = envelope.message
      else { return nil }
      return proposal
    }
  }

  @Test(
    "A node that is declared dead while it leaves is admitted again, and then leaves",
    arguments: [true, false])
  func leavesInItsNextLife(hasAskedBefore: Bool) throws {
    var core = Self.follower()
    let (former, other) = (core.identity, Incarnation(rawValue: 3))
    if hasAskedBefore { core.handle(.requested(.leave, token: 5), now: Self.ms) }
    core.handle(
      Self.envelope(core, .over(former.incarnation), from: Self.two, life: 3), now: 2 * Self.ms)
    if !hasAskedBefore { core.handle(.requested(.leave, token: 5), now: 3 * Self.ms) }
    #expect(!core.takeActions().contains { if case .answered = $0 { true } else { false } })
    let admission = ClusterProposal(
      proposer: other, sequence: 50,
      command: .admit(
        MemberDescription(name: "n1", address: "1"), birth: core.birth, former: former))
    core.handle(.applied(index: 4, entry: admission.bytes), now: 4 * Self.ms)
    #expect(core.identity.incarnation != former.incarnation)
    let sent = Self.forwarded(core.takeActions())
    let leave = try #require(sent.last)
    #expect(leave.command == .leave(core.identity.incarnation))
    // The leader may not have got it.
    core.handle(.tick, now: 4 * Self.ms + core.options.proposalRetry)
    #expect(Self.forwarded(core.takeActions()) == [leave])
    core.handle(.applied(index: 5, entry: leave.bytes), now: 5 * Self.ms + core.options.lease)
    #expect(core.takeActions().contains(.answered(token: 5, .done)))
  }

  @Test("What a snapshot has answered is done if it's as was asked for", arguments: [true, false])
  func answeredBySnapshot(isStillSo: Bool) throws {
    var core = Self.follower()
    core.handle(.requested(.setDraining(name: "n1", true), token: 5), now: Self.ms)
    let sent = Self.forwarded(core.takeActions())
    let proposal = try #require(sent.first)
    var state = core.state
    _ = state.apply(index: 4, entry: proposal.bytes)
    if !isStillSo {
      let other = ClusterProposal(
        proposer: proposal.proposer, sequence: 60,
        command: .setDraining(proposal.proposer, false))
      _ = state.apply(index: 5, entry: other.bytes)
    }
    core.handle(.restored(index: 5, snapshot: state.snapshot), now: 2 * Self.ms)
    core.handle(.applied(index: 6, entry: proposal.bytes), now: 3 * Self.ms)
    #expect(core.takeActions().contains(.answered(token: 5, isStillSo ? .done : .unknown)))
  }

  @Test("A member that hears of no leader for long asks, too")
  func deaf() {
    var core = Self.follower()
    let patience = 4 * core.options.lease
    var asked: UInt64?
    for time in stride(from: 10 * Self.ms, to: 3 * patience, by: Int(10 * Self.ms)) {
      core.handle(.tick, now: time)
      if asked == nil, Self.asks(core.takeActions()) { asked = time }
    }
    #expect((asked ?? 0) > patience && (asked ?? .max) < 2 * patience)
  }

  @Test("Who acts under a life that is over is told so", arguments: [1, 3] as [UInt64])
  func tells(life: UInt64) {
    var core = Self.follower()
    let answer = ClusterMessage.beatAnswer(
      term: Term(rawValue: 2), round: 1, stamp: 1, turned: 0)
    core.handle(Self.envelope(core, answer, from: Self.two, life: life), now: Self.ms)
    let told = core.takeActions().contains { action in
      guard case .send(_, let envelope) = action else { return false }
      return envelope.message == .over(Incarnation(rawValue: life))
    }
    // 3 is the life that was let in.
    #expect(told == (life == 1))
  }

  @Test("A message that is the first thing after a long stop finds the lease over")
  func stopped() {
    let core = Self.founder()
    let slot = Slot(rawValue: 5)
    #expect(core.isAccepting)
    func fence(_ now: UInt64) -> FenceAnswer {
      core.fence(core.identity, epoch: core.state.epoch, slot: slot, now: now)
    }
    #expect(fence(10 * Self.ms) == .passed)
    #expect(fence(10 * core.options.lease) == .notAccepting)
  }

  @Test("Who hears no majority of the voters knows that it's cut off")
  func cutOff() {
    var core = Self.follower()
    // The other one was let in a moment ago, and has three seconds to come.
    let seen = [1_000, 4_000].map { end in
      while core.now < UInt64(end) * Self.ms { core.handle(.tick, now: core.now + 10 * Self.ms) }
      return core.isCutOff
    }
    #expect(seen == [false, true])
    core.handle(.logMembers([LogMember(id: Self.one, role: .voter)]), now: core.now + 1)
    let isStillCutOff = core.isCutOff
    #expect(!isStillCutOff)
  }

  @Test("A leader whose own life is over keeps to its pace")
  func pace() {
    var core = Self.founder()
    let convict = ClusterProposal(
      proposer: core.identity.incarnation, sequence: 98,
      command: .declareDead(core.identity.incarnation))
    core.handle(.applied(index: 3, entry: convict.bytes), now: 10)
    _ = core.takeActions()
    let before = core.lease.round
    // All within a microsecond: each may lead to a round only if it is time for one.
    for time in 11..<1_000 { core.handle(.tick, now: UInt64(time)) }
    #expect(core.lease.round <= before + 1)
  }
}
