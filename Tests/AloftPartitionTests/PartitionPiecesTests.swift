import AloftJournalSim
import AloftMembership
import AloftSession
import TestSupport
import Testing

/// Loads in pieces, and what an owner does when its journal is less than it was.
struct PartitionPiecesTests {
  private let slots: [Slot] = PartitionWorld.slots

  @Test("A piece ends at its bytes, and has a slot", arguments: [(0, 1), (20, 2), (99, 4)])
  func pieces(bytesMax: Int, count: Int) {
    var sizes = SlotSizes()
    for slot in slots { sizes.bytes[Int(slot.rawValue)] = 10 }
    #expect(sizes.piece(of: slots, bytesMax: bytesMax).slots == Array(slots.prefix(count)))
  }

  @Test("A successor serves each piece at once, and begins with the slot that is asked for")
  func order() throws {
    let world = try PartitionWorld(SimJournal(), seed: 1)
    for slot in slots { world.world.give(slot, to: world.owners[1].node) }
    try world.settle()
    let heir: PartitionWorld.Owner = world.owners[2]
    let now: UInt64 = world.world.now
    heir.partition.loadBytesMin = 1
    for slot in slots { world.world.give(slot, to: heir.node) }
    while heir.node.applied < world.world.log.count { world.world.step(heir.node) }
    world.append(to: slots[2], at: heir)
    let opening: JournalCall = try #require(heir.partition.nextWrite(now: now))
    heir.partition.finishWrite(try opening.perform(on: world.journal), now: now)
    var served: [[Int]] = []
    for _ in 0...slots.count {
      let call: JournalCall = try #require(heir.partition.nextTransfer(now: now))
      let outcome = try call.perform(on: world.journal) { heir.partition.take($0, now: now) }
      heir.partition.finishTransfer(outcome, now: now)
      served.append(slots.indices.filter { heir.node.owner.isReady(slots[$0]) })
    }
    #expect(served == [[], [2], [0, 2], [0, 1, 2], [0, 1, 2, 3]])
  }

  @Test("A hand-over that is given up stores no image, frees its slots and loses nothing")
  func abandonedHandover() throws {
    let world = try PartitionWorld(SimJournal(), seed: 1)
    let former: PartitionWorld.Owner = world.owners[0]
    for slot in slots { world.append(to: slot, at: former) }
    try world.settle()
    for slot in slots { world.world.give(slot, to: world.owners[1].node) }
    while former.node.applied < world.world.log.count { world.world.step(former.node) }
    let now: UInt64 = world.world.now
    let opening: JournalCall = try #require(former.partition.nextWrite(now: now))
    former.partition.finishWrite(try opening.perform(on: world.journal), now: now)
    #expect(former.partition.isHandingOver)
    former.partition.abandonHandovers()
    #expect(former.partition.nextTransfer(now: now) == nil && former.node.store.count == 0)
    try world.settle()
    #expect(try world.violations() == [] && world.stored().entries == 0)
  }

  @Test("Take-overs in the smallest pieces lose and double nothing", .slowInDebug, arguments: 1...2)
  func takeovers(seed: Int) throws {
    let world = try PartitionWorld(SimJournal(), seed: UInt64(seed))
    for owner in world.owners { owner.partition.loadBytesMin = 1 }
    try world.run(takeovers: 60)
    #expect(try world.violations() == [])
  }

  @Test("An entry with a lower index, or on one disk, is uncertain", arguments: [true, false])
  func unacknowledged(goesBack: Bool) throws {
    let world = try PartitionWorld(SimJournal(), seed: 1)
    let owner: PartitionWorld.Owner = world.owners[0]
    world.append(to: slots[0], at: owner)
    let call: JournalCall = try #require(owner.partition.nextWrite(now: world.world.now))
    owner.partition.finishWrite(
      goesBack ? .stored(index: 1) : try call.perform(on: world.journal), isReplicated: goesBack,
      now: world.world.now)
    world.append(to: slots[0], at: owner)
    try world.settle()
    #expect(world.writes.map(\.outcome?.code) == [.uncertain, goesBack ? .notAccepting : .weaker])
    #expect(owner.troubles == (goesBack ? [.lost] : []))
  }

  @Test("A repeated write isn't acknowledged from one disk", arguments: [false, true])
  func repetition(isBehindAnother: Bool) throws {
    let world = try PartitionWorld(SimJournal(), seed: 1)
    let owner: PartitionWorld.Owner = world.owners[0]
    let now: UInt64 = world.world.now
    let request = SessionRequest(
      id: world.id(slots[0]), principal: .anyone, key: 7, operation: .append([1]))
    #expect(owner.node.owner.submit(request, token: .max, now: now) == nil)
    let call: JournalCall = try #require(owner.partition.nextWrite(now: now))
    if isBehindAnother { world.append(to: slots[0], at: owner) }
    owner.partition.finishWrite(try call.perform(on: world.journal), isReplicated: false, now: now)
    #expect(owner.node.owner.submit(request, token: .max, now: now)?.code == .uncertain)
    owner.node.owner.voters = 3
    #expect(owner.node.owner.submit(request, token: .max, now: now)?.code == .repeated)
  }

  @Test("Nothing is read while the journal is in doubt")
  func doubt() throws {
    let world = try PartitionWorld(SimJournal(), seed: 1)
    let owner: PartitionWorld.Owner = world.owners[0]
    for isInDoubt in [true, false] {
      owner.partition.isInDoubt = isInDoubt
      let reading = owner.node.owner.read(world.id(slots[0]), by: .anyone, now: world.world.now)
      #expect(reading.refusal == (isInDoubt ? .notAccepting : nil))
    }
  }
}
