import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// Sessions whose slots, nodes or clocks change: none ends before its time, or before clients that
/// were attached have had time to come back; and none stays that nobody uses.
struct TimeStories {
  private let world = SessionWorld()
  private static let slot = Slot(rawValue: 5)

  private func make(_ options: SessionOptions) -> SessionID {
    let id = world.id(1)
    #expect(world.ask(id, .create(options, name: [], state: [1])).isDone)
    return id
  }

  private func phase(_ id: SessionID) -> SessionPhase? {
    let store = world.nodes[2].store
    return store.find(id).map { store.info($0).phase }
  }

  private func connection(_ node: WorldNode, _ number: UInt64 = 1) -> SessionConnection {
    SessionConnection(
      node: node.identity.id, incarnation: node.identity.incarnation, number: number)
  }

  private func twoNodes() throws -> (WorldNode, WorldNode) {
    let owner = try #require(world.owner(of: Self.slot))
    return (owner, try #require(world.nodes.first { $0 !== owner }))
  }

  /// A session with a lifetime that waits for attached clients, as stored ones may have.
  private func makeSoft(lifetimeMs: UInt64) -> SessionID {
    var options = SessionOptions(lifetimeMs: lifetimeMs)
    options.isLifetimeSoft = true
    return make(options)
  }

  @Test("A client whose node has died has time to come back, also past a soft lifetime")
  func lostNode() throws {
    let (owner, door) = try twoNodes()
    let third = try #require(world.nodes.first { $0 !== owner && $0 !== door })
    let id = makeSoft(lifetimeMs: 1_000)
    #expect(owner.owner.attach(id, by: .anyone, connection(door), now: world.now).ref != nil)
    world.sleep(ms: 3_000)
    world.propose(.declareDead(door.identity.incarnation))
    world.settle()
    world.sleep(ms: 800)
    #expect(phase(id) == .active)
    #expect(owner.owner.attach(id, by: .anyone, connection(third), now: world.now).ref != nil)
    world.sleep(ms: 3_000)
    #expect(phase(id) == .active)
    // This one doesn't come back.
    world.propose(.declareDead(third.identity.incarnation))
    world.settle()
    world.sleep(ms: 2_500)
    #expect(owner.store.read(id, by: .anyone).refusal == .closed)
  }

  @Test("A node that takes a session over gives those who were attached time to tell it")
  func takenOver() throws {
    let (owner, heir) = try twoNodes()
    let id = make(SessionOptions(idleTimeoutMs: 200))
    #expect(owner.owner.attach(id, by: .anyone, connection(heir), now: world.now).ref != nil)
    world.give(Self.slot, to: heir)
    world.settle()
    #expect(heir.owner.isReady(Self.slot))
    world.sleep(ms: 800)
    #expect(phase(id) == .active)
    #expect(heir.owner.attach(id, by: .anyone, connection(heir), now: world.now).ref != nil)
    world.sleep(ms: 3_000)
    #expect(phase(id) == .active)
    heir.owner.detach(id, connection(heir), now: world.now)
    world.sleep(ms: 1_000)
    #expect(phase(id) == .closed)
  }

  @Test(
    "A slot that went and came back: what was used meanwhile stays, and what wasn't ends",
    arguments: [false, true])
  func backAgain(isUsed: Bool) throws {
    let (owner, other) = try twoNodes()
    let id = make(SessionOptions(idleTimeoutMs: 3_000))
    #expect(owner.owner.attach(id, by: .anyone, connection(other), now: world.now).ref != nil)
    world.sleep(ms: 1_000)
    world.give(Self.slot, to: other)
    world.settle()
    // Who was attached has gone since: the owner of now is told, and has nothing to forget.
    #expect(!other.owner.detach(id, connection(other), now: world.now))
    world.sleep(ms: 1_900)
    if isUsed { #expect(world.ask(id, .put([2])).isDone) }
    world.give(Self.slot, to: owner)
    world.settle()
    world.sleep(ms: 2_500)
    #expect(phase(id) == .active)
    if isUsed { #expect(world.ask(id, .put([3])).isDone) }
    world.sleep(ms: 1_500)
    #expect(phase(id) == (isUsed ? .active : .closed))
  }

  @Test("A node whose clock is hours ahead counts time as the others do", arguments: [false, true])
  func clocks(isTold: Bool) throws {
    let (owner, heir) = try twoNodes()
    owner.owner.clockReceived(nil, now: world.now)
    heir.owner.wallOffsetMs += 7_200_000
    #expect(heir.owner.clock(now: world.now) == nil)
    if isTold { heir.owner.clockReceived(owner.owner.clock(now: world.now), now: world.now) }
    let id = makeSoft(lifetimeMs: 3_600_000)
    world.give(Self.slot, to: heir)
    world.settle()
    world.sleep(ms: 3_000)
    #expect(phase(id) == (isTold ? .active : .closed))
    // Once it counts, nobody's word changes that.
    let time = heir.owner.clock(now: world.now)
    heir.owner.clockReceived(5, now: world.now)
    #expect(heir.owner.clock(now: world.now) == (isTold ? time : 5))
  }

  @Test("A session that is read at another node than its owner's is in use")
  func usedElsewhere() throws {
    let (owner, other) = try twoNodes()
    let id = make(SessionOptions(idleTimeoutMs: 2_000))
    var told = 0
    for _ in 0..<50 {
      let ref = try #require(other.store.read(id, by: .anyone).ref)
      if other.owner.used(ref, now: world.now) {
        told += 1
        #expect(owner.owner.touch(id, by: .anyone, now: world.now).isDone)
      }
      world.sleep(ms: 100)
    }
    #expect(told >= 9 && told <= 11)
    let ref = try #require(owner.store.read(id, by: .anyone).ref)
    #expect(!owner.owner.used(ref, now: world.now))
  }

  @Test("A state that takes another's place needs room for what it's larger by")
  func principalRoom() throws {
    var limits = SessionWorld.limits
    limits.bytesPerPrincipalMax = 1_000
    let world = SessionWorld(limits: limits)
    let (ann, id) = (Principal(high: 1, low: 1), world.id(1))
    let long = [UInt8](repeating: 1, count: 900)
    #expect(world.ask(id, .create(SessionOptions(), name: [], state: long), by: ann).isDone)
    #expect(world.ask(id, .put(long), by: ann).isDone)
    #expect(world.ask(id, .put(long + long), by: ann).code == .principalFull)
    #expect(world.ask(id, .append(long), by: ann).code == .principalFull)
  }
}
