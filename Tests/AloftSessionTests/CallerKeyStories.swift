import AloftMembership
import AloftSession
import SessionSupport
import TestSupport
import Testing

/// The idempotency keys of callers: their kinds, their time and their limits.
struct CallerKeyStories {
  private struct Write: Hashable {
    let kind: Int
    let key: UInt64
  }

  private static func session(in world: SessionWorld, isStrict: Bool = false) -> SessionID {
    var options = SessionOptions(outboxEventsMax: .max, keysMax: 2)
    options.isStrict = isStrict
    #expect(world.ask(world.id(1), .create(options, name: [], state: [])).isDone)
    return world.id(1)
  }

  /// Writes with so many new keys from that one on, and returns how many have succeeded.
  private static func flood(_ world: SessionWorld, _ id: SessionID, _ keys: Range<UInt64>) -> Int {
    let owner: SessionOwner = world.nodes[0].owner
    var done: Int = 0
    for key in keys {
      var request = SessionRequest(id: id, principal: .anyone, key: key, operation: .put([]))
      request.hasCallersKey = true
      _ = owner.submit(request, token: 0, now: world.now)
      guard key % 1_024 == 0 || key == keys.last else { continue }
      world.settle()
      while let answer: SessionAnswer = owner.nextAnswer() { done += answer.outcome.isDone ? 1 : 0 }
    }
    return done
  }

  @Test(
    "With all kinds of writes, restarts, time and formats, none is dropped or done twice",
    .slowInDebug,
    arguments: 1...4, [(false, 400), (true, 400), (false, 200), (true, 200), (false, 0)])
  func model(seed: UInt64, way: (isStrict: Bool, switchingAt: Int)) throws {
    let world: SessionWorld = .timed(seed: seed)
    let id: SessionID = Self.session(in: world, isStrict: way.isStrict)
    var known: [Write: (value: UInt8, outcome: SessionOutcome, at: UInt64, isExact: Bool)] = [:]
    var forgotten: Int = 0
    for step in 0..<400 {
      if world.random.chance(2) { try world.restart(world.nodes[world.random.below(3)]) }
      if world.random.chance(3) { world.skip(seconds: UInt64(world.random.below(300))) }
      let isExact: Bool = step >= way.switchingAt
      for node in world.nodes {
        node.owner.entryForm = isExact ? EntryForm.eighth : EntryForm.fifth
      }
      let write = Write(kind: world.random.below(4), key: UInt64(1 + world.random.below(20)))
      let value = UInt8(1 + world.random.below(2))
      // A list of fields stays one whatever is written.
      let field: [UInt8] = SessionField.state([SessionField(name: [value], value: [])])
      let operation: SessionOperation =
        [.put(field), .append(field), .patch(["a": [value]]), .publish(field)][write.kind]
      let before: [SlotImage] = world.nodes[0].store.image(of: try #require(id.slot))
      let outcome: SessionOutcome = world.ask(id, operation, callersKey: write.key)
      let hasEffect: Bool = world.nodes[0].store.image(of: try #require(id.slot)) != before
      #expect(hasEffect == (outcome.code == .done))
      if outcome.code == .done {
        let age: UInt64? = known[write].map { (world.now - $0.at) / 1_000_000_000 }
        #expect(age ?? .max >= Upkeep.keySecondsMax)
        forgotten += age == nil ? 0 : 1
        known[write] = (value, outcome, world.now, isExact)
        continue
      }
      let first = try #require(known[write])
      let isCompared: Bool = way.isStrict || first.isExact
      #expect(outcome.code == (isCompared && first.value != value ? .exists : .repeated))
      if write.kind < 3 { #expect(outcome.version == first.outcome.version) }
      if write.kind == 3, outcome.isDone { #expect(outcome.result == first.outcome.result) }
    }
    #expect(forgotten > 0)
    world.expectAgreement(on: try #require(id.slot))
  }

  @Test(
    "A closed session keeps the key of its creation for ten minutes, also through restarts",
    arguments: [false, true])
  func lateCreation(isRestarted: Bool) throws {
    let world: SessionWorld = .timed()
    let create: SessionOperation = .create(SessionOptions(), name: [], state: [1])
    let (id, other, key): (SessionID, SessionID, UInt64) =
      (world.id(1), world.id(2), CreationKey.make(7))
    let first: SessionOutcome = world.ask(id, create, callersKey: key)
    #expect(first.code == .done && world.ask(id, .close).isDone)
    #expect(world.ask(other, create).isDone && world.ask(other, .close, callersKey: 7).isDone)
    if isRestarted { for node in world.nodes { try world.restart(node) } }

    // The owners tick throughout, so that no outage protects the key.
    world.sleep(ms: (Upkeep.keySecondsMax - 20) * 1_000)
    #expect(world.nodes[0].store.find(other) == nil)
    let late: SessionOutcome = world.ask(id, create, callersKey: key)
    #expect(late.code == .repeated && late.version == first.version)
    #expect(world.ask(id, .put([2])).code == .closed)
    world.sleep(ms: 120_000)
    #expect(world.nodes[0].store.find(id) == nil)
    world.expectAgreement(on: try #require(id.slot))
  }

  @Test("The key of a closed session's creation outlasts many other keys", .slowInDebug)
  func lateCreationAmongManyKeys() {
    let world: SessionWorld = .timed(nodes: 1)
    let create: SessionOperation = .create(SessionOptions(), name: [], state: [1])
    #expect(world.ask(world.id(1), create, callersKey: CreationKey.make(7)).isDone)
    #expect(Self.flood(world, world.id(1), 1..<9_000) == 8_999)
    #expect(world.ask(world.id(1), .close).isDone)
    world.sleep(ms: (Upkeep.keySecondsMin - 10) * 1_000)
    #expect(world.ask(world.id(1), create, callersKey: CreationKey.make(7)).code == .uncertain)
    #expect(world.ask(world.id(1), .put([2])).code == .closed)
  }

  @Test(
    "A repetition without a result is uncertain, and a new key without room is refused",
    .slowInDebug
  )
  func limits() throws {
    let world: SessionWorld = .timed(nodes: 1, keyRunsMax: 35)
    let id: SessionID = Self.session(in: world)
    let done: Int = Self.flood(world, id, 1..<160_000)
    #expect((35 * 4_096..<38 * 4_096).contains(done))
    #expect(world.nodes[0].store.callerKeys.bytes < 2 << 20)
    for isRestarted in [false, true] {
      if isRestarted { try world.restart(world.nodes[0]) }
      for key: UInt64 in stride(from: 1, to: 35 * 4_096, by: 997) {
        #expect(world.ask(id, .put([1]), callersKey: key).reason == .outcomeForgotten)
      }
    }
    #expect(world.ask(id, .put([]), callersKey: UInt64(done)).code == .repeated)
    world.skip(seconds: Upkeep.keySecondsMin - 10)
    #expect(world.ask(id, .put([1]), callersKey: 1 << 40).reason == .keysFull)
    #expect(world.ask(id, .put([1])).code == .done)
    world.skip(seconds: 60)
    #expect(world.ask(id, .put([1]), callersKey: 1 << 40).code == .done)
    world.skip(seconds: 2 * Upkeep.keySecondsMax)
    #expect(world.nodes[0].store.callerKeys.bytes < 256)
    #expect(world.ask(id, .put([1]), callersKey: 1 << 40).code == .repeated)
  }

  @Test("One session takes any number of keys", .slowInDebug)
  func many() {
    let world: SessionWorld = .timed(nodes: 1, memoryBytesMax: 4 << 20)
    #expect(Self.flood(world, Self.session(in: world), 1..<540_001) == 540_000)
  }

  @Test("Keys take what is free and a quarter of the limit more, and sessions can still be created")
  func share() {
    let world: SessionWorld = .timed(nodes: 1, memoryBytesMax: 256 << 10, spareBytesMin: 0)
    #expect((5_000..<6_500).contains(Self.flood(world, Self.session(in: world), 1..<20_000)))
    #expect(world.nodes[0].store.callerKeys.bytes < 1 << 19)
    #expect(world.ask(world.id(2), .create(SessionOptions(), name: [], state: [])).isDone)
    #expect(world.ask(world.id(2), .put([]), callersKey: 1).code == .done)
  }

  @Test("After an outage of any length, a caller has a minute to repeat its write")
  func outage() {
    let world: SessionWorld = .timed(nodes: 1)
    let id: SessionID = Self.session(in: world)
    #expect(Self.flood(world, id, 1..<10) == 9)
    world.nodes[0].owner.noteOutages(now: world.now)
    world.now += 3_600_000_000_000
    world.nodes[0].owner.noteOutages(now: world.now)
    world.skip(seconds: 50)
    #expect(world.ask(id, .put([]), callersKey: 1).code == .repeated)
    world.skip(seconds: 20)
    #expect(world.ask(id, .put([]), callersKey: 1).code == .done)
  }

  @Test("A key of format 4 is known as a caller's, and a caller's key as a plain one")
  func upgrade() throws {
    let world: SessionWorld = .timed(nodes: 1)
    let id: SessionID = Self.session(in: world)
    try world.logInFormat4(id, .append([1]), key: 1)
    let first = UInt64(world.log.count) << 16 | 1
    try world.restart(world.nodes[0])
    #expect(world.ask(id, .append([1]), callersKey: 1) == .init(.repeated, version: first))
    #expect(world.ask(id, .publish([1]), callersKey: 1).code == .done)
    #expect(world.ask(id, .append([2]), callersKey: 2).code == .done)
    #expect(world.ask(id, .append([2]), key: 2).code == .repeated)
  }

  @Test(
    "A strict session's key from format 7 accepts a set in another order, and a new one doesn't")
  func formerCoder() {
    let world: SessionWorld = .timed(nodes: 1)
    let id: SessionID = Self.session(in: world, isStrict: true)
    func publish(_ json: String, key: UInt64) -> SessionOutcome {
      world.ask(id, .publish(Array(json.utf8)), callersKey: key)
    }
    world.nodes[0].owner.entryForm = EntryForm.fifth
    #expect(publish(#"{"a":[2,1]}"#, key: 1).isDone && publish(#"{"a":1}"#, key: 2).isDone)
    world.nodes[0].owner.entryForm = EntryForm.eighth
    let repetition: SessionOutcome = publish(#"{"a":[1,2]}"#, key: 1)
    #expect(repetition.code == .repeated && repetition.result.event == 1)
    #expect(publish(#"{"a":2}"#, key: 2).code == .exists)
    #expect(publish("[2,1]", key: 3).isDone && publish("[1,2]", key: 3).code == .exists)
  }

  @Test("The stored fingerprints of format 8 never change")
  func storedFingerprints() throws {
    let world: SessionWorld = .timed(nodes: 1)
    let id: SessionID = Self.session(in: world)
    #expect(world.ask(id, .append([1, 2, 3]), callersKey: 1).isDone)
    #expect(world.log.last?[1] == 8)
    let image: SlotImage = world.nodes[0].store.image(of: try #require(id.slot))[0]
    let fingerprint: [UInt8] = [0xFC, 0x77, 0x40, 0x45]
    #expect(image.bytes.indices.contains { image.bytes[$0...].starts(with: fingerprint) })
    let events: UInt32 = KeyFingerprint.make(.events, [[1, 2, 3]], nil)
    #expect(KeyFingerprint.exact(events) == 0xD6AD_1FF8)
  }

  @Test("A topic keeps a key as long as its event, and for its time when the event is gone")
  func topic() throws {
    let world: SessionWorld = .timed()
    let id: SessionID = world.id(1)
    world.createTopic(id, events: 2)
    for key: UInt64 in 1...50 { #expect(world.publish(to: id, key: key).code == .done) }
    for node in world.nodes { try world.restart(node) }
    world.skip(seconds: Upkeep.keySecondsMin)
    let first = PublicationReceipt(count: 1, lastEvent: 1)
    #expect(world.publish(to: id, key: 1).result.receipt == first)
    world.skip(seconds: Upkeep.keySecondsMax)
    #expect(world.nodes[0].store.callerKeys.bytes == 0)
    #expect(world.publish(to: id, key: 50).code == .repeated)
    world.expectAgreement(on: try #require(id.slot))
  }
}
