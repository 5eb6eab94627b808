import AloftMembership
import AloftSession
import SessionSupport
import TestSupport
import Testing

/// Outboxes as histories, and the ring from which their readers pull.
struct HistoryStories {
  private let world = SessionWorld()
  private let id: SessionID

  init() {
    id = world.id(1)
    let options = SessionOptions(outboxEventsMax: 12, outboxBytesMax: 100, keysMax: 2)
    #expect(world.ask(id, .create(options, name: [], state: [])).isDone)
  }

  private func publish(key: UInt64) -> SessionOperation {
    .publishAll(EventPublication.body([EventPublication(key: key, events: [[1]])]))
  }

  @Test("Random batches give the events and numbers of a plain list", arguments: 1...3)
  func model(seed: UInt64) throws {
    var random = SeededRandom(seed: seed)
    var events: ArraySlice<[UInt8]> = []
    var ends: [UInt64: Int] = [:]
    for _ in 0..<40 {
      var batch: [EventPublication] = (0...random.next() % 5).map { _ in
        let event = [UInt8](repeating: UInt8(random.next() % 256), count: Int(random.next() % 20))
        let count = Int(1 + random.next() % 3)
        return EventPublication(
          key: random.next() % 12, events: Array(repeating: event, count: count))
      }
      while !batch.isEmpty {
        let receipt = world.ask(id, .publishAll(EventPublication.body(batch))).result.receipt
        try #require(receipt.count > 0)
        var later: Int = batch.prefix(receipt.count).reduce(0) { $0 + $1.events.count }
        for one in batch.prefix(receipt.count) {
          if ends[one.key] ?? 0 <= events.startIndex {
            events += one.events
            ends[one.key] = events.endIndex
          }
          while events.count > 12 || events.joined().count > 100 { events.removeFirst() }
          later -= one.events.count
          #expect(ends[one.key] == Int(receipt.lastEvent) - later)
        }
        batch.removeFirst(receipt.count)
      }
      let expected = SessionEvents(first: UInt64(events.startIndex + 1), events: Array(events))
      for node in world.nodes {
        #expect(node.store.find(id).map { node.store.events($0) } == expected)
      }
    }
  }

  @Test("Keys are part of a snapshot, and their memory is given back with the session")
  func snapshot() throws {
    for key: UInt64 in 1...20 { #expect(world.ask(id, publish(key: key)).code == .done) }
    let store: SessionStore = world.nodes[0].store
    let copy = SessionStore(limits: SessionWorld.limits)
    store.beginSnapshot()
    while let piece = store.nextPiece() { try copy.add(piece: piece) }
    let slot: Slot = try #require(id.slot)
    #expect(copy.image(of: slot).map(\.bytes) == store.image(of: slot).map(\.bytes))
    #expect(copy.countedBytes == store.countedBytes && copy.countedBytes > 12 * 64)
    #expect(world.ask(id, .close).isDone)
    world.sleep(ms: 6_000)
    #expect(store.totalBytes == 0)
  }

  @Test("A repetition is decided as long as the history reaches back to its first attempt")
  func repetition() throws {
    let node: WorldNode = try #require(id.slot.flatMap(world.owner))
    let since: UInt64 = node.store.appliedIndex
    func again(_ key: UInt64) -> SessionOutcome? {
      let request = SessionRequest(
        id: id, principal: .anyone, key: key, operation: publish(key: key))
      return request.bytes.withUnsafeBytes {
        node.owner.submit(bytes: $0, repeatedSince: since, token: 1, now: world.now)
      }
    }
    for key: UInt64 in 1...12 { #expect(world.ask(id, publish(key: key), key: key).isDone) }
    #expect(again(1)?.result.receipt == PublicationReceipt(count: 1, lastEvent: 1))
    #expect(again(13) == nil)
    world.settle()
    #expect(again(1)?.code == .uncertain)
  }

  @Test("What is cut short or too large changes nothing")
  func refusals() {
    let event = [UInt8](repeating: 0, count: 101)
    let body: [UInt8] = EventPublication.body([EventPublication(key: 1, events: [event])])
    #expect(world.ask(id, .publishAll(body)).code == .tooLarge)
    for length in 0..<24 {
      #expect(world.ask(id, .publishAll(Array(body.prefix(length)))).code == .malformed)
    }
    #expect(world.nodes[0].store.find(id).map(world.nodes[0].store.nextEvent) == 1)
  }

  @Test("A ring keeps what a reader or the history needs, up to its capacity")
  func ring() {
    var ring = EventRing(start: 1, capacity: 4 * EventRing.overheadBytes)
    func numbers() -> [UInt64] { ring.read(from: 0, bytesMax: .max).map(\.number) }
    ring.hold(1)
    ring.hold(3)
    ring.append(SessionEvents(first: 1, events: [[], []]), keepingFrom: .max)
    ring.append(SessionEvents(first: 5, events: [[]]), keepingFrom: .max)
    #expect(numbers() == [1, 2, 5] && ring.read(from: 2, bytesMax: 1).map(\.number) == [2])
    ring.release(1)
    #expect(numbers() == [5] && ring.start == 3)
    ring.append(SessionEvents(first: 6, events: [[], [], [], []]), keepingFrom: 8)
    #expect(numbers() == [8, 9] && ring.start == 8)
  }
}
