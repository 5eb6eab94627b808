import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// When an owner lends a session without an attachment, and for how long, in virtual time.
struct TimedLoanStories {
  /// An owner with one session, and two other nodes.
  private struct Scene {
    let world: SessionWorld
    let id: SessionID
    let owner: SessionOwner
    let readers: [NodeInstance]

    init(_ options: SessionOptions = .init(), limits: SessionLimits = SessionWorld.limits) throws {
      world = SessionWorld(limits: limits)
      id = world.id(1)
      let node: WorldNode = try #require(id.slot.flatMap(world.owner(of:)))
      owner = node.owner
      readers = world.nodes.filter { $0 !== node }.map {
        NodeInstance($0.identity.id, $0.identity.incarnation)
      }
      for node in world.nodes { node.owner.clockReceived(nil, now: world.now) }
      #expect(world.ask(id, .create(options, name: [], state: [])).isDone)
    }

    var isOpen: Bool { owner.store.read(id, by: .anyone).ref != nil }

    /// Returns whether the answer has a loan.
    func read(_ other: SessionID? = nil, at reader: Int = 0) -> Bool {
      let id: SessionID = other ?? id
      #expect(owner.read(id, by: .anyone, now: world.now).ref != nil)
      return owner.lender.lend(id, to: readers[reader], on: .read, stateBytesMax: 99, at: owner)
        != nil
    }

    func answerRecalls() {
      owner.lender.sendRecalls(atATime: 99) { holder, recalls in
        owner.lender.answered(Array(recalls), by: holder, at: owner)
        return true
      }
    }
  }

  @Test("A loan needs two reads in a row, by one node and of one version")
  func inRow() throws {
    let scene = try Scene()
    #expect([0, 1, 0, 1, 0].map { scene.read(at: $0) } == Array(repeating: false, count: 5))
    #expect(scene.world.ask(scene.id, .put([1])).isDone)
    #expect([0, 0].map { scene.read(at: $0) } == [false, true])
    #expect([1, 1, 1].map { scene.read(at: $0) } == [false, false, false])
    #expect(!scene.owner.lender.hasRecalls)
    #expect(scene.world.ask(scene.id, .close) == SessionOutcome(because: .lent))
  }

  @Test(
    "It is recalled after a minute, or an eighth of the idle time-out",
    arguments: [(UInt32(0), UInt64(60_000)), (3_600_000, 60_000), (8_000, 1_000)])
  func time(idleMs: UInt32, loanMs: UInt64) throws {
    let scene = try Scene(.init(idleTimeoutMs: idleMs))
    #expect([scene.read(), scene.read()] == [false, true])
    scene.world.sleep(ms: loanMs - 1)
    #expect(!scene.owner.lender.hasRecalls)
    scene.world.sleep(ms: 1)
    scene.answerRecalls()
    #expect(scene.owner.lender.count == 0)
    #expect(scene.read(), "the next read brings the next loan")
  }

  @Test("The idle time begins when the loan has ended, however late that is")
  func idleTime() throws {
    let scene = try Scene(.init(idleTimeoutMs: 8_000))
    #expect([scene.read(), scene.read()] == [false, true])
    scene.world.sleep(ms: 20_000)
    #expect(scene.isOpen && scene.owner.store.idleSince(scene.id) == nil)
    scene.answerRecalls()
    scene.world.sleep(ms: 7_900)
    #expect(scene.isOpen)
    scene.world.sleep(ms: 200)
    #expect(!scene.isOpen)
  }

  @Test("A recalled loan ends with its holder's lease, without waiting for a sweep")
  func deadHolder() throws {
    let scene = try Scene(.init(idleTimeoutMs: 8_000))
    #expect([scene.read(), scene.read()] == [false, true])
    scene.world.sleep(ms: 2_000)
    scene.world.propose(.declareDead(scene.readers[0].incarnation))
    scene.world.sleep(ms: 4_000)
    #expect(scene.isOpen && scene.owner.lender.count == 0)
    scene.world.sleep(ms: 8_000)
    #expect(!scene.isOpen)
  }

  @Test("A lifetime recalls it, and doesn't wait for its time")
  func lifetime() throws {
    let scene = try Scene(.init(lifetimeMs: 3_000))
    #expect([scene.read(), scene.read()] == [false, true])
    scene.world.sleep(ms: 3_000)
    scene.answerRecalls()
    scene.world.sleep(ms: 100)
    #expect(!scene.isOpen)
  }

  @Test("None is made for a short time-out, or a lifetime that waits")
  func none() throws {
    var soft = SessionOptions(lifetimeMs: 3_000)
    soft.isLifetimeSoft = true
    for scene in [try Scene(.init(idleTimeoutMs: 799)), try Scene(soft)] {
      #expect([scene.read(), scene.read(), scene.read()] == [false, false, false])
    }
  }

  @Test("The limit for the memory of sessions bounds their number")
  func bounded() throws {
    var limits: SessionLimits = SessionWorld.limits
    limits.memoryBytesMax = 1 << 20
    let scene = try Scene(limits: limits)
    for number: UInt64 in 2...600 {
      let id: SessionID = scene.world.id(number)
      #expect(scene.world.ask(id, .create(.init(), name: [], state: [])).isDone)
      _ = (scene.read(id), scene.read(id))
    }
    #expect(scene.owner.lender.count == 512)
  }
}
