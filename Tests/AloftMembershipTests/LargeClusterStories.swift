import AloftMembership
import Testing

/// What a node of a large cluster asks of the others must not grow with their number.
struct LargeClusterStories {
  private static let ms: UInt64 = 1_000_000

  /// A member of a cluster whose voters are the nodes 1 to 4 and 20, in virtual time.
  private struct Rig {
    var core: ClusterCore
    var log: ClusterLog
    var now: UInt64 = 0
    var actions: [ClusterAction] = []

    init(_ number: Int, of count: Int) {
      log = ClusterLog()
      core = ClusterCore(
        description: MemberDescription(name: "n\(number)", address: "n\(number):1"), seed: 1,
        start: .join(seeds: ["n1:1"]))
      handle(.started)
      for node in 1...count { log.enter("n\(node)", birth: node == number ? core.birth : nil) }
      log.apply(.raiseForms(Forms.newest, base: log.state.epoch, []))
      for (index, entry) in log.entries.enumerated() {
        handle(.applied(index: UInt64(index) + 1, entry: entry))
      }
      vote([1, 2, 3, 4, 20].filter { $0 <= count })
      for member in log.state.members { handle(.linkUp(member.id, member.incarnation)) }
    }

    mutating func handle(_ event: ClusterEvent) {
      core.handle(event, now: now)
      actions += core.takeActions()
    }

    mutating func vote(_ voters: [Int]) {
      let members: [LogMember] = log.state.members.map {
        LogMember(id: $0.id, role: voters.contains(Int($0.id.rawValue)) ? .voter : .standby)
      }
      handle(.logMembers(members))
    }

    mutating func lead() {
      handle(.leaderChanged(leader: core.identity.id, term: Term(rawValue: 1), isSelf: true))
    }

    mutating func declareDead(_ name: String) { apply(.declareDead(log.life(name))) }

    mutating func apply(_ command: ClusterCommand) {
      log.apply(command)
      applyLastEntry()
    }

    mutating func applyLastEntry() {
      handle(.applied(index: log.index, entry: log.entries[log.entries.count - 1]))
    }

    /// All nodes are heard but `silent`.
    mutating func run(milliseconds: Int, silent: String = "", until isDone: (Rig) -> Bool) {
      for _ in 0..<milliseconds / 10 where !isDone(self) {
        now += 10 * ms
        for member in log.state.members where member.name != silent {
          handle(.heard(member.id, member.incarnation))
        }
        handle(.tick)
      }
    }

    /// The interval of heartbeats that it has asked for last.
    var wantedInterval: UInt64 {
      actions.reduce(0) { if case .wantHeartbeats(let every) = $1 { every } else { $0 } }
    }

    var askedNodes: [Int] {
      actions.compactMap { action in
        guard case .send(let id, let envelope) = action, case .opinionRequest = envelope.message
        else { return nil }
        return Int(id.rawValue)
      }
    }

    var hasProposedSlots: Bool {
      actions.contains { action in
        guard case .propose(let bytes, _) = action,
          case .assignSlots = (try? ClusterProposal(bytes: bytes))?.command
        else { return false }
        return true
      }
    }

    /// Whether the leader proposes what that node asks for.
    mutating func grants(_ command: ClusterCommand, to name: String) -> Bool {
      let wish = ClusterProposal(proposer: log.life(name), sequence: 99, command: command)
      receive(.forward(wish), from: name)
      return actions.contains { if case .propose(wish.bytes, _) = $0 { true } else { false } }
    }

    /// The node tells the leader that it has the whole log.
    mutating func follow(_ name: String) {
      receive(.beatAnswer(term: core.term, round: 1, stamp: 1, turned: 0), from: name)
    }

    private mutating func receive(_ message: ClusterMessage, from name: String) {
      let sender: NodeIdentity = log.identity(name)
      let envelope = ClusterEnvelope(sender: sender, epoch: log.state.epoch, message: message)
      handle(.received(from: .node(sender.id), envelope))
    }
  }

  @Test("A new leader lets a member leave once two others answer", arguments: [3, 12])
  func leaveAfterElection(count: Int) {
    var rig = Rig(1, of: count)
    rig.core.needsTwoVoters = true
    rig.lead()
    rig.handle(.tick)
    let grants: [Bool] = ["n2", "n3"].map { name in
      rig.follow(name)
      return rig.grants(.leave(rig.log.life("n2")), to: "n2")
    }
    #expect(grants == [false, true])
  }

  @Test("A leave waits while a death is being declared")
  func leaveDuringDeath() {
    var rig = Rig(1, of: 3)
    rig.core.needsTwoVoters = true
    rig.lead()
    rig.handle(.tick)
    for name in ["n2", "n3"] { rig.follow(name) }
    let commands: [ClusterCommand] = [.declareDead(rig.log.life("n3")), .leave(rig.log.life("n2"))]
    let grants: [Bool] = zip(commands, ["n3", "n2"]).map { rig.grants($0, to: $1) }
    #expect(grants == [true, false])
  }

  @Test("On a store, a replacement gets slots after a lease, or a drain", arguments: [true, false])
  func replacement(ownerDrains: Bool) {
    var rig = Rig(1, of: 3)
    rig.core.hasStore = true
    rig.declareDead("n3")
    let owners: [Placement.Node] = Placement.nodes(Array(rig.log.state.members.prefix(2)))
    let plan: SlotTable = Placement.plan(from: rig.log.state.slots, nodes: owners, loads: [])
    rig.apply(
      .assignSlots(base: rig.log.state.epoch, plan.changes(since: rig.log.state.slots)))
    rig.lead()
    rig.run(milliseconds: 100) { _ in false }
    rig.log.enter("n4")
    rig.applyLastEntry()
    for name in ["n2", "n4"] { rig.follow(name) }
    if ownerDrains { rig.apply(.setDraining(rig.log.life("n2"), true)) }
    rig.run(milliseconds: 2_000) { $0.hasProposedSlots }
    #expect(rig.hasProposedSlots)
    #expect((rig.now < 100 * Self.ms + rig.core.options.lease) == ownerDrains)
  }

  @Test("Nine nodes want every heartbeat, and the voters are among them")
  func monitors() {
    func monitors(of count: Int) -> [Int] {
      (1...count).filter { Rig($0, of: count).wantedInterval == 0 }
    }
    #expect(monitors(of: 9) == Array(1...9))
    #expect(monitors(of: 24) == Array(1...8) + [20])
  }

  @Test("A node that waits for the log of a large cluster wants few", arguments: [9, 10])
  func arrival(count: Int) {
    var core = ClusterCore(
      description: MemberDescription(name: "new", address: "new:1"), seed: 1,
      start: .join(seeds: ["n1:1"]))
    core.handle(.started, now: 0)
    var log = ClusterLog((1..<count).map { "n\($0)" })
    log.enter("new", birth: core.birth)
    let contacts: [Contact] = log.state.members.map {
      Contact(id: $0.id, incarnation: $0.incarnation, address: $0.description.address)
    }
    core.admitted(log.identity("new"), contacts, core.birth)
    let actions: [ClusterAction] = core.takeActions()
    #expect(actions.contains(.wantHeartbeats(every: 400 * Self.ms)) == (count == 10))
  }

  @Test("A node that isn't a monitor suspects late, and asks the monitors", arguments: [30, 60])
  func lateSuspicion(count: Int) {
    var rig = Rig(25, of: count)
    rig.run(milliseconds: 2_000, silent: "n30") { !$0.askedNodes.isEmpty }
    #expect(rig.now == 520 * Self.ms)
    #expect(rig.askedNodes.sorted() == Array(1...8) + [20])
  }

  @Test("A monitor suspects early, and asks all")
  func earlySuspicion() {
    var rig = Rig(5, of: 30)
    rig.run(milliseconds: 2_000, silent: "n30") { !$0.askedNodes.isEmpty }
    #expect(rig.now == 120 * Self.ms)
    #expect(rig.askedNodes == (1...29).filter { $0 != 5 })
  }

  @Test("A node that gets a vote wants every heartbeat, and gives its peers time to hear of that")
  func promotion() {
    var rig = Rig(25, of: 30)
    rig.run(milliseconds: 390, silent: "n30") { _ in false }
    rig.vote([1, 2, 3, 4, 25])
    #expect(rig.wantedInterval == 0)
    rig.run(milliseconds: 2_000, silent: "n30") { !$0.askedNodes.isEmpty }
    #expect(rig.now == (390 + 120) * Self.ms)
  }

  @Test("When a monitor is down, the next member takes its place")
  func succession() {
    var rig = Rig(9, of: 30)
    #expect(rig.wantedInterval == 400 * Self.ms)
    rig.declareDead("n6")
    #expect(rig.wantedInterval == 0)
  }

  @Test("A node that isn't a monitor reports a death once", arguments: [false, true])
  func death(hasFoundIt: Bool) {
    var rig = Rig(25, of: 30)
    let dead: NodeIdentity = rig.log.identity("n30")
    rig.actions = []
    if hasFoundIt {
      rig.handle(.linkDown(dead.id, dead.incarnation))
      rig.handle(.probed(dead.id, dead.incarnation, .refused))
    }
    rig.declareDead("n30")
    let news: [ClusterAction] = [
      .memberDead(dead.id, dead.incarnation), .memberDown(dead.id, dead.incarnation),
    ]
    #expect(rig.actions.filter(news.contains) == news)
  }

  @Test(
    "Nodes that join together get their slots together, but none waits above a second",
    arguments: [true, false])
  func slots(lastOneFollows: Bool) {
    var rig = Rig(1, of: 4)
    rig.lead()
    rig.follow("n2")
    rig.follow("n3")
    rig.run(milliseconds: 500, until: \.hasProposedSlots)
    #expect(!rig.hasProposedSlots)
    if lastOneFollows { rig.follow("n4") }
    rig.run(milliseconds: 2_000, until: \.hasProposedSlots)
    #expect(rig.now == (lastOneFollows ? 510 : 1_000) * Self.ms)
  }
}
