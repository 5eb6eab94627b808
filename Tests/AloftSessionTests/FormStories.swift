import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// What is remembered of writes and events, for who repeats one or comes back. What nobody here
/// can read is told.
struct FormStories {
  private let world = SessionWorld()
  private static let slot = Slot(rawValue: 5)
  private static let ann = Principal(high: 1, low: 1)

  private func make(_ options: SessionOptions = SessionOptions()) -> SessionID {
    let id = world.id(1)
    #expect(world.ask(id, .create(options, name: [], state: []), key: 1, by: Self.ann).isDone)
    return id
  }

  private func owner() throws -> WorldNode { try #require(world.owner(of: Self.slot)) }

  /// Asks once more for what may have been done since then.
  private func again(
    _ id: SessionID, _ operation: SessionOperation, key: UInt64, since: UInt64
  ) throws -> SessionOutcome? {
    let node = try owner()
    let request = SessionRequest(id: id, principal: Self.ann, key: key, operation: operation)
    return request.bytes.withUnsafeBytes {
      node.owner.submit(bytes: $0, repeatedSince: since, token: 9, now: world.now)
    }
  }

  @Test("A publish whose answer was lost isn't done twice, however many others publish meanwhile")
  func publishOnce() throws {
    let id = make()
    let since = try owner().store.appliedIndex
    #expect(world.ask(id, .publish([1]), key: 100, by: Self.ann).result.event == 1)
    let answer = try again(id, .publish([1]), key: 100, since: since)
    let version = try owner().store.find(id).map { world.nodes[0].store.version($0) }
    #expect(answer == SessionOutcome(.repeated, version: version ?? 0, result: .event(1)))
    for key in 2...9 as ClosedRange<UInt64> {
      #expect(world.ask(id, .publish([2]), key: key, by: Self.ann).isDone)
    }
    #expect(
      try again(id, .publish([1]), key: 100, since: since) == SessionOutcome(because: .unresolvable)
    )
  }

  @Test("A write that was done is answered at once, though another one is on its way")
  func repeatedInFlight() throws {
    let id = make()
    let since = try owner().store.appliedIndex
    let first = world.ask(id, .append([88]), key: 100, by: Self.ann)
    for key in 2...8 as ClosedRange<UInt64> {
      #expect(world.ask(id, .append([45]), key: key, by: Self.ann).isDone)
    }
    let ahead = SessionRequest(id: id, principal: Self.ann, key: 50, operation: .append([45]))
    #expect(try owner().owner.submit(ahead, token: 1, now: world.now) == nil)
    let answer = try again(id, .append([88]), key: 100, since: since)
    #expect(answer == SessionOutcome(.repeated, version: first.version))
    world.settle()
    let store = world.nodes[0].store
    #expect(store.find(id).map { store.state($0).count { $0 == 88 } } == 1)
  }

  @Test("A close that is repeated doesn't close what was made anew, whose events go on counting")
  func madeAnew() throws {
    let id = make()
    for event in 1...5 as ClosedRange<UInt8> { _ = world.ask(id, .publish([event]), by: Self.ann) }
    let since = try owner().store.appliedIndex
    #expect(world.ask(id, .close, key: 100, by: Self.ann).isDone)
    let anew = SessionOperation.create(SessionOptions(keysMax: 2), name: [], state: [7])
    #expect(world.ask(id, anew, key: 101, by: Self.ann).isDone)
    #expect(try again(id, .close, key: 100, since: since)?.code == .repeated)
    let store = world.nodes[1].store
    let ref = try #require(store.read(id, by: Self.ann).ref)
    #expect(store.state(ref) == [7] && store.events(ref, from: 6).events.isEmpty)
    #expect(world.ask(id, .publish([6]), by: Self.ann).result.event == 6)
    // What somebody else remembered of his session is no business of the next principal's.
    #expect(world.ask(id, .close, by: Self.ann).isDone)
    let (bob, other) = (Principal(high: 2, low: 2), SessionOperation.append([1]))
    #expect(world.ask(id, anew, by: bob).isDone)
    #expect(world.ask(id, other, key: 101, by: bob).code == .done)
  }

  @Test("The last events before a session's end are there for who waits for them")
  func lastEvents() throws {
    let id = make()
    let node = try owner()
    for (token, operation) in [SessionOperation.publish([1]), .close].enumerated() {
      let request = SessionRequest(id: id, principal: Self.ann, operation: operation)
      #expect(node.owner.submit(request, token: UInt64(token), now: world.now) == nil)
    }
    world.settle()
    for store in world.nodes.map(\.store) {
      #expect(store.read(id, by: Self.ann).refusal == .closed)
      func follow(_ principal: Principal, from: UInt64) -> String {
        switch store.follow(id, by: principal, from: from, version: 0, upTo: .oneMessage) {
        case .found(let batch): "\(batch.session.phase) \(batch.events.events)"
        case .refused(let outcome): "\(outcome.code)"
        }
      }
      #expect(follow(Self.ann, from: 1) == "closed [[1]]")
      #expect(follow(Self.ann, from: 2) == "closed")
      #expect(follow(.anyone, from: 1) == "forbidden")
    }
    world.sleep(ms: 6_000)
    #expect(world.nodes.allSatisfy { $0.store.bytes(principal: Self.ann) == 0 })
  }

  @Test("What only a later version can read is told apart from what is damaged")
  func unreadable() throws {
    let node = try owner()
    let request = SessionRequest(
      id: world.id(1), principal: .anyone, key: 3,
      operation: .create(SessionOptions(), name: [], state: [1, 2, 3]))
    #expect(node.owner.submit(request, token: 1, now: world.now) == nil)
    let entry = try #require(node.owner.takeEntry(now: world.now)).bytes
    let (form, kind, flags) = (1, SessionEntryHeader.byteCount, SessionEntryHeader.byteCount + 1)
    for (place, value, expected) in [
      (form, 3, .unreadable), (form, 6, .unreadable), (kind, 77, .unreadable),
      (flags, 0x81, .unreadable),
      (0, 9, .malformed), (kind + OperationLayout.lengthOffset, 1, .malformed),
      (SessionEntryHeader.operationsOffset, 2, .malformed),
    ] as [(Int, UInt8, SessionVerdict.Kind)] {
      let store = world.nodes[0].store
      var changed = entry
      // What is damaged has counted, too.
      changed[SessionEntryHeader.sequenceOffset] = UInt8(
        store.fence.sequence(of: node.identity.id) + 1)
      changed[place] = value
      let verdict = changed.withUnsafeBytes { store.apply(index: 99, entry: $0) { _, _ in } }
      #expect(verdict.kind == expected, "byte \(place) is \(value)")
      #expect(store.count == 0)
    }
  }

  @Test(
    "States and events of exactly the greatest size are stored, and larger ones refused at once")
  func greatest() throws {
    var limits = SessionWorld.limits
    limits.queuedBytesMax = SessionLimits().queuedBytesMax
    let world = SessionWorld(limits: limits)
    let most = Int(limits.stateMax)
    let options = SessionOptions(
      stateMax: limits.stateMax, outboxBytesMax: limits.outboxBytesMax, keysMax: limits.keysMax)
    let full = [UInt8](repeating: 1, count: most)
    let field = SessionField(name: Array(repeating: 65, count: 255), value: [1])
    let name = Array(repeating: UInt8(66), count: 255)
    for (number, operation) in [.put(full), .append(full), .publish(full)].enumerated()
      as EnumeratedSequence<[SessionOperation]>
    {
      let id = world.id(UInt64(number))
      #expect(world.ask(id, .create(options, name: name, state: []), key: 1).isDone)
      #expect(world.ask(id, operation, key: 2).code == .done, "operation \(number)")
    }
    #expect(world.ask(world.id(9), .create(options, name: name, state: full), key: 1).isDone)
    #expect(world.ask(world.id(9), .append([1])).code == .tooLarge)
    #expect(world.ask(world.id(9), .put([])).isDone)
    #expect(world.ask(world.id(9), .patch([field])).isDone)
    // What no entry can hold is refused without one.
    let owner = try #require(world.owner(of: Self.slot)).owner
    let large = [UInt8](repeating: 1, count: limits.logEntryBytesMax)
    let request = SessionRequest(id: world.id(9), principal: .anyone, operation: .put(large))
    #expect(owner.submit(request, token: 1, now: world.now)?.code == .tooLarge)
    #expect(world.ask(world.id(9), .put([1])).isDone)
  }
}
