import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// A limit of memory that was chosen for format 4 holds the same sessions and events now.
struct UnchangedLimitStories {
  private static let limit: Int = 1 << 20

  /// One of the three owners' slots, in turn.
  private static func id(_ number: Int, in world: SessionWorld) -> SessionID {
    world.id(UInt64(number + 1), slot: UInt16(number % 3 * 8_000))
  }

  /// Fills nine topics as format 4 did, until they are at the limit or take so many bytes.
  private static func fillAndUpgrade(_ world: SessionWorld, to bytes: Int) throws -> [SessionID] {
    let rooms: [SessionID] = (0..<9).map { id($0, in: world) }
    let create: SessionOperation = .create(
      SessionWorld.topicOptions(), name: TopicName.prefix + [1], state: [])
    for room in rooms { try world.logInFormat4(room, create) }
    for key: Int in 1...1_000 where world.nodes[0].store.countedBytes < min(bytes, limit - 4_500) {
      let event = EventPublication(key: UInt64(key), events: [Array(repeating: 1, count: 4_000)])
      let publish: SessionOperation = .publishAll(EventPublication.body([event]))
      try world.logInFormat4(rooms[key % 9], publish)
    }
    try #require(world.nodes[0].store.countedBytes > min(bytes, limit) - 5_000)
    for node in world.nodes { try world.restart(node) }
    world.skip(seconds: 60)
    return rooms
  }

  @Test("An upgrade drops no event of a node that is full, or nearly", arguments: [95, 101])
  func upgrade(percent: Int) throws {
    let world: SessionWorld = .timed(memoryBytesMax: Self.limit)
    let rooms: [SessionID] = try Self.fillAndUpgrade(world, to: Self.limit * percent / 100)
    if percent < 100 {
      for key: UInt64 in 1...90 {
        #expect(world.publish(to: rooms[Int(key) % 9], key: key << 32).code == .done)
      }
    }
    for node in world.nodes { try world.restart(node) }
    world.skip(seconds: 60)
    #expect(rooms.allSatisfy { world.history(of: $0)?.first == 1 })
  }

  @Test("A publish that finds the memory full has other owners drop their oldest events")
  func shortage() throws {
    let world: SessionWorld = .timed(memoryBytesMax: Self.limit)
    let rooms: [SessionID] = [Self.id(0, in: world), Self.id(1, in: world)]
    for room in rooms { world.createTopic(room) }
    for _ in 0..<20 { try #require(world.publish(to: rooms[1], bytes: 50_000).isDone) }
    #expect(world.publish(to: rooms[0], bytes: 50_000).code == .notReady)
    world.sleep(ms: 500)
    #expect(world.publish(to: rooms[0], bytes: 50_000).code == .done)
    for room in rooms { world.expectAgreement(on: try #require(room.slot)) }
  }

  @Test("Sessions with keyed writes fill the limit by their states and 256 bytes each")
  func sizedMemory() {
    let limit: Int = 64 << 10
    let world: SessionWorld = .timed(nodes: 1, memoryBytesMax: limit)
    let part: [UInt8] = Array(repeating: 1, count: 25)
    for number in 1...UInt64(limit / 356) {
      let cart: SessionID = world.id(number)
      #expect(world.ask(cart, .create(SessionOptions(), name: [], state: []), key: 9).isDone)
      for key: UInt64 in 1...4 { #expect(world.ask(cart, .append(part), callersKey: key).isDone) }
    }
  }

  @Test("Keys that outlast their events refuse no publish, and displace no event")
  func keyedEvents() {
    let world: SessionWorld = .timed(nodes: 1, memoryBytesMax: 32 << 10)
    let rooms: [SessionID] = (1...4).map { world.id($0) }
    for room in rooms { world.createTopic(room, events: 16) }
    for key: Int in 0..<1_000 {
      #expect(world.publish(to: rooms[key % 4], key: UInt64(key + 1)).code == .done)
    }
    world.sleep(ms: 500)
    #expect(rooms.map(world.history) == Array(repeating: 235..<251, count: 4))
    #expect(world.publish(to: rooms[0], key: 1).result.receipt.lastEvent == 1)
  }

  @Test("What doesn't count stops new sessions before the process is out of memory")
  func backstop() {
    let limit: Int = 32 << 10
    let world: SessionWorld = .timed(nodes: 1, memoryBytesMax: limit, spareBytesMin: 0)
    let create: SessionOperation = .create(SessionOptions(keysMax: 32), name: [], state: [])
    var number: UInt64 = 1
    while world.ask(world.id(number), create).isDone {
      for key: UInt64 in 1...32 { _ = world.ask(world.id(number), .put([]), callersKey: key) }
      number += 1
    }
    #expect((3 * limit..<4 * limit).contains(world.nodes[0].store.totalBytes))
  }
}
