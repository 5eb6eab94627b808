import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// All that a session makes a node keep is in the figure of its memory, as OPERATING.md says.
struct MemoryStories {
  private let world: SessionWorld = SessionWorld(nodes: 1)
  private var owner: SessionOwner { world.nodes[0].owner }
  private var id: SessionID { world.id(1) }

  init() {
    let options = SessionOptions(outboxEventsMax: 1_000, outboxBytesMax: 1 << 20)
    #expect(world.ask(world.id(1), .create(options, name: [], state: [])).isDone)
  }

  private func write(writer: UInt64, number: UInt64, unanswered: UInt8) {
    var request = SessionRequest(id: id, principal: .anyone, operation: .put([]))
    request.sequence.writer = writer
    request.sequence.number = number
    request.sequence.unanswered = unanswered
    #expect(owner.submit(request, token: 1, now: world.now) == nil)
    world.settle()
    #expect(owner.nextAnswer()?.outcome.code == .done)
  }

  private func expectNothingAfterTheEnd() {
    #expect(owner.store.countedBytes == 256 + owner.store.bytes(principal: .anyone))
    #expect(world.ask(id, .close).isDone)
    world.sleep(ms: 6_000)
    #expect(owner.store.totalBytes == 0)
  }

  @Test("The last sixteen writers count, with the outcomes that they may still ask for")
  func writers() throws {
    for writer in 1...UInt64(20) {
      for number in 1...UInt8(3) {
        write(writer: writer, number: UInt64(number), unanswered: number - 1)
      }
    }
    #expect(owner.store.totalBytes == 256 + 16 * (48 + 128 + 2 * 48))
    write(writer: 20, number: 4, unanswered: 0)
    #expect(owner.store.totalBytes == 256 + 16 * 48 + 15 * (128 + 2 * 48))
    let copy = SessionStore(limits: world.limits)
    owner.store.beginSnapshot()
    while let piece: [UInt8] = owner.store.nextPiece() { try copy.add(piece: piece) }
    #expect(copy.totalBytes == owner.store.totalBytes)
    expectNothingAfterTheEnd()
  }

  @Test("Keys and attachments count")
  func keysAndAttachments() {
    for key in 1...UInt64(20) { #expect(world.ask(id, .put([]), key: key).isDone) }
    #expect(owner.store.totalBytes == 256 + 8 * 24)
    let identity: NodeIdentity = owner.identity
    let connection = SessionConnection(
      node: identity.id, incarnation: identity.incarnation, number: 1)
    #expect(owner.attach(id, by: .anyone, connection, now: world.now).ref != nil)
    #expect(owner.store.totalBytes == 256 + 8 * 24 + 32)
    expectNothingAfterTheEnd()
  }

  @Test("An outbox gives back the room of acknowledged events, which no longer count")
  func outbox() throws {
    func event(_ number: Int) -> [UInt8] { Array(repeating: UInt8(number % 251), count: 1_000) }
    for number in 1...900 { #expect(world.ask(id, .publish(event(number))).isDone) }
    let bytesBefore: Int = owner.store.bytes
    #expect(world.ask(id, .acknowledge(through: 800)).isDone)
    #expect(owner.store.bytes < bytesBefore - 500_000)
    let ref: SessionRef = try #require(owner.store.find(id))
    #expect(owner.store.events(ref, from: 850).events == (850...900).map(event))
    expectNothingAfterTheEnd()
  }
}
