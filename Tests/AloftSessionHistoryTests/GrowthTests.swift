import AloftMembership
import AloftSession
import SessionSupport
import TestSupport
import Testing

/// What is done for a session grows with what is asked for, and not with what the session holds:
/// two sizes are compared by what was done. And counters that come round go on.
struct GrowthTests {
  private static func world() -> SessionWorld {
    var limits = SessionLimits()
    limits.sessionsMax = 1 << 10
    return SessionWorld(limits: limits)
  }

  @Test("To append costs as much at 800 KB as at 30")
  func appending() throws {
    let world = Self.world()
    let store = world.nodes[0].store
    func moved(_ number: UInt64, _ bytes: Int) -> Int {
      let id = world.id(number)
      let state = [UInt8](repeating: 1, count: bytes)
      let options = SessionOptions(stateMax: 1 << 20)
      #expect(world.ask(id, .create(options, name: [], state: state)).isDone)
      let before = store.work.bytesMoved
      for _ in 0..<1_000 {
        #expect(world.ask(id, .append([UInt8](repeating: 2, count: 64))).isDone)
      }
      return store.work.bytesMoved - before
    }
    let (few, many) = (moved(1, 30 << 10), moved(2, 800 << 10))
    #expect(few > 0 && many < 3 * few, "\(few) bytes were moved, and \(many)")
  }

  @Test("To add a field to 10,000 costs as much as to 100", .slowInDebug)
  func patching() throws {
    let world = Self.world()
    let store = world.nodes[0].store
    func moved(_ number: UInt64, _ count: Int) throws -> Int {
      let id = world.id(number)
      let fields = (0..<count).map { SessionField(name: Array("f\($0)".utf8), value: [1]) }
      let options = SessionOptions(stateMax: 1 << 20)
      let state = SessionField.state(fields)
      #expect(world.ask(id, .create(options, name: [], state: state)).isDone)
      let before = store.work.bytesMoved
      for number in 0..<500 {
        #expect(world.ask(id, .patch(["g\(number)": [4], "f\(count - 1)": [5]])).isDone)
      }
      let found = try #require(store.find(id).flatMap { store.fields($0) })
      #expect(found.count == count + 500 && found[count - 1].value == [5])
      return store.work.bytesMoved - before
    }
    let (few, many) = (try moved(1, 100), try moved(2, 10_000))
    #expect(many < 10 * few + 1 << 20, "\(few) bytes were moved, and \(many)")
  }

  @Test("A patch moves no byte that keeps its place, and the others once")
  func patchingInPlace() throws {
    let world = Self.world()
    let (store, id) = (world.nodes[0].store, world.id(1))
    let large = SessionField(name: Array("large".utf8), value: Array(repeating: 7, count: 500_000))
    let state: [UInt8] = SessionField.state([SessionField(name: [97], value: [1]), large])
    let options = SessionOptions(stateMax: 1 << 20)
    #expect(world.ask(id, .create(options, name: [], state: state)).isDone)
    for (value, movedBytes): ([UInt8], Int) in [([2], 0), ([3, 4], 500_010), ([], 500_010)] {
      let before: Int = store.work.bytesMoved
      #expect(world.ask(id, .patch(["a": value])).isDone)
      #expect(store.work.bytesMoved - before == movedBytes)
      let found = try #require(store.find(id).flatMap { store.fields($0) })
      let isSame: Bool = found.map(\.value) == [value, large.value]
      #expect(isSame)
    }
  }

  @Test("An event behind 10,000 others is found as soon as one behind 200")
  func listening() throws {
    let world = Self.world()
    let options = SessionOptions(outboxEventsMax: 65_535, outboxBytesMax: 1 << 20)
    let id = world.id(1)
    #expect(world.ask(id, .create(options, name: [], state: [])).isDone)
    let node = try #require(world.owner(of: Slot(rawValue: 5)))
    func publish(upTo last: UInt64) throws {
      let ref = try #require(node.store.find(id))
      for number in node.store.nextEvent(ref)...last {
        let event = withUnsafeBytes(of: number.littleEndian) { Array($0) }
        let request = SessionRequest(id: id, principal: .anyone, operation: .publish(event))
        #expect(node.owner.submit(request, token: 1, now: world.now) == nil)
      }
      world.settle()
    }
    func passed(to number: UInt64) throws -> Int {
      let ref = try #require(node.store.find(id))
      let before = node.store.work.eventsPassed
      let found = node.store.events(ref, from: number, countMax: 1)
      #expect(found.first == number)
      #expect(found.events == [withUnsafeBytes(of: number.littleEndian) { Array($0) }])
      return node.store.work.eventsPassed - before
    }
    try publish(upTo: 200)
    #expect(try passed(to: 200) < 128)
    try publish(upTo: 10_000)
    for number in [1, 63, 64, 65, 200, 5_000, 9_999, 10_000] as [UInt64] {
      #expect(try passed(to: number) < 128, "event \(number)")
    }
    // Some go, and others come in their place, in the same memory.
    for last in stride(from: 8_000, through: 12_000, by: 2_000) as StrideThrough<UInt64> {
      #expect(world.ask(id, .acknowledge(through: last)).result.firstEvent == last + 1)
      try publish(upTo: last + 4_000)
      for number in [last + 1, last + 70, last + 3_990] {
        #expect(try passed(to: number) < 128, "event \(number)")
      }
    }
    #expect(world.ask(id, .acknowledge(through: 16_000)).isDone)
    try publish(upTo: 16_002)
    #expect(try passed(to: 16_002) == 1)
  }

  @Test(
    "Counters come round in the middle of a history", .slowInDebug,
    arguments: 1...2 as ClosedRange<UInt64>)
  func wrap(seed: UInt64) {
    let story = SessionStory(seed: seed, isOld: true)
    let violation = story.run(steps: 300)
    #expect(violation == nil, "\(violation ?? "")")
    #expect(
      story.world.nodes.contains { $0.store.snapshot.last < 100 && $0.store.snapshot.last > 0 })
  }

  @Test("A session with as many writes on their way as can be counted refuses the next one")
  func inFlight() throws {
    let world = Self.world()
    let id = world.id(1)
    #expect(world.ask(id, .create(SessionOptions(stateMax: 1 << 20), name: [], state: [])).isDone)
    let node = try #require(world.owner(of: Slot(rawValue: 5)))
    let request = SessionRequest(id: id, principal: .anyone, operation: .append([1]))
    let ref = try #require(node.store.find(id))
    // All but one of those that there can be.
    node.store.records[ref.number].inFlight = .max - 1
    #expect(node.owner.submit(request, token: 1, now: world.now) == nil)
    #expect(node.owner.submit(request, token: 2, now: world.now)?.code == .busy)
    node.store.records[ref.number].inFlight = 1
    world.settle()
    #expect(node.store.state(ref) == [1] && node.owner.pendingOperations == 0)
    #expect(world.ask(id, .put([])).isDone)
  }
}
