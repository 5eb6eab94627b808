import AloftMembership
import AloftSession
import SessionSupport
import TestSupport
import Testing

/// Sessions end when the manual says, in virtual time.
struct ExpiryStories {
  @Test(
    "Over weeks, no login ends early or late", .slowInDebug,
    arguments: 1...testSize(2, short: 1, long: 40))
  func weeks(seed: Int) throws {
    let world = ExpiryWorld(seed: UInt64(seed))
    try world.run(weeks: 5)
    #expect(world.violation == nil)
    #expect(world.expired > 20)
  }

  @Test("The model finds each seeded fault", .slowInDebug, arguments: ExpiryWorld.Fault.allCases)
  func faults(fault: ExpiryWorld.Fault) throws {
    let world = ExpiryWorld(seed: 1, fault: fault)
    try world.run(weeks: 20)
    #expect(world.violation?.hasPrefix(fault == .noMarks ? "late" : "early") == true)
  }

  @Test(
    "A lifetime ends behind a write in flight, unless that renews it", arguments: [false, true])
  func writeInFlight(isRenewal: Bool) {
    let world = SessionWorld(nodes: 1)
    let owner: SessionOwner = world.nodes[0].owner
    let options = SessionOptions(idleTimeoutMs: 1_800_000, lifetimeMs: 3_000)
    #expect(world.ask(world.id(1), .create(options, name: [], state: [])).isDone)
    let request = SessionRequest(
      id: world.id(1), principal: .anyone,
      operation: isRenewal ? .setLifetime(milliseconds: 9_000, isFirm: false) : .put([1]))
    #expect(owner.submit(request, token: 1, now: world.now) == nil)
    world.now += 3_000_000_000
    _ = owner.tick(now: world.now)
    world.settle()
    #expect(owner.nextAnswer()?.outcome.code == .done)
    #expect(owner.store.read(request.id, by: .anyone).refusal == (isRenewal ? nil : .closed))
    world.sleep(ms: 6_000)
    #expect(owner.store.read(request.id, by: .anyone).ref == nil)
  }

  @Test("A read that overtakes the idle mark removes it, and steady use writes nothing")
  func markInFlight() throws {
    let world = SessionWorld(nodes: 1)
    let owner: SessionOwner = world.nodes[0].owner
    let id: SessionID = world.id(1)
    owner.clockReceived(nil, now: world.now)
    #expect(world.ask(id, .create(.init(idleTimeoutMs: 10_000), name: [], state: [])).isDone)
    world.now += 2_000_000_000
    _ = owner.tick(now: world.now)
    #expect(owner.isStoringUse(of: id, by: .anyone, now: world.now))
    world.settle()
    #expect(owner.store.idleSince(id) == nil)
    let entries: Int = world.log.count
    for _ in 0..<12 {
      #expect(!owner.isStoringUse(of: id, by: .anyone, now: world.now))
      world.sleep(ms: 1_000)
    }
    #expect(world.log.count == entries)
  }

  @Test("The last of several reads at another node is reported, too")
  func lastReadElsewhere() throws {
    let world = SessionWorld(nodes: 2)
    let id: SessionID = world.id(1)
    #expect(world.ask(id, .create(.init(idleTimeoutMs: 60_000), name: [], state: [])).isDone)
    let other = try #require(world.nodes.first { !$0.owner.isReady(Slot(rawValue: id.place)) })
    let ref: SessionRef = try #require(other.store.find(id))
    #expect(other.owner.used(ref, now: world.now))
    #expect(!other.owner.used(ref, now: world.now))
    world.sleep(ms: 1_000)
    #expect(other.owner.nextTouch()?.id == id)
  }

  @Test("The longest lifetime of a local session outlasts a step of the cluster's clock")
  func longestLifetime() {
    let world = SessionWorld(nodes: 1)
    let owner: SessionOwner = world.nodes[0].owner
    let id = SessionID(high: 1, low: 2, localTo: world.nodes[0].identity.id)
    var options = SessionOptions(durability: .local, lifetimeMs: .max)
    options.isLifetimeFirm = true
    let request = SessionRequest(
      id: id, principal: .anyone, operation: .create(options, name: [], state: []))
    #expect(owner.submit(request, token: 1, now: world.now)?.code == .done)
    owner.clockReceived(1 << 42, now: world.now)
    #expect(owner.read(id, by: .anyone, now: world.now).ref != nil)
  }

  @Test("A history stays bounded, and never makes the outages since any time shorter")
  func boundedHistory() {
    var history = ServiceHistory()
    for index in 0..<UInt64(300) { history.add(index * 100..<index * 100 + 90) }
    #expect(history.periods.count == ServiceHistory.periodsMax)
    for index in 0..<300 {
      var lostMs: Int = 0
      history.forEachGap(in: UInt64(index) * 100..<30_000) { lostMs += $0.count }
      #expect(((300 - index) * 10...3_000).contains(lostMs))
    }
  }
}
