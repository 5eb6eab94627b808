import AloftMembership
import AloftSession
import SessionSupport
import TestSupport
import Testing

/// What owners do by themselves: histories give way and age, and the last use of logins is stored.
struct UpkeepStories {
  private static let limit: Int = 1 << 20

  /// One of the three owners' slots, in turn.
  private static func id(_ number: Int, in world: SessionWorld) -> SessionID {
    world.id(UInt64(number + 1), slot: UInt16(number % 3 * 8_000))
  }

  private static func logIn(_ number: Int, _ world: SessionWorld) -> SessionOutcome {
    let create: SessionOperation = .create(
      SessionOptions(), name: [], state: .init(repeating: 0, count: 744))
    return world.ask(id(1_000 + number, in: world), create)
  }

  @Test("The oldest events of all owners give way, and only when memory is short")
  func pressure() throws {
    let world: SessionWorld = .timed(memoryBytesMax: Self.limit)
    let rooms: [SessionID] = (0..<9).map { Self.id($0, in: world) }
    for room in rooms {
      world.createTopic(room)
      for _ in 0..<10 { world.publish(to: room, bytes: 9_000) }
    }
    world.skip(seconds: 365 * 86_400)
    #expect(rooms.map(world.history) == Array(repeating: 1..<11, count: 9))
    for number in 0..<400 { try #require(Self.logIn(number, world).isDone) }
    world.sleep(ms: 500)
    let counts: [Int] = rooms.map { world.history(of: $0)?.count ?? -1 }
    #expect(
      counts == counts.sorted() && counts.prefix(3) == [0, 0, 0]
        && counts[5...] == [10, 10, 10, 10])
    #expect(
      world.nodes.reduce(0) { $0 + Int($1.owner.upkeep.evictedEvents) } == 90 - counts.reduce(0, +))
    #expect(world.nodes[0].store.countedBytes <= Self.limit * 7 / 8)
    for room in rooms { world.expectAgreement(on: try #require(room.slot)) }
  }

  @Test("Sessions get all of the limit, and topics still take events then")
  func full() {
    let world: SessionWorld = .timed(memoryBytesMax: Self.limit)
    let room: SessionID = Self.id(0, in: world)
    world.createTopic(room)
    for _ in 0..<100 { world.publish(to: room, bytes: 9_000) }
    var count: Int = 0
    while Self.logIn(count, world).isDone {
      count += 1
      if count % 50 == 0 { world.sleep(ms: 100) }
    }
    #expect(count >= Self.limit / 1_000 - 2 && Self.logIn(count, world).code == .busy)
    for _ in 0..<100 {
      world.sleep(ms: 100)
      #expect(world.publish(to: room, bytes: 2_000).code == .done)
    }
    #expect(world.nodes[0].store.countedBytes < Self.limit + Self.limit / 16)
  }

  @Test("The states of topics leave half of the limit to sessions, and can always shrink")
  func states() {
    let world: SessionWorld = .timed(memoryBytesMax: Self.limit)
    func write(_ number: Int, bytes: Int?) -> SessionOutcome {
      var publication = EventPublication(key: UInt64(world.random.below(.max)), events: [[1]])
      publication.change = TopicChange(.patch(["a": bytes.map { Array(repeating: 0, count: $0) }]))
      return world.ask(Self.id(number, in: world), EventPublication.topicWrite([publication]))
    }
    for number in 0..<12 {
      world.createTopic(Self.id(number, in: world))
      #expect(write(number, bytes: 100_000).code == (number < 5 ? .done : .busy))
    }
    #expect((0..<500).allSatisfy { Self.logIn($0, world).isDone })
    #expect(write(0, bytes: 100_000).isDone && write(0, bytes: nil).isDone)
    #expect(write(5, bytes: 90_000).isDone && write(6, bytes: 90_000).reason == .statesFull)
  }

  @Test("A login isn't refused for histories whose owners haven't dropped them yet")
  func foreignHistories() {
    let world: SessionWorld = .timed(memoryBytesMax: Self.limit)
    let owner: SessionOwner = world.nodes[0].owner
    world.createTopic(Self.id(1, in: world))
    for _ in 0..<100 { world.publish(to: Self.id(1, in: world), bytes: 9_000) }
    #expect((0..<900).allSatisfy { Self.logIn($0, world).isDone })
    #expect(owner.store.countedBytes > Self.limit * 3 / 2)
  }

  @Test("Many events that are old at once are dropped some thousands at a time", .slowInDebug)
  func gradual() throws {
    let world: SessionWorld = .timed(nodes: 1)
    let rooms: [SessionID] = (0..<10).map { world.id($0 + 1) }
    for room in rooms {
      world.createTopic(room, events: .max, ageSeconds: 60)
      let batch: [EventPublication] = (1...5_000).map { EventPublication(key: $0, events: [[]]) }
      #expect(world.ask(room, EventPublication.topicWrite(batch)).isDone)
    }
    world.now += 100_000_000_000
    for left in stride(from: 50_000 - 8_192, through: -8_192, by: -8_192) {
      world.sleep(ms: 100)
      #expect(rooms.compactMap(world.history).reduce(0) { $0 + $1.count } == max(0, left))
    }
  }

  @Test("Empty topics give way too, unless they have a state or chosen options")
  func emptyTopics() {
    let world: SessionWorld = .timed(memoryBytesMax: Self.limit)
    let kept: [SessionID] = [Self.id(2_000, in: world), Self.id(2_001, in: world)]
    for id in kept { world.createTopic(id, idleMs: 40 * 86_400_000) }
    #expect(world.ask(kept[0], TopicConfiguration(idleTimeoutMs: 30 * 86_400_000).operation).isDone)
    var stateful = EventPublication(key: 1, events: [[]])
    stateful.change = TopicChange(state: [1])
    #expect(world.ask(kept[1], EventPublication.topicWrite([stateful])).isDone)
    var count: Int = kept.count
    while world.createTopic(Self.id(2_000 + count, in: world), idleMs: 40 * 86_400_000).isDone {
      count += 1
    }
    for number in 0..<800 {
      #expect(Self.logIn(number, world).isDone)
      if number % 100 == 0 { world.skip(seconds: 10) }
    }
    #expect(world.nodes[0].store.histories.topicCount < count / 2)
    #expect(kept.allSatisfy { world.history(of: $0) != nil })
  }

  @Test(
    "Events are dropped at their age, also after a restart, and those of format 4 once it is set")
  func age() throws {
    let world: SessionWorld = .timed()
    let (old, new): (SessionID, SessionID) = (world.id(1), world.id(2))
    let create: SessionOperation = .create(
      SessionWorld.topicOptions(), name: TopicName.prefix + [1], state: [])
    try world.logInFormat4(old, create)
    let body: [UInt8] = EventPublication.body([EventPublication(key: 1, events: [[1], [2]])])
    try world.logInFormat4(old, .publishAll(body))
    for node in world.nodes { try world.restart(node) }
    #expect(
      world.createTopic(old.twin).code == .exists && world.ask(world.id(3), create).code == .exists)
    world.createTopic(new, ageSeconds: 3_600)
    for _ in 0..<3 {
      world.publish(to: new)
      world.skip(seconds: 1_500)
    }
    #expect(world.history(of: new) == 2..<4 && world.history(of: old) == 1..<3)
    let history = TopicConfiguration.History(events: 10, bytes: 10, ageSeconds: 1_000)
    #expect(world.ask(old.twin, TopicConfiguration(history: history).operation).isDone)
    for node in world.nodes { try world.restart(node) }
    world.skip(seconds: 900)
    #expect(world.history(of: new) == 3..<4 && world.history(of: old) == 1..<3)
    world.skip(seconds: 1_500)
    #expect(world.history(of: new) == 4..<4 && world.history(of: old) == 3..<3)
    #expect(world.nodes[0].store.histories.bytes == 0)
    #expect(world.ask(old.twin, .close).isDone && world.ask(new, .close).isDone)
    world.sleep(ms: 6_000)
    #expect(world.nodes.allSatisfy { $0.store.totalBytes == 0 })
  }

  @Test("A login's last use survives its owner, at one write in a quarter of an hour")
  func lastUse() throws {
    let world: SessionWorld = .timed(nodes: 1)
    let (id, user): (SessionID, Principal) = (world.id(1), Principal(high: 1, low: 1))
    let options = SessionOptions(idleTimeoutMs: 14 * 86_400_000)
    func times() throws -> (created: UInt64, used: UInt64) {
      let (owner, ref) = (world.nodes[0].owner, try #require(world.nodes[0].store.find(id)))
      let found: SessionDescription? = owner.description(of: ref).withUnsafeBytes {
        SessionDescription(SessionView(owner.store.summary(ref), $0))
      }
      return try (#require(found).createdAtMs, #require(found).usedAtMs)
    }
    world.sleep(ms: 100)
    let createdAtMs: UInt64? = world.nodes[0].owner.clock(now: world.now)
    #expect(world.ask(id, .create(options, name: [], state: []), by: user).isDone)
    let entries: Int = world.log.count
    for _ in 0..<50 {
      world.skip(seconds: 60)
      #expect(world.nodes[0].owner.touch(id, by: user, now: world.now).isDone)
    }
    let usedAtMs: UInt64 = try #require(world.nodes[0].owner.clock(now: world.now))
    #expect(try times() == (createdAtMs, usedAtMs))
    #expect(world.log.count - entries == 3)
    for _ in 0..<20 { world.skip(seconds: 60) }
    try world.restart(world.nodes[0])
    for _ in 0..<20 { world.skip(seconds: 60) }
    #expect(try times() == (createdAtMs, usedAtMs))
  }

  @Test("The sweep for last uses visits a bounded part at a tick, and rests while nothing is used")
  func idleSweep() {
    let world: SessionWorld = .timed(nodes: 1)
    let owner: SessionOwner = world.nodes[0].owner
    func user(_ number: UInt64) -> Principal { Principal(high: number, low: number << 32) }
    world.sleep(ms: 100)
    for number: UInt64 in 1...600 {
      let create: SessionOperation = .create(SessionOptions(idleTimeoutMs: 0), name: [], state: [])
      #expect(world.ask(world.id(number), create, by: user(number)).isDone)
    }
    for _ in 0..<2 {
      for _ in 0..<20 { world.skip(seconds: 60) }
      let swept: Int = owner.upkeep.sweptRecords
      for _ in 0..<20 { world.skip(seconds: 60) }
      #expect(owner.upkeep.sweptRecords == swept)
      let entries: Int = world.log.count
      #expect(owner.touch(world.id(600), by: user(600), now: world.now).isDone)
      world.sleep(ms: 100)
      #expect(owner.upkeep.sweptRecords == swept + 256)
      world.sleep(ms: 200)
      #expect(world.log.count == entries + 1)
    }
  }

  @Test("An attachment is a use that the sweep keeps storing, although no request comes")
  func attachedSweep() {
    let world: SessionWorld = .timed(nodes: 1)
    let node: WorldNode = world.nodes[0]
    let user = Principal(high: 1, low: 1)
    let create: SessionOperation = .create(SessionOptions(idleTimeoutMs: 0), name: [], state: [])
    world.sleep(ms: 100)
    #expect(world.ask(world.id(1), create, by: user).isDone)
    let connection = SessionConnection(
      node: node.identity.id, incarnation: node.identity.incarnation, number: 1)
    #expect(node.owner.attach(world.id(1), by: user, connection, now: world.now).ref != nil)
    // This pass comes within a second of the creation, and finds nothing to store.
    world.sleep(ms: 100)
    let entries: Int = world.log.count
    for _ in 0..<50 { world.skip(seconds: 60) }
    #expect(world.log.count - entries == 3)
  }

  @Test("A topic's operation that is cut short changes nothing")
  func malformed() throws {
    let world: SessionWorld = .timed(nodes: 1)
    let id: SessionID = world.id(1)
    world.createTopic(id)
    var publication = EventPublication(key: 1, events: [[1]])
    publication.change = TopicChange(.patch(["a": [1]]))
    publication.condition = TopicCondition(salt: 1, TopicCursor(epoch: 1, number: 0))
    let history = TopicConfiguration.History(events: 1, bytes: 1, ageSeconds: 1)
    let before: [SlotImage] = world.nodes[0].store.image(of: try #require(id.slot))
    for case .encoded(let kind, let body) in [
      EventPublication.topicWrite([publication]),
      TopicConfiguration(history: history, idleTimeoutMs: 1).operation,
    ] {
      for length in body.indices {
        #expect(world.ask(id, .encoded(kind, Array(body.prefix(length)))).code == .malformed)
      }
    }
    #expect(world.nodes[0].store.image(of: try #require(id.slot)) == before)
  }
}
