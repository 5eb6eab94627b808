import AloftMembership
import AloftSession
import SessionSupport
import Testing

/// Writes with a sequence are applied in order and once.
struct SequenceStories {
  private let world = SessionWorld(nodes: 1)
  private var owner: SessionOwner { world.nodes[0].owner }

  init() {
    let options = SessionOptions(outboxEventsMax: 1, keysMax: 1)
    #expect(world.ask(world.id(1), .create(options, name: [], state: [])).isDone)
  }

  private func write(
    _ operation: SessionOperation, writer: UInt64 = 1, number: UInt64, unanswered: UInt8 = 0,
    since: UInt64 = .max
  ) -> SessionCode? {
    var request = SessionRequest(id: world.id(1), principal: .anyone, operation: operation)
    request.sequence.writer = writer
    request.sequence.number = number
    request.sequence.unanswered = unanswered
    request.sequence.repeatedSince = since
    let outcome: SessionOutcome? = request.bytes.withUnsafeBytes {
      owner.submit(bytes: $0, token: 1, now: world.now)
    }
    world.settle()
    return (outcome ?? owner.nextAnswer()?.outcome)?.code
  }

  @Test("Outcomes, also refusals, outlast other writers and a snapshot")
  func replay() throws {
    #expect(write(.publish([1]), number: 1) == .done)
    #expect(write(.acknowledge(through: 1), number: 3, unanswered: 2) == .behind)
    #expect(write(.publish([2]), number: 2, unanswered: 1) == .outboxFull)
    #expect(write(.acknowledge(through: 1), number: 3, unanswered: 2) == .done)
    for number in 1...UInt64(50) { #expect(write(.put([]), writer: 2, number: number) == .done) }
    var restorer = SessionRestorer(limits: world.limits)
    owner.store.beginSnapshot()
    while let piece: [UInt8] = owner.store.nextPiece() {
      try piece.withUnsafeBytes { try restorer.take($0) }
    }
    owner.restore(try restorer.finish(), now: world.now)
    #expect(write(.publish([1]), number: 1, since: 0) == .repeated)
    #expect(write(.publish([2]), number: 2, since: 0) == .outboxFull)
    #expect(write(.releaseOutcomes, number: 9) == .done)
    #expect(write(.publish([2]), number: 2) == .uncertain)
  }

  @Test("A writer that sixteen others have displaced is told so, and not applied twice")
  func displaced() {
    #expect(write(.append([1]), number: 1) == .done)
    for writer in 2...UInt64(17) {
      #expect(write(.append([1]), number: 1, since: 0) == .repeated)
      #expect(write(.append([2]), writer: writer, number: 1) == .done)
    }
    #expect(write(.append([1]), number: 1, since: 0) == .uncertain)
    #expect(write(.append([1]), number: 2, since: owner.store.appliedIndex) == .done)
  }
}
