import AloftJournalSim
import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// The slots that new sessions get.
struct PlacerStories {
  private func slots(_ count: Int, from owner: SessionOwner) -> [Slot] {
    (0..<count).compactMap { _ in owner.mint(high: 1, low: 1)?.slot }
  }

  @Test("Changes of the cluster don't send new sessions to the same slots again")
  func changes() {
    let world = SessionWorld(nodes: 1)
    var used: Set<Slot> = []
    for weight: UInt16 in 1...20 {
      world.propose(.setWeight(world.nodes[0].identity.incarnation, weight))
      world.settle()
      used.formUnion(slots(10, from: world.nodes[0].owner))
    }
    #expect(used.count > 180)
  }

  @Test("With a store, a node prefers its own slots until half of its memory is used")
  func memory() throws {
    var limits: SessionLimits = SessionWorld.limits
    limits.memoryBytesMax = 60_000
    let world = try PartitionWorld(SimJournal(), seed: 1, limits: limits)
    let owner: SessionOwner = world.owners[0].node.owner
    #expect(slots(4, from: owner).count(where: owner.isReady) == 4)
    let state: [UInt8] = Array(repeating: 0, count: 30_000)
    world.create(world.id(PartitionWorld.slots[0], 2), at: world.owners[0], state: state)
    try world.settle()
    #expect(slots(4, from: owner).count { !owner.isReady($0) } == 4)
  }
}
