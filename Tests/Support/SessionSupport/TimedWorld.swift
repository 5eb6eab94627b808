import AloftMembership
import AloftSession
import Testing

/// What some stories need of a world: clocks, topics, and restarts from snapshots.
extension SessionWorld {
  package static func timed(
    seed: UInt64 = 1, nodes: Int = 3, memoryBytesMax: Int = .max, spareBytesMin: Int? = nil,
    keyRunsMax: Int? = nil
  ) -> SessionWorld {
    var limits: SessionLimits = SessionWorld.limits
    if let keyRunsMax { limits.keyRunsMax = keyRunsMax }
    if let spareBytesMin { limits.spareBytesMin = spareBytesMin }
    (limits.memoryBytesMax, limits.queuedBytesMax) = (memoryBytesMax, 8 << 20)
    (limits.entryOperationsMax, limits.entryBytesMax) = (4_096, 256 << 10)
    let world = SessionWorld(seed: seed, nodes: nodes, limits: limits)
    for node in world.nodes { node.owner.clockReceived(nil, now: world.now) }
    return world
  }

  /// Logs a write as an owner of format 4 did. That owner must restart before it writes again.
  package func logInFormat4(_ id: SessionID, _ operation: SessionOperation, key: UInt64 = 0) throws
  {
    let node: WorldNode = try #require(id.slot.flatMap(owner(of:)))
    var writer = ByteWriter()
    SessionEntryHeader(
      origin: node.identity.id, incarnation: node.identity.incarnation,
      sequence: node.store.fence.sequence(of: node.identity.id) + 1, epoch: node.owner.epoch,
      operations: 1, form: EntryForm.fourth
    ).write(&writer)
    let request = SessionRequest(id: id, principal: .anyone, key: key, operation: operation)
    log.append(writer.take() + request.bytes)
    for node in nodes { catchUp(node) }
  }

  /// The same operations behind the header of a format below 5. Other entries stay as they are.
  package static func entry(_ bytes: [UInt8], inFormat format: UInt8) -> [UInt8] {
    guard var header = bytes.withUnsafeBytes({ try? SessionEntryHeader(entry: $0) }) else {
      return bytes
    }
    (header.form, header.timeMs) = (format, 0)
    var writer = ByteWriter()
    header.write(&writer)
    return writer.take() + bytes.dropFirst(SessionEntryHeader.byteCount)
  }

  /// Lets time pass in one step, and gives the owners some ticks.
  package func skip(seconds: UInt64) {
    now += seconds * 1_000_000_000
    sleep(ms: 1_500)
  }

  /// A write with a caller's own key.
  package func ask(_ id: SessionID, _ operation: SessionOperation, callersKey: UInt64)
    -> SessionOutcome
  {
    var request = SessionRequest(id: id, principal: .anyone, key: callersKey, operation: operation)
    request.hasCallersKey = true
    guard let owner: SessionOwner = id.slot.flatMap(owner(of:))?.owner else {
      return SessionOutcome(.moved)
    }
    if let outcome = owner.submit(request, token: 0, now: now) { return outcome }
    settle()
    return owner.nextAnswer()?.outcome ?? SessionOutcome(.uncertain)
  }

  package static func topicOptions(events: UInt16 = 4_096, idleMs: UInt32 = 0) -> SessionOptions {
    SessionOptions(
      idleTimeoutMs: idleMs, stateMax: 0, outboxEventsMax: events, outboxBytesMax: 1 << 20,
      keysMax: TopicName.keysMax)
  }

  @discardableResult
  package func createTopic(
    _ id: SessionID, events: UInt16 = 4_096, ageSeconds: UInt32 = 0, idleMs: UInt32 = 0
  ) -> SessionOutcome {
    let options: SessionOptions = Self.topicOptions(events: events, idleMs: idleMs)
    return ask(id, TopicName.creation(TopicName.prefix + [116], options, ageSeconds: ageSeconds))
  }

  /// Publishes one event, with a key of the caller's if that is given.
  @discardableResult
  package func publish(to id: SessionID, bytes: Int = 1, key: UInt64? = nil) -> SessionOutcome {
    let events: [[UInt8]] = [Array(repeating: 7, count: bytes)]
    var publication = EventPublication(key: key ?? UInt64(random.below(.max)), events: events)
    if key != nil {
      publication.fingerprint = KeyFingerprint.exact(KeyFingerprint.make(.events, events, nil))
    }
    return ask(id, EventPublication.topicWrite([publication]))
  }

  package func history(of id: SessionID) -> Range<UInt64>? {
    nodes[0].store.find(id).map(nodes[0].store.summary).map { $0.firstEvent..<$0.nextEvent }
  }

  /// The node is replaced by a process that has nothing but a snapshot.
  package func restart(_ node: WorldNode) throws {
    var restorer = SessionRestorer(limits: limits)
    node.store.beginSnapshot()
    while let piece: [UInt8] = node.store.nextPiece() {
      try piece.withUnsafeBytes { try restorer.take($0) }
    }
    let sizes: [Int] = [node.store.countedBytes, node.store.totalBytes]
    node.owner = makeOwner()
    node.owner.restore(try restorer.finish(), now: now)
    #expect([node.store.countedBytes, node.store.totalBytes] == sizes)
    admit(node.cluster[node.identity.id]?.name ?? "", former: node.identity)
    (node.owner.isAccepting, node.owner.voters) = (true, 3)
    node.owner.clockReceived(nil, now: now)
    settle()
    sleep(ms: 600)
  }

  /// All nodes have applied the same entries, so they must have the same bytes.
  package func expectAgreement(on slot: Slot) {
    #expect(Set(nodes.map { $0.store.image(of: slot) }).count == 1)
    #expect(Set(nodes.map(\.store.totalBytes)).count == 1)
  }
}
