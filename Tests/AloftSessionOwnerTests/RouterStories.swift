import AloftMembership
import AloftSession
import AloftSimRandom
import SessionSupport
import TestSupport
import Testing

/// Where a node's requests go, and how they wait. The router is driven by hand, without a clock.
struct RouterStories {
  /// The router of a world's first node, and what it has asked for.
  private final class Rig {
    let world: SessionWorld = .init()
    var router: RequestRouter
    var sent: [PendingRequest] = []
    var answers: [(number: UInt64, code: SessionCode)] = []

    init() { router = RequestRouter(for: world.nodes[0].owner, writer: 7) }

    var owner: SessionOwner { world.nodes[0].owner }

    /// Slots of the second node.
    func foreignSlots(_ count: Int) -> [Slot] {
      let slots = (0..<UInt16(Slot.count)).lazy.map(Slot.init(rawValue:))
      return Array(slots.filter { self.world.owner(of: $0) === self.world.nodes[1] }.prefix(count))
    }

    func request(_ number: UInt64, _ id: SessionID, _ body: PendingRequest.Body) -> PendingRequest {
      PendingRequest(id, .anyone, body, deadline: world.now + 10_000_000_000) { outcome, _ in
        self.answers.append((number, outcome.code))
      }
    }

    func read(_ number: UInt64, in slot: Slot) {
      let id = SessionID(high: 1, low: number, slot: slot)
      carryOut(router.route(request(number, id, .query(.read)), at: owner))
    }

    func carryOut(_ first: RequestRouter.Action?) {
      var action: RequestRouter.Action? = first ?? router.nextAction(at: owner)
      while let next: RequestRouter.Action = action {
        switch next {
        case .serve(let request), .forward(let request, _): sent.append(request)
        case .answer(let request, let outcome): request.answer(outcome, nil)
        }
        action = router.nextAction(at: owner)
      }
    }

    /// Answers all that was sent, and lets ticks pass; returns the number of attempts.
    func run(ticks: Int, answering code: SessionCode) -> Int {
      var attempts: Int = 0
      for _ in 0..<ticks {
        attempts += sent.count
        for request in exchange(&sent, with: []) {
          carryOut(router.returned(request, SessionOutcome(code)))
        }
        world.now += 10_000_000
        router.review(at: owner, now: world.now)
        carryOut(nil)
      }
      return attempts
    }
  }

  @Test("Requests for a slot without an owner are sent nowhere until it has one")
  func withoutOwner() {
    let rig = Rig()
    let slot: Slot = rig.foreignSlots(1)[0]
    rig.world.propose(.declareDead(rig.world.nodes[1].identity.incarnation))
    rig.world.catchUp(rig.world.nodes[0])
    for number: UInt64 in 0..<100 { rig.read(number, in: slot) }
    #expect(rig.run(ticks: 300, answering: .done) == 0)
    #expect(rig.router.waits == 100)
    rig.world.give(slot, to: rig.world.nodes[2])
    rig.world.catchUp(rig.world.nodes[0])
    #expect(rig.run(ticks: 2, answering: .done) == 100)
    #expect(rig.answers.map(\.number) == Array(0..<100))
  }

  @Test("An owner that doesn't serve yet is probed, and gets all requests when it has answered one")
  func probing() {
    let rig = Rig()
    for (number, slot) in zip(UInt64(0)..., rig.foreignSlots(1_000)) { rig.read(number, in: slot) }
    // Each at every tick would be 200,000.
    #expect(rig.run(ticks: 200, answering: .notReady) < 20_000)
    _ = rig.run(ticks: 2, answering: .done)
    #expect(rig.answers.count == 1_000 && rig.answers.allSatisfy { $0.code == .done })
  }

  @Test(
    "At its deadline a request has the last refusal, or stays in doubt",
    arguments: [(SessionCode.notAccepting, SessionCode.notReady), (.uncertain, .uncertain)])
  func deadline(first: SessionCode, last: SessionCode) {
    let rig = Rig()
    rig.read(1, in: rig.foreignSlots(1)[0])
    _ = rig.run(ticks: 1, answering: first)
    _ = rig.run(ticks: 998, answering: .notReady)
    #expect(rig.answers.isEmpty)
    _ = rig.run(ticks: 2, answering: .notReady)
    #expect(rig.answers.map(\.code) == [last])
  }

  @Test(
    "Through any refusals and losses, writes are answered once and in order, also at a stop",
    .slowInDebug,
    arguments: 1...20 as ClosedRange<UInt64>)
  func order(seed: UInt64) {
    let rig = Rig()
    var random = SimRandom(seed: seed)
    // All have the same place among the single writes.
    let ids: [SessionID] = rig.foreignSlots(3).map { SessionID(high: 1, low: 5, slot: $0) }
    for number: UInt64 in 0..<300 {
      let id: SessionID = ids[Int(number % 3)]
      let body = SessionRequest(id: id, principal: .anyone, operation: .append([1]))
      let write: PendingRequest = rig.request(number, id, .write(body))
      rig.carryOut(rig.router.routeInOrder(write, hasSequence: true, at: rig.owner))
      guard random.chance(30) else { continue }
      let codes: [SessionCode] = [.done, .done, .moved, .notReady, .uncertain]
      _ = rig.run(ticks: 1, answering: codes[random.below(codes.count)])
    }
    let done: [UInt64] = rig.answers.map(\.number)
    for session: UInt64 in 0..<3 {
      let own: [UInt64] = done.filter { $0 % 3 == session }
      #expect(own == own.indices.map { UInt64($0) * 3 + session })
    }
    rig.router.stop()
    _ = rig.run(ticks: 2, answering: .uncertain)
    #expect(rig.answers.map(\.number).sorted() == Array(0..<300))
    let isIdle: Bool = rig.router.isIdle
    #expect(isIdle && !done.isEmpty)
  }
}
