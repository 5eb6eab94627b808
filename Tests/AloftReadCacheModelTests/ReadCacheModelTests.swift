import AloftMembership
import AloftSession
import ModelChecker
import ModelFibers
import Testing

/// The read cache, walked through every execution of small cases: no read is torn, stale or another
/// session's, and none escapes the idle time-out. Then faults are put in, which must be found.
@Suite(.enabled(if: model_fibers_are_usable() != 0))
struct ReadCacheModelTests {
  private typealias Case = ReadCacheCase
  private typealias Root = ReadCache.Root
  private typealias Word = ReadCache.Word

  enum Story: CaseIterable {
    case published, changed, removed, removedBesideTwoReaders
    case blockGoesToAnotherSession, nameGoesToAnotherPrincipal
    case entryMoves, indexGrows
    case revoked, leaseEnds, renewedAfterRevocation, lifetimeEnds
  }

  /// The case, and the versions that its readers can find.
  private func make(
    _ story: Story, fault: @escaping FaultyMemory.Fault = { $1 }
  ) -> (ReadCacheCase, Set<UInt>) {
    let id: SessionID = Case.session
    let first: Case.Step = .insert(.init(id: id, version: 1))
    func make(
      _ before: [Case.Step], _ steps: [Case.Step], leaves: UInt, readers: Int = 1,
      finds: Set<UInt> = [0, 1]
    ) -> (ReadCacheCase, Set<UInt>) {
      (Case(before: before, steps: steps, leaves: leaves, readers: readers, fault: fault), finds)
    }
    switch story {
    case .published: return make([], [first], leaves: 1)
    case .changed:
      let second: Case.Step = .insert(.init(id: id, version: 2))
      return make([first], [.remove(id), second], leaves: 2, finds: [0, 1, 2])
    case .removed: return make([first], [.remove(id)], leaves: 0)
    case .removedBesideTwoReaders: return make([first], [.remove(id)], leaves: 0, readers: 2)
    case .blockGoesToAnotherSession:
      return make([first], [.remove(id), .insert(.init(id: Case.id(2), version: 2))], leaves: 0)
    case .nameGoesToAnotherPrincipal:
      let other = Case.Copy(id: id, version: 2, principal: Principal(high: 7, low: 7))
      return make([first], [.remove(id), .insert(other)], leaves: 0)
    case .entryMoves:
      let rival: SessionID = Self.rival(of: id)
      return make([.insert(.init(id: rival, version: 2)), first], [.remove(rival)], leaves: 1)
    case .indexGrows:
      let others: [Case.Step] = (2...32).map { .insert(.init(id: Case.id($0), version: 2)) }
      return make([first] + others.dropLast(), others.suffix(1) + [.remove(id)], leaves: 0)
    case .revoked: return make([first], [.revoke], leaves: 0)
    case .leaseEnds: return make([first], [.serve(untilMs: 0)], leaves: 0)
    case .renewedAfterRevocation:
      let lapsed: [Case.Step] = [first, .serve(untilMs: Case.nowMs)]
      return make(lapsed, [.revoke, .serve(untilMs: 200)], leaves: 0, finds: [0])
    case .lifetimeEnds:
      let firm: Case.Step = .insert(.init(id: id, version: 1, endsAtMs: 1_000))
      return make([firm], [.setClock(wallOffsetMs: 1_000 - Case.nowMs)], leaves: 0)
    }
  }

  /// A session that wants the same position in the first index.
  private static func rival(of id: SessionID) -> SessionID {
    var number: UInt64 = 2
    while (ReadCache.hash(Case.id(number)) ^ ReadCache.hash(id)) & 63 != 0 { number += 1 }
    return Case.id(number)
  }

  /// The first word of what goes wrong.
  private func damage(
    _ story: Story, weakening: Weakening? = nil, fault: @escaping FaultyMemory.Fault = { $1 }
  ) -> Substring? {
    let (made, versions) = make(story, fault: fault)
    made.model.weakening = weakening
    let result: Model.Result = withExtendedLifetime(made) { made.model.explore() }
    switch result.fault {
    case .failure(let text): return text.prefix { $0 != ":" }
    case .race: return "race"
    default: return made.found.isSubset(of: versions) ? nil : "revoked"
    }
  }

  @Test(
    "A read finds one whole, current version of its session, or nothing", arguments: Story.allCases)
  func holds(story: Story) {
    let (made, versions) = make(story)
    let result: Model.Result = made.model.explore()
    #expect(result.fault == nil, "\(result)")
    #expect(made.found == versions)
    print("read cache \(story): \(result)")
  }

  @Test("A twin whose sequence number returns to an earlier value is found")
  func sequenceRepeats() {
    let sequence: Range<Int> = Case.blockWords(Word.sequence)
    let fault: FaultyMemory.Fault = { sequence.contains($0) ? $1 & 1 : $1 }
    #expect(damage(.blockGoesToAnotherSession, fault: fault) == "unseen")
  }

  @Test("A twin that loses a revocation is found")
  func revocationIsLost() {
    let generation: Int = Root.generations + Int(Case.slot.rawValue)
    #expect(damage(.revoked) { $0 == generation ? nil : $1 } == "stale")
  }

  private static let weakenings: [(Story, Weakening, Substring)] = {
    let state: Range<Int> = Case.blockWords(Word.state, count: 2)
    let sequence: Range<Int> = Case.blockWords(Word.sequence)
    let use: Range<Int> = Case.blockWords(Word.usedAtMs)
    let lease: Range<Int> = Root.servesUntil..<(Root.servesUntil + 1)
    let index: Range<Int> = Root.index..<(Root.index + 1)
    func relaxed(_ kind: Operation.Kind, _ words: Range<Int>, _ from: Operation.Order) -> Weakening
    {
      Weakening(kind: kind, words: words, from: from, to: .relaxed)
    }
    return [
      (.changed, relaxed(.store, state, .release), "torn"),
      (.changed, relaxed(.load, state, .acquire), "torn"),
      (.changed, relaxed(.store, sequence, .release), "torn"),
      (.changed, relaxed(.load, sequence, .acquire), "torn"),
      (.removed, relaxed(.store, sequence, .sequential), "unseen"),
      (.removed, relaxed(.load, sequence, .sequential), "unseen"),
      (.removed, relaxed(.compareExchange, use, .sequential), "unseen"),
      (.removed, relaxed(.load, use, .sequential), "unseen"),
      (.renewedAfterRevocation, relaxed(.store, lease, .sequential), "revoked"),
      (.renewedAfterRevocation, relaxed(.load, lease, .acquire), "revoked"),
      (.indexGrows, relaxed(.store, index, .release), "race"),
    ]
  }()

  @Test("With one order weakened, the damage is found", arguments: weakenings)
  func weakened(story: Story, weakening: Weakening, expected: Substring) {
    #expect(damage(story, weakening: weakening) == expected)
  }
}
