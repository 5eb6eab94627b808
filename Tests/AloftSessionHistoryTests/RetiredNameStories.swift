import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// A name keeps its event numbers for a day after its tombstone is due, and nothing else shows.
struct RetiredNameStories {
  private static let ann: Principal = Principal(high: 1, low: 1)
  private static let hourNs: UInt64 = 3_600_000_000_000
  private static let create: SessionOperation = .create(SessionOptions(), name: [7], state: [])

  private func makeWorld(_ limits: SessionLimits = SessionWorld.limits) -> SessionWorld {
    SessionWorld(nodes: 2, limits: limits)
  }

  private func ownerNode(_ world: SessionWorld) throws -> WorldNode {
    try #require(world.owner(of: Slot(rawValue: 5)))
  }

  /// Creates a session, publishes two events and closes it.
  private func live(_ world: SessionWorld, _ id: SessionID, as create: SessionOperation = create) {
    for operation in [create, .publish([1]), .publish([2]), .close] {
      #expect(world.ask(id, operation, by: Self.ann).isDone)
    }
  }

  /// The number of the first event of a new session with that name.
  private func firstNumber(_ world: SessionWorld, _ id: SessionID) -> UInt64 {
    #expect(world.ask(id, Self.create).code == .done)
    return world.ask(id, .publish([3])).result.event
  }

  @Test("The numbers continue for a day, however often the owner changes", arguments: [23, 25])
  func retention(hours: Int) throws {
    let world: SessionWorld = makeWorld()
    live(world, world.id(1))
    world.sleep(ms: 6_000)
    for hour in 0..<hours {
      world.give(Slot(rawValue: 5), to: world.nodes[hour % 2])
      world.sleep(ms: 200)
      world.now += Self.hourNs
      world.sleep(ms: 200)
    }
    #expect(world.nodes.allSatisfy { $0.store.count == (hours < 24 ? 1 : 0) })
    #expect(firstNumber(world, world.id(1)) == (hours < 24 ? 3 : 1))
  }

  @Test("It looks like an unused name, also after a snapshot", arguments: [false, true])
  func invisible(isRestored: Bool) throws {
    let world: SessionWorld = makeWorld()
    let (id, owner) = (world.id(1), try ownerNode(world).owner)
    live(world, id)
    owner.reportsNews = true
    world.sleep(ms: 6_000)
    if isRestored {
      var restorer = SessionRestorer(limits: world.limits)
      owner.store.beginSnapshot()
      while let piece: [UInt8] = owner.store.nextPiece() {
        try piece.withUnsafeBytes { try restorer.take($0) }
      }
      owner.restore(try restorer.finish(), now: world.now)
      world.sleep(ms: 6_000)
    }
    #expect(owner.nextNews() == nil && owner.expiries == 0)
    for principal in [Self.ann, .anyone] {
      #expect(world.ask(id, .put([1]), by: principal) == SessionOutcome(.unknown))
      #expect(owner.read(id, by: principal, now: world.now).refusal == .unknown)
      for store in world.nodes.map(\.store) {
        let events = store.follow(id, by: principal, from: 1, version: 0, upTo: .oneMessage)
        #expect(events == .refused(SessionOutcome(.unknown)))
        #expect(store.count(principal: principal) == 0 && store.bytes(principal: principal) == 0)
        #expect(store.totalBytes == 0 && store.count == store.tombstones)
      }
    }
    #expect(firstNumber(world, id) == 3)
    #expect(owner.store.totalBytes > 256)
  }

  @Test("Requests that wait behind the retirement are answered as after a removal")
  func overlapping() throws {
    let world: SessionWorld = makeWorld()
    let (id, owner) = (world.id(1), try ownerNode(world).owner)
    live(world, id)
    world.now += 6_000_000_000
    _ = owner.tick(now: world.now)
    #expect(owner.pendingOperations == 2)
    for operation in [.put([1]), Self.create, .publish([3])] {
      let request = SessionRequest(id: id, principal: Self.ann, operation: operation)
      #expect(owner.submit(request, token: 1, now: world.now) == nil)
    }
    world.settle()
    let outcomes: [SessionOutcome] = (0..<3).compactMap { _ in owner.nextAnswer()?.outcome }
    #expect(outcomes.map(\.code) == [.unknown, .done, .done] && outcomes.last?.result.event == 3)
  }

  @Test("Each retirement is one entry, which means the same to the plain model")
  func entries() throws {
    var limits: SessionLimits = SessionWorld.limits
    limits.entryOperationsMax = 3
    let world: SessionWorld = makeWorld(limits)
    for number in 1...UInt64(9) { live(world, world.id(number)) }
    world.sleep(ms: 6_000)
    var plain = PlainSessions()
    for (position, entry) in world.log.enumerated() {
      _ = plain.apply(index: UInt64(position + 1), entry: entry)
      #expect(plain.sessions.values.allSatisfy { $0.principal == Self.ann || $0.phase == .closed })
    }
    #expect(plain.sessions.count == 9)
    #expect(world.nodes.allSatisfy { $0.store.plain == plain.sessions })
  }

  @Test("Sessions without a name or without events leave nothing")
  func notNeeded() {
    let world: SessionWorld = makeWorld()
    live(world, world.id(1), as: .create(SessionOptions(), name: [], state: []))
    for operation in [Self.create, .close] { #expect(world.ask(world.id(2), operation).isDone) }
    world.sleep(ms: 6_000)
    #expect(world.nodes.allSatisfy { $0.store.count == 0 })
  }

  @Test("They have a bound of their own, and take no session's room", arguments: [false, true])
  func bounded(isMemoryScarce: Bool) {
    var limits: SessionLimits = SessionWorld.limits
    if isMemoryScarce { limits.memoryBytesMax = 32 * 256 } else { limits.sessionsMax = 32 }
    func capacity(_ world: SessionWorld) -> Int {
      (100..<UInt64(200)).count { world.ask(world.id($0), Self.create).isDone }
    }
    let world: SessionWorld = makeWorld(limits)
    for number in 1...UInt64(9) { live(world, world.id(number)) }
    world.sleep(ms: 6_000)
    #expect(world.nodes.allSatisfy { $0.store.count == 2 })
    #expect(capacity(world) == capacity(makeWorld(limits)))
  }
}
