import AloftAtomics
import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// No call's work grows with the store, and its memory comes back. Work is counted, not timed.
/// Tests/scale has the same stories with millions of sessions.
struct ScaleStories {
  private let world: SessionWorld
  private let tenant = Principal(high: 1, low: 1)
  private var owner: SessionOwner { world.nodes[0].owner }
  private var store: SessionStore { owner.store }

  init() {
    world = SessionWorld(nodes: 1, limits: SessionLimits())
    owner.clockReceived(nil, now: world.now)
  }

  private func id(_ number: Int) -> SessionID {
    world.id(UInt64(number + 1), slot: UInt16(number * 7_919 % Slot.count))
  }

  private func state(_ number: Int) -> [UInt8] {
    Array(repeating: UInt8(number % 251), count: 200)
  }

  private func write(_ numbers: some Sequence<Int>, _ make: (Int) -> SessionRequest) {
    for number in numbers { #expect(owner.submit(make(number), token: 0, now: world.now) == nil) }
    world.settle()
    while let answer = owner.nextAnswer() { #expect(answer.outcome.isDone) }
  }

  private func creation(_ number: Int, by principal: Principal, lifetimeMs: UInt64 = 0)
    -> SessionRequest
  {
    SessionRequest(
      id: id(number), principal: principal, key: 1,
      operation: .create(SessionOptions(lifetimeMs: lifetimeMs), name: [], state: state(number)))
  }

  private func append(to number: Int, by principal: Principal, writer: UInt64) -> SessionRequest {
    var request = SessionRequest(id: id(number), principal: principal, operation: .append([]))
    request.sequence.writer = writer
    request.sequence.number = 1
    return request
  }

  @Test("A page costs about its length, beside other principals, closed sessions and other slots")
  func listing() {
    write(0..<9_000) { creation($0, by: $0 < 4_200 ? tenant : .anyone) }
    func expectList(_ numbers: Range<Int>, where hasPlace: @escaping (UInt16) -> Bool) {
      var listed: [SessionID] = []
      while true {
        let before: Int = store.work.recordsListed
        let page = store.sortedList(
          principal: tenant, after: listed.last, max: 100, where: hasPlace)
        #expect(store.work.recordsListed - before < 500)
        if page.isEmpty { break }
        listed += page
      }
      #expect(listed == numbers.map(id).filter { hasPlace($0.place) }.sorted { $0.precedes($1) })
    }
    expectList(0..<4_200) { _ in true }
    expectList(0..<4_200) { $0 > 15_000 }
    write(50..<4_200) { SessionRequest(id: id($0), principal: tenant, operation: .close) }
    expectList(0..<50) { _ in true }
    world.createTopic(id(9_000))
    let before: Int = store.work.recordsListed
    #expect(store.sortedList(principal: .allTopics, after: nil, max: 9) == [id(9_000)])
    #expect(store.work.recordsListed == before + 1)
    #expect(store.list(principal: .anyone).count == 4_801)
  }

  @Test("Sessions that stay on every page keep all that they have, and not the others' memory")
  func massExpiry() throws {
    func user(_ number: Int) -> Principal { Principal(high: id(number).high, low: id(number).low) }
    let staying = Array(stride(from: 0, to: 16_000, by: 100))
    write(0..<16_000) { creation($0, by: user($0), lifetimeMs: $0 % 100 == 0 ? 100_000 : 1_000) }
    write(staying) { append(to: $0, by: user($0), writer: 7) }
    write(staying) { SessionRequest(id: id($0), principal: user($0), operation: .publish([1])) }
    let topic: SessionID = id(16_000)
    world.createTopic(topic, ageSeconds: 90)
    world.publish(to: topic)
    func images() -> [[SlotImage]] {
      staying.compactMap { id($0).slot }.map { store.image(of: $0) }
    }
    let before: [[SlotImage]] = images()
    let full: Int = store.bytes
    for _ in 0..<400 {
      let (expiries, lowered): (UInt64, Int) = (owner.expiries, store.work.recordsLowered)
      world.sleep(ms: 100)
      store.discardFreePages(to: HeapPages())
      #expect(owner.expiries - expiries < 2_100 && store.work.recordsLowered - lowered < 1_100)
    }
    #expect(store.count == staying.count + 1 && store.bytes < full / 5)
    #expect(images() == before && world.history(of: topic) == 1..<2)
    #expect(staying.allSatisfy { store.list(principal: user($0)) == [id($0)] })
    world.skip(seconds: 60)
    #expect(owner.expiries == 16_000 && world.history(of: topic) == 2..<2)
  }

  private func restoreOwnSnapshot() throws {
    var restorer = SessionRestorer(limits: world.limits)
    store.beginSnapshot()
    while let piece: [UInt8] = store.nextPiece() {
      try piece.withUnsafeBytes { try restorer.take($0) }
    }
    let node: WorldNode = world.nodes[0]
    owner.restore(try restorer.finish(), now: world.now)
    owner.clusterChanged(
      node.cluster, index: UInt64(node.applied), identity: node.identity, now: world.now)
  }

  @Test("Local sessions and attachments pass snapshots a part at a time", arguments: [1, 2])
  func inheritance(snapshots: Int) throws {
    let writer: ReadCacheWriter = owner.makeReadCache()
    let connection = SessionConnection(
      node: owner.identity.id, incarnation: owner.identity.incarnation, number: 1)
    let stored: [SessionID] = (0..<2_500).map(id)
    let locals: [SessionID] = (1...3_000).map {
      SessionID(high: $0, low: $0 << 32, localTo: owner.identity.id)
    }
    func perform(_ operation: SessionOperation, on id: SessionID) {
      let request = SessionRequest(id: id, principal: tenant, operation: operation)
      #expect(owner.submit(request, token: 0, now: world.now)?.code == .done)
    }
    write(stored.indices) { creation($0, by: tenant) }
    for id in stored { _ = owner.attach(id, by: tenant, connection, now: world.now) }
    let options = SessionOptions(durability: .local, idleTimeoutMs: 60_000)
    for id in locals {
      perform(.create(options, name: [], state: [1]), on: id)
      owner.cache(id)
    }
    for _ in 0..<snapshots { try restoreOwnSnapshot() }
    #expect(store.isInheriting && store.work.recordsInherited < 1_100)
    perform(.append([2]), on: locals[2_998])
    perform(.close, on: locals[2_999])
    #expect(owner.detach(stored[2_499], connection, now: world.now))
    let listed: [SessionID] = store.list(principal: tenant)
    #expect(listed.count == 5_499 && Set(listed) == Set(stored + locals.dropLast()))
    for _ in 0..<30 {
      let before: Int = store.work.recordsInherited
      _ = owner.tick(now: world.now)
      // A step, and the records that the sweep for last uses looks at.
      #expect(store.work.recordsInherited - before < 1_400)
    }
    #expect(!store.isInheriting && store.list(principal: tenant) == listed)
    #expect(store.find(locals[2_998]).map { store.state($0) } == [1, 2] && writer.core.count == 0)
    let attached: [Int] = stored.compactMap(store.find).map { owner.connections($0).count }
    #expect(attached == Array(repeating: 1, count: 2_499) + [0])
    for _ in 0..<4 { world.skip(seconds: 50) }
    #expect(store.count - store.tombstones == stored.count)
  }

  @Test("A store holds more sessions than its own limit, as others' limits may allow")
  func number() throws {
    #expect(SessionLimits().sessionsMax * 256 >= 256 << 30)
    write(0..<2_000) { creation($0, by: tenant) }
    var limits = SessionLimits()
    limits.sessionsMax = 16
    var restorer = SessionRestorer(limits: limits)
    store.beginSnapshot()
    while let piece: [UInt8] = store.nextPiece() {
      try piece.withUnsafeBytes { try restorer.take($0) }
    }
    let restored: SessionStore = try restorer.finish()
    #expect(restored.count == 2_000)
  }

  @Test("Quiet writers are forgotten, and a later retry isn't applied")
  func writers() throws {
    let since: UInt64 = owner.knownIndex
    func retry(writer: UInt64, since: UInt64) -> SessionCode? {
      var request: SessionRequest = append(to: 0, by: .anyone, writer: writer)
      request.sequence.repeatedSince = since
      return owner.submit(request, token: 0, now: world.now)?.code
    }
    write([0]) { creation($0, by: .anyone) }
    for writer: UInt64 in 1...3 { write([0]) { append(to: $0, by: .anyone, writer: writer) } }
    world.skip(seconds: 1)
    write([0]) { append(to: $0, by: .anyone, writer: 4) }
    world.skip(seconds: 125)
    #expect(retry(writer: 1, since: since) == .repeated)
    world.skip(seconds: 125)
    #expect(store.totalBytes == store.countedBytes)
    try world.restart(world.nodes[0])
    #expect(retry(writer: 1, since: since) == .uncertain)
    let again: SessionOutcome? = creation(0, by: .anyone).bytes.withUnsafeBytes {
      owner.submit(bytes: $0, repeatedSince: since, token: 0, now: world.now)
    }
    #expect(again?.code == .uncertain)
    #expect(retry(writer: 5, since: owner.knownIndex) == nil)
    for _ in 0..<4 { world.skip(seconds: 125) }
    #expect(store.totalBytes > store.countedBytes)
    world.skip(seconds: 3_600)
    #expect(store.totalBytes == store.countedBytes)
  }

  @Test("The read cache keeps its copies while its index grows, and reuses discarded memory")
  func cache() {
    let writer: ReadCacheWriter = owner.makeReadCache()
    writer.serve(until: .max)
    func isRead(_ number: Int) -> Bool {
      writer.cache.read(id(number), by: tenant, now: world.now) {
        #expect(Array($1) == state(number))
      }
    }
    write(0..<4_400) { creation($0, by: tenant) }
    // Copies come and go all the time, and so also during each growth.
    for number in 0..<4_400 {
      owner.cache(id(number))
      guard number % 4 == 3 else { continue }
      write([number / 4]) { SessionRequest(id: id($0), principal: tenant, operation: .close) }
    }
    #expect((0..<4_400).filter(isRead) == Array(1_100..<4_400))
    write(1_100..<4_000) { append(to: $0, by: tenant, writer: 1) }
    store.discardFreePages(to: HeapPages())
    #expect((0..<4_400).filter(isRead) == Array(4_000..<4_400))
    owner.refreshCache()
    #expect((0..<4_400).filter(isRead) == Array(1_100..<4_400))
  }

  @Test("A sharded dictionary never has a large table, and gives its room back")
  func shards() {
    var table = ShardedDictionary<Int, Int>()
    for key in 0..<30_000 { table[key] = -key }
    #expect(table.count == 30_000 && table.shards.allSatisfy { $0.capacity < 1_000 })
    #expect((0..<30_000).allSatisfy { table.removeValue(forKey: $0) == -$0 })
    #expect(table.shards.reduce(table.count) { $0 + $1.capacity } < 10_000)
  }
}
