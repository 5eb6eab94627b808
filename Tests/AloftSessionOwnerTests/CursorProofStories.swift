import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// Two worlds with the same beginning stand for a store before and after a restore.
struct CursorProofStories {
  /// A topic with one event for each key.
  private static func world(_ keys: [UInt64], lastBytes: Int = 1, events: UInt16 = 9)
    -> SessionWorld
  {
    let world: SessionWorld = .timed()
    world.createTopic(world.id(1), events: events)
    for key in keys {
      world.publish(to: world.id(1), bytes: key == keys.last ? lastBytes : 1, key: key)
    }
    return world
  }

  private static func bounds(in world: SessionWorld) throws -> TopicBounds {
    let store: SessionStore = world.nodes[0].store
    let ref: SessionRef = try #require(store.find(world.id(1)))
    let events: Range<UInt64> = try #require(world.history(of: world.id(1)))
    let proofs = CursorProofs(0..<UInt64.max, of: ref, in: store)
    return TopicBounds(
      epoch: 1, events: events, latestProof: proofs[events.upperBound - 1], proofs: proofs)
  }

  @Test("A cursor gives a gap if another key or other contents have taken its number")
  func replaced() throws {
    let cursor: TopicCursor = try Self.bounds(in: Self.world([1, 2])).latest
    #expect(try !Self.bounds(in: Self.world([1, 2, 3])).hasGap(after: cursor))
    for world in [Self.world([1, 4, 5]), Self.world([1, 2], lastBytes: 2)] {
      let bounds: TopicBounds = try Self.bounds(in: world)
      #expect(bounds.hasGap(after: cursor) && bounds.resolve(cursor, else: .latest).number == 0)
      #expect(!bounds.hasGap(after: TopicCursor("1-2")))
    }
  }

  @Test("So does the cursor before the oldest event, whose own event is dropped")
  func dropped() throws {
    let cursor: TopicCursor = try Self.bounds(in: Self.world([1, 2])).latest
    #expect(try !Self.bounds(in: Self.world([1, 2, 3], events: 1)).hasGap(after: cursor))
    #expect(try Self.bounds(in: Self.world([1, 4, 3], events: 1)).hasGap(after: cursor))
  }

  @Test("A restart from a snapshot gives no gap", arguments: [1, 9])
  func restart(events: UInt16) throws {
    let cursor: TopicCursor = try Self.bounds(in: Self.world([1, 2])).latest
    let world: SessionWorld = Self.world([1, 2, 3], events: events)
    let text: String = try Self.bounds(in: world).latest.description
    try world.restart(world.nodes[0])
    let bounds: TopicBounds = try Self.bounds(in: world)
    #expect(!bounds.hasGap(after: cursor) && bounds.latest.description == text)
  }

  @Test("A proof is kept by a cursor's text, within its limit, and doesn't change equality")
  func text() {
    let proof = CursorProof(key: 1, fingerprint: 2, lastEvent: 3)
    #expect(proof.description == "anp40j")
    for number: UInt64 in [3, 9_999_999_999_999, 10_000_000_000_000, .max] {
      let cursor = TopicCursor(epoch: .max, number: number, proof: proof)
      #expect(cursor.description.count <= 37 && TopicCursor("\(cursor)")?.proof == cursor.proof)
      #expect(Set([cursor, TopicCursor(epoch: .max, number: number)]).count == 1)
    }
    #expect(["1-2-", "1-2-3", "1-2-abcdefg", "1-2-abcdef-4"].compactMap { TopicCursor($0) } == [])
  }
}
