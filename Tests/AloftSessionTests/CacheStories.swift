import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// What the read cache shows of an owner's sessions, in virtual time.
struct CacheStories {
  private let world = SessionWorld()
  private let home: WorldNode
  private let writer: ReadCacheWriter
  private let id: SessionID

  init() throws {
    id = world.id(1)
    home = try #require(world.owner(of: Slot(rawValue: 5)))
    writer = home.owner.makeReadCache()
    writer.serve(until: .max)
    for node in world.nodes { node.owner.clockReceived(nil, now: world.now) }
  }

  private func create(_ options: SessionOptions = SessionOptions()) {
    #expect(world.ask(id, .create(options, name: [], state: [1])).isDone)
    home.owner.cache(id)
    #expect(read()?.state == [1])
  }

  private func read(by user: Principal = .anyone) -> (summary: SessionSummary, state: [UInt8])? {
    var found: (SessionSummary, [UInt8])?
    _ = writer.cache.read(id, by: user, now: world.now) { found = ($0, Array($1)) }
    return found
  }

  @Test("Each write hides the copy until it is refreshed, and the end removes it")
  func writes() throws {
    create()
    #expect(read(by: Principal(high: 0, low: 1)) == nil)
    let operations: [SessionOperation] = [
      .append(Array(0..<200)), .put([]), .patch(["a": [1]]), .publish([1]),
      .acknowledge(through: 1), .setPhase(.suspended), .setIdleTimeout(milliseconds: 9_000),
      .setLifetime(milliseconds: 9_000, isFirm: true),
    ]
    for operation in operations {
      #expect(world.ask(id, operation).isDone && read() == nil)
      home.owner.refreshCache()
      let ref: SessionRef = try #require(home.store.find(id))
      #expect(read()?.summary == home.store.summary(ref) && read()?.state == home.store.state(ref))
    }
    #expect(world.ask(id, .close).isDone)
    home.owner.refreshCache()
    #expect(read() == nil && writer.core.count == 0)
  }

  @Test("Reads of the copy count as use, and a dormant session has none")
  func idle() {
    // A use in the millisecond in which the slot came would pass for one at its former owner.
    world.sleep(ms: 100)
    create(SessionOptions(idleTimeoutMs: 5_000))
    for _ in 0..<40 {
      world.sleep(ms: 500)
      #expect(read() != nil)
    }
    world.sleep(ms: 4_800)
    home.owner.cache(id)
    #expect(read() == nil && home.store.idleSince(id) != nil && home.owner.expiries == 0)
    world.sleep(ms: 400)
    #expect(read() == nil && home.owner.expiries == 1)
  }

  @Test("A firm lifetime ends the reads without the owner's help")
  func lifetime() {
    var options = SessionOptions(lifetimeMs: 1_000)
    options.isLifetimeFirm = true
    create(options)
    world.now += 999_000_000
    #expect(read() != nil)
    world.now += 1_000_000
    #expect(read() == nil)
  }

  @Test("A copy ends with its slot, and doesn't return with it")
  func moves() throws {
    create()
    world.give(Slot(rawValue: 5), to: try #require(world.nodes.first { $0 !== home }))
    world.catchUp(home)
    home.owner.cache(id)
    #expect(read() == nil)
    world.give(Slot(rawValue: 5), to: home)
    world.settle()
    #expect(read() == nil)
    home.owner.cache(id)
    #expect(read()?.state == [1])
  }

  @Test("A snapshot that replaces the store removes all copies")
  func snapshot() {
    create()
    home.owner.restore(SessionStore(limits: world.limits), now: world.now)
    #expect(read() == nil && writer.core.count == 0)
  }

  @Test("Nothing is read while a store may have lost entries")
  func doubt() {
    create()
    Partition(home.owner, seed: 1).isInDoubt = true
    #expect(read() == nil)
  }

  @Test("An unused copy stays only while its session is attached")
  func sweep() {
    create()
    let connection = SessionConnection(
      node: home.identity.id, incarnation: home.identity.incarnation, number: 1)
    _ = home.owner.attach(id, by: .anyone, connection, now: world.now)
    world.sleep(ms: 61_000)
    #expect(writer.core.count == 1)
    home.owner.detach(id, connection, now: world.now)
    world.sleep(ms: 100)
    #expect(writer.core.count == 0)
  }
}
