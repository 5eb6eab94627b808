import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// A node replays ``StoredLogs``, raises the format and serves. Each entry keeps the meaning of its
/// format.
struct StoredLogStories {
  private static let ann: Principal = .init(high: 1, low: 1)

  private let world: SessionWorld = .init(nodes: 0)

  private func replay(_ format: UInt8) throws {
    world.log = StoredLogs.entries(ofFormat: format)
    let node = WorldNode(world, .none)
    world.catchUp(node)
    #expect(node.verdicts.count == world.log.count - 1)
    let founder: Member = try #require(world.cluster.members.first)
    node.identity = NodeIdentity(
      cluster: world.cluster.cluster, id: founder.id, incarnation: founder.incarnation)
    // The founding was the first birth.
    (world.nodes, world.births) = ([node], 1)
    world.admit(founder.name, former: node.identity)
    world.propose(.raiseForms(Forms.newest, base: world.cluster.epoch, []))
    world.spread()
    (node.owner.isAccepting, node.owner.voters) = (true, 3)
    world.settle()
    world.sleep(ms: 600)
  }

  /// Its phase, the number of its first event, and its events.
  private func session(_ number: UInt64) -> String? {
    let store: SessionStore = world.nodes[0].store
    return store.find(world.id(number)).map {
      "\(store.summary($0).phase) \(store.summary($0).firstEvent) \(store.events($0).events)"
    }
  }

  @Test(
    "Expiry drops the events, except at the end of a firm lifetime", arguments: StoredLogs.formats)
  func expiry(format: UInt8) throws {
    try replay(format)
    #expect(session(1) == "closed 2 []")
    #expect(session(2) == (format < 4 ? nil : "closed 1 [[1]]"))
  }

  @Test("A close drops the events in format 1 alone", arguments: StoredLogs.formats)
  func close(format: UInt8) throws {
    try replay(format)
    #expect(session(3) == (format == 1 ? "closed 2 []" : "closed 1 [[1]]"))
  }

  @Test(
    "A name's next session inherits keys and numbers after format 1", arguments: StoredLogs.formats)
  func reuse(format: UInt8) throws {
    try replay(format)
    #expect(session(4) == (format == 1 ? "active 1 [[2]]" : "active 2 [[2]]"))
    let repetition: SessionOutcome = world.ask(world.id(4), .close, key: 9, by: Self.ann)
    #expect(repetition.code == (format == 1 ? .done : .repeated))
  }

  @Test("Format 1 counts the events' lengths against the outbox", arguments: StoredLogs.formats)
  func outbox(format: UInt8) throws {
    try replay(format)
    #expect(session(5) == "active 1 [[1, 1, 1, 1]\(format == 1 ? "" : ", [2, 2, 2, 2]")]")
  }

  @Test("Keys of events have their own versions after format 1", arguments: StoredLogs.formats)
  func keys(format: UInt8) throws {
    try replay(format)
    let (id, owner): (SessionID, SessionOwner) = (world.id(6), world.nodes[0].owner)
    #expect(session(6) == "active 2 [[2]]")
    let kept: SessionOutcome = world.ask(id, .publish([2]), key: 2, by: Self.ann)
    #expect(kept.code == .repeated && kept.result.event == 2)
    // Only those versions show that the first key was dropped since the session's creation.
    let request = SessionRequest(id: id, principal: Self.ann, key: 1, operation: .publish([1]))
    let dropped: SessionOutcome? = request.bytes.withUnsafeBytes {
      owner.submit(bytes: $0, repeatedSince: kept.version >> 16, token: 1, now: world.now)
    }
    #expect(dropped == (format == 1 ? nil : SessionOutcome(because: .unresolvable)))
  }

  @Test("In format 4 a topic has its name's ID, and takes over a session with that name")
  func namedTopics() throws {
    try replay(4)
    for number: UInt64 in [7, 8] {
      #expect(world.publish(to: world.id(number).twin).code == .done)
      #expect(session(number) == "active 1 [[1], [2], [7]]")
    }
  }

  @Test("In format 5 only what was created as a topic is one")
  func createdTopics() throws {
    try replay(5)
    #expect(world.publish(to: world.id(8)).code == .unknown)
    #expect(world.publish(to: world.id(9)).code == .done)
    #expect([7, 8, 9].map(session) == [nil, "active 1 []", "active 1 [[1], [2], [7]]"])
  }

  @Test("Below format 8 no request has a server, and what an owner writes has the time")
  func written() throws {
    try replay(1)
    let owner: SessionOwner = world.nodes[0].owner
    owner.formatVersion = Forms.messaging
    #expect(owner.server(of: world.id(5)) == nil)
    owner.formatVersion = Forms.exact
    #expect(owner.server(of: world.id(5)) == owner.identity.id)
    #expect(world.ask(world.id(5), .put([1]), by: Self.ann).isDone)
    let header: SessionEntryHeader? = try world.log.last?.withUnsafeBytes {
      try SessionEntryHeader(entry: $0)
    }
    #expect(header?.form == EntryForm.eighth && header?.timeMs != 0)
  }
}
