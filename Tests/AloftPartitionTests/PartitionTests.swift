import AloftJournalSim
import AloftMembership
import AloftPostgres
import AloftSession
import SessionSupport
import TestSupport
import Testing

/// Owners on a journal: the model, or PostgreSQL in a run with a store.
struct PartitionTests {
  private func makeJournal() throws -> any SessionJournal {
    guard let testStore else { return SimJournal() }
    let name: String = "a \"schema\"; $$ '\(UInt64.random(in: 0...UInt64.max))"
    let store: PostgresStore = try PostgresStore(
      StoreLocation(testStore, schema: name, allowsPlaintext: false), silence: .seconds(60))
    try store.prepare()
    return store
  }

  @Test(
    "1,000 take-overs from owners that go on writing lose and double nothing",
    arguments: 1...(isQuickRun ? 1 : 10))
  func takeovers(seed: Int) throws {
    let world: PartitionWorld = try PartitionWorld(makeJournal(), seed: UInt64(seed))
    try world.run(takeovers: 100)
    #expect(try world.violations() == [])
    #expect(world.writes.count { $0.outcome?.code == .done } > 100)
  }

  @Test("Loads that read trimmed entries, too, find the same", arguments: 1...3)
  func trimmedEntries(seed: Int) throws {
    let journal: SimJournal = SimJournal()
    journal.loadsTrimmedEntries = true
    let world: PartitionWorld = try PartitionWorld(journal, seed: UInt64(seed))
    try world.run(takeovers: 100)
    #expect(try world.violations() == [])
  }

  @Test(
    "Each rule of the journal is needed", .slowInDebug, .enabled(if: testStore == nil),
    arguments: SimJournal.Fault.allCases)
  func rules(fault: SimJournal.Fault) throws {
    let isFound: Bool = try (1...100).contains { (seed: UInt64) in
      let world: PartitionWorld = try PartitionWorld(SimJournal(fault: fault), seed: seed)
      try world.run(takeovers: 60)
      return try !world.violations().isEmpty
    }
    #expect(isFound)
  }

  @Test("The journal doesn't grow with the writes, and is empty after a move")
  func trimming() throws {
    let world: PartitionWorld = try PartitionWorld(makeJournal(), seed: 1)
    for _ in 0..<42 {
      world.append(to: PartitionWorld.slots[0], at: world.owners[0])
      try world.settle()
      #expect(try world.stored().entries < 6)
      #expect((world.journal as? SimJournal)?.entryBytes ?? 0 < 2_000)
    }
    for slot in PartitionWorld.slots { world.world.give(slot, to: world.owners[1].node) }
    try world.settle()
    #expect(try world.stored().entries == 0)
    #expect(try world.violations() == [])
  }

  @Test("A slot that is larger than a statement is stored in parts, and may shrink again")
  func largeSlot() throws {
    let world: PartitionWorld = try PartitionWorld(makeJournal(), seed: 1, limits: SessionLimits())
    let slot: Slot = PartitionWorld.slots[1]
    let ids: [SessionID] = (2..<22).map { world.id(slot, $0) }
    let state: [UInt8] = Array(repeating: 7, count: 1 << 20)
    for id in ids {
      world.create(id, at: world.owners[0], state: state)
      try world.settle()
    }
    world.world.give(slot, to: world.owners[1].node)
    try world.settle()
    let heir: SessionOwner = world.owners[1].node.owner
    for id in ids {
      #expect(heir.store.find(id).map { heir.store.info($0).stateLength } == state.count)
      let request = SessionRequest(id: id, principal: .anyone, operation: .put([1]))
      #expect(heir.submit(request, token: .max, now: world.world.now) == nil)
    }
    try world.settle()
    world.world.give(slot, to: world.owners[2].node)
    try world.settle()
    let (store, entries) = try world.stored()
    #expect(entries == 0 && ids.allSatisfy { store.find($0).map(store.state) == [1] })
  }

  @Test("Slots that don't fit wait and are reported, while the others are served")
  func full() throws {
    var limits: SessionLimits = SessionWorld.limits
    limits.sessionsMax = 40
    let world: PartitionWorld = try PartitionWorld(makeJournal(), seed: 1, limits: limits)
    let (small, large): (Slot, Slot) = (PartitionWorld.slots[2], PartitionWorld.slots[3])
    let (first, second) = (world.owners[0], world.owners[1])
    for slot in [small, large] { world.world.give(slot, to: second.node) }
    try world.settle()
    for number: UInt64 in 2..<27 {
      world.create(world.id(PartitionWorld.slots[0], number), at: first)
      world.create(world.id(large, number), at: second)
    }
    try world.settle()
    for slot in [small, large] { world.world.give(slot, to: first.node) }
    try world.settle()
    #expect(first.troubles.first == .full(slots: 1))
    #expect(first.node.owner.isReady(small) && !first.node.owner.isReady(large))
    world.world.give(large, to: second.node)
    try world.settle()
    #expect(second.node.store.count == 26)
  }

  @Test("An owner notices that the journal has lost entries, and stores nothing of them")
  func loss() throws {
    let primary: SimJournal = SimJournal()
    let world: PartitionWorld = try PartitionWorld(primary, seed: 1)
    let (standby, slot, owner) = (primary.replica(), PartitionWorld.slots[0], world.owners[0])
    world.append(to: slot, at: owner)
    try world.settle()
    world.journal = standby
    world.append(to: slot, at: owner)
    try world.settle()
    #expect(world.writes.map { $0.outcome?.code } == [.done, .uncertain])
    #expect(owner.troubles == [.lost] && owner.node.store.count == 0)
    world.world.admit("a", former: owner.node.identity)
    try world.settle()
    #expect(owner.node.store.find(world.id(slot)).map(owner.node.store.state) == [])
  }

  @Test("Damaged rows are refused or read, and never trap")
  func damage() throws {
    let world: PartitionWorld = try PartitionWorld(SimJournal(), seed: 1)
    let slot: Slot = PartitionWorld.slots[0]
    world.append(to: slot, at: world.owners[0])
    let entry: [UInt8] = try #require(world.owners[0].node.owner.takeFirstEntry())
    let image: [UInt8] = world.owners[0].node.store.image(of: slot)[0].bytes
    var random: SeededRandom = SeededRandom(seed: 1)
    var refused: Int = 0
    for round in 0..<300 {
      var rows: [[UInt8]] = [image, entry]
      rows[round % 2][random.below(rows[round % 2].count)] ^= UInt8(1 + random.below(255))
      let store: SessionStore = SessionStore(limits: SessionWorld.limits)
      var loader: SlotLoader = SlotLoader(SlotMask([slot]))
      do {
        try loader.take(.image(slot, index: 1, rows[0]), into: store)
        try loader.take(.entry(index: 2, rows[1]), into: store)
      } catch {
        refused += 1
      }
    }
    #expect(refused > 30)
  }
}
