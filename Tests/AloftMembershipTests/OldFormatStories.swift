import AloftMembership
import Testing

/// The node n1 opens a log that earlier releases wrote. It serves nothing until the format version
/// is raised, and doesn't run beside a release that still serves the old one.
struct OldFormatStories {
  private static let ms: UInt64 = 1_000_000

  /// n1 with its log, in which n2 and n3 live. What it proposes is applied at once.
  private struct Scene {
    var core: ClusterCore
    var index: UInt64 = 100
    var actions: [ClusterAction] = []

    /// The members read `format`, which the cluster writes, and n1 reads the next release's.
    init(format: UInt8, leads: Bool, limit: UInt8 = .max) {
      var log = ClusterLog(["n1", "n2", "n3"])
      log.spread()
      let leases: [LeaseTerm] = log.state.members.map {
        LeaseTerm(life: $0.incarnation, milliseconds: 100)
      }
      if format > Forms.first { log.apply(.raiseForms(format, base: log.state.epoch, leases)) }
      core = ClusterCore(
        description: MemberDescription(name: "n1", address: "n1:1"), seed: 1,
        start: .resume(log.identity("n1"), contacts: [], seeds: []), forms: Forms.newest + 1)
      core.formsMax = limit
      handle(.started)
      let own: MemberDescription = core.description
      log.apply(
        .admit(format > Forms.first ? own : own.plain, birth: core.birth, former: core.identity))
      handle(.logMembers([LogMember(id: NodeID(rawValue: 1), role: .voter)]))
      handle(.restored(index: log.index, snapshot: log.state.snapshot))
      let leader = NodeID(rawValue: leads ? 1 : 2)
      handle(.leaderChanged(leader: leader, term: Term(rawValue: 1), isSelf: leads))
      handle(.tick)
    }

    var end: ClusterEnd? {
      actions.lazy.compactMap { if case .stopped(let end) = $0 { end } else { nil } }.first
    }

    var sent: [ClusterEnvelope] {
      actions.compactMap { action in
        switch action {
        case .send(_, let envelope), .reply(_, let envelope): envelope
        default: nil
        }
      }
    }

    /// The stamps that its heartbeats have sent back, each of which grants a lease.
    var grants: [UInt64] {
      sent.compactMap { if case .beat(_, _, let echo) = $0.message, echo > 0 { echo } else { nil } }
    }

    func member(_ name: String) -> Member { core.state.member(named: name)! }

    mutating func handle(_ event: ClusterEvent) {
      core.handle(event, now: core.now + OldFormatStories.ms)
      while let action: ClusterAction = core.nextAction() {
        actions.append(action)
        guard case .propose(let entry, let token) = action else { continue }
        index += 1
        core.handle(.applied(index: index, entry: entry), now: core.now)
        core.handle(.proposed(token: token, .committed(index: index)), now: core.now)
      }
    }

    mutating func hear(_ message: ClusterMessage, from name: String, epoch: Epoch? = nil) {
      let from: Member = member(name)
      let sender = NodeIdentity(
        cluster: core.state.cluster, id: from.id, incarnation: from.incarnation)
      let envelope = ClusterEnvelope(
        sender: sender, epoch: epoch ?? core.state.epoch, message: message)
      handle(.received(from: .node(from.id), envelope))
    }

    mutating func introduce(_ name: String, reading format: UInt8) {
      hear(.introduction(forms: format, leaseMs: 100, isMember: true), from: name)
      handle(.tick)
    }

    mutating func lose(_ name: String) {
      handle(.requested(.declareDead(name: name), token: 1))
      handle(.tick)
    }

    /// n2 answers heartbeats for some rounds.
    mutating func beat() {
      for _ in 0..<60 {
        let answer: ClusterMessage = .beatAnswer(
          term: Term(rawValue: 1), round: core.round, stamp: core.now, turned: 0)
        hear(answer, from: "n2")
      }
    }

    mutating func askToJoin(_ name: String, reading format: UInt8, birth: UInt64) {
      var description: MemberDescription = member(name).description
      (description.forms, description.leaseMs) = (format, 100)
      let former = NodeIdentity(
        cluster: core.state.cluster, id: member(name).id, incarnation: member(name).incarnation)
      hear(.joinRequest(description, birth: birth, former: former), from: name)
    }
  }

  @Test(
    "Nothing is served until the living members read a served format, whoever is down",
    arguments: 1..<Forms.oldestServed)
  func raised(format: UInt8) {
    var scene = Scene(format: format, leads: true)
    scene.introduce("n2", reading: Forms.oldestServed)
    scene.beat()
    #expect(scene.core.isMember && scene.core.state.forms == format)
    #expect(!scene.actions.contains(.accepting(true)) && scene.grants.isEmpty)
    #expect(scene.core.status(now: scene.core.now).unreadiness?.contains("format version") == true)
    scene.lose("n3")
    scene.beat()
    #expect(scene.core.state.forms == Forms.oldestServed)
    #expect(scene.core.isAccepting && !scene.grants.isEmpty)
    #expect(scene.member("n2").description.leaseMs == 100)
  }

  @Test("No format version between the stored one and a served one is written")
  func noSteps() {
    var scene = Scene(format: 2, leads: true)
    for name in ["n2", "n3"] { scene.introduce(name, reading: 6) }
    #expect(scene.core.state.forms == 2)
  }

  @Test("A served format version stays for a member that is down, and for one with a limit")
  func deferred() {
    let (served, next): (UInt8, UInt8) = (Forms.oldestServed, Forms.newest + 1)
    for limit in [served, next] {
      var scene = Scene(format: served, leads: true, limit: limit)
      scene.introduce("n2", reading: next)
      scene.lose("n3")
      #expect(scene.core.state.forms == served)
      scene.handle(.requested(.forget(name: "n3"), token: 2))
      scene.handle(.tick)
      #expect(scene.core.state.forms == limit)
    }
  }

  @Test("An older node that returns is refused, also before the raise", arguments: [false, true])
  func olderReturns(isRaised: Bool) {
    var scene = Scene(format: 5, leads: true)
    scene.lose("n3")
    if isRaised { scene.introduce("n2", reading: Forms.oldestServed) }
    scene.askToJoin("n3", reading: 6, birth: 77)
    #expect(scene.sent.map(\.message).contains(.notAdmitted(.outdated, birth: 77)))
    #expect(scene.member("n3").status == .down && scene.end == nil)
  }

  @Test("A leader ends when a living member of an earlier release waits for its lease")
  func leadsOlder() {
    var scene = Scene(format: 5, leads: true)
    scene.askToJoin("n2", reading: Forms.oldestServed, birth: scene.member("n2").birth)
    #expect(scene.end == nil)
    scene.askToJoin("n3", reading: 5, birth: scene.member("n3").birth)
    #expect(scene.end == .formatHeld(5))
  }

  @Test("A follower of an earlier release asks for no slots, and ends at its first lease")
  func followsOlder() throws {
    var scene = Scene(format: 6, leads: false)
    let term = Term(rawValue: 1)
    scene.hear(.beat(term: term, round: 2, echo: 0), from: "n2")
    #expect(try #require(scene.sent.last).epoch.rawValue < scene.core.identity.incarnation.rawValue)
    // A leader that is ahead may have raised the format version.
    let ahead = Epoch(rawValue: scene.core.state.epoch.rawValue + 1)
    scene.hear(.beat(term: term, round: 3, echo: scene.core.now), from: "n2", epoch: ahead)
    #expect(scene.end == nil && !scene.core.isAccepting)
    scene.hear(.beat(term: term, round: 4, echo: scene.core.now), from: "n2")
    #expect(scene.end == .formatHeld(6))
  }
}
