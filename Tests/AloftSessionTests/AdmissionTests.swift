import AloftSession
import Testing

/// What yields when writes queue up.
struct AdmissionTests {
  private static let ms: UInt64 = 1_000_000

  private static let alice: Overload.Source = .writes(Principal(high: 1, low: 1))

  /// Whether a queue that moves all the time admits requests that have waited so long.
  private func admitted(
    _ waitsMs: [UInt64], in overload: Overload, atMs: UInt64, stage: WaitLimit.Stage = .owner,
    of source: Overload.Source = alice, limitMs: UInt64 = 10_000, isMarked: Bool = false
  ) -> [Bool] {
    var limit = WaitLimit(stage, overload)
    for ms in stride(from: atMs - 10_000, through: atMs, by: 100) {
      limit.noteProgress(now: ms * Self.ms)
    }
    return waitsMs.map {
      var age = RequestAge(askedAt: (atMs - $0) * Self.ms)
      age.isOfOverload = isMarked
      let deadline: UInt64 = age.askedAt + limitMs * Self.ms
      return limit.admits(age, of: source, deadline: deadline, now: atMs * Self.ms)
    }
  }

  @Test("Queues are long until a request has waited too long, and short while any of them refuses")
  func refusalsAtTheExit() {
    let overload = Overload()
    let first: [Bool] = admitted([6_600, 6_700, 6_600, 400, 300], in: overload, atMs: 20_000)
    #expect(first == [true, false, false, false, true])
    #expect(admitted([300, 200], in: overload, atMs: 20_900, stage: .node) == [false, true])
    #expect(admitted([200, 100], in: overload, atMs: 21_800, stage: .client) == [false, true])
    #expect(admitted([6_600], in: overload, atMs: 22_800) == [true])
  }

  @Test("An overload concerns neither another principal, nor reads, nor a far more patient caller")
  func bystanders() {
    let overload = Overload()
    #expect(admitted([700, 100], in: overload, atMs: 20_000, limitMs: 1_000) == [false, false])
    #expect(admitted([4_000], in: overload, atMs: 20_000) == [true])
    for other: Overload.Source in [.writes(.anyone), .reads(Principal(high: 1, low: 1))] {
      #expect(admitted([600], in: overload, atMs: 20_000, of: other, limitMs: 1_000) == [true])
    }
  }

  @Test("An overload travels forward with writes, and back with refusals of writes that waited")
  func travel() {
    let (caller, owner): (Overload, Overload) = (Overload(), Overload())
    let (now, deadline): (UInt64, UInt64) = (20_000 * Self.ms, 29_000 * Self.ms)
    var age = RequestAge(askedAt: now)
    WaitLimit(.node, caller).noteRefusal(age, of: Self.alice, deadline: deadline, now: now)
    caller.mark(&age, of: Self.alice, deadline: deadline, now: now)
    #expect(!age.isOfOverload)
    let old = RequestAge(askedAt: 19_000 * Self.ms)
    WaitLimit(.node, caller).noteRefusal(old, of: Self.alice, deadline: deadline, now: now)
    caller.mark(&age, of: Self.alice, deadline: deadline, now: now)
    #expect(age.isOfOverload)
    #expect(admitted([400], in: owner, atMs: 20_000, isMarked: true) == [false])
    #expect(admitted([400], in: owner, atMs: 20_000) == [false])
  }

  @Test("An operator's limit is shorter or longer", arguments: [500, 7_000] as [UInt64])
  func operatorsLimit(maxMs: UInt64) {
    let overload = Overload(waitMaxNs: maxMs * Self.ms)
    let waits: [UInt64] = [maxMs, maxMs + 1, maxMs, maxMs / 2]
    #expect(admitted(waits, in: overload, atMs: 20_000) == [true, false, false, true])
  }

  @Test("The time of an outage doesn't count")
  func outage() {
    var limit = WaitLimit(.owner, Overload())
    let age = RequestAge(askedAt: 1_000 * Self.ms)
    let admitted: [Bool] = [1_000, 7_000, 8_000].map { (ms: UInt64) in
      limit.noteProgress(now: ms * Self.ms)
      return limit.admits(age, of: Self.alice, deadline: 11_000 * Self.ms, now: ms * Self.ms)
    }
    #expect(admitted == [true, true, true])
  }

  @Test("An age survives its way to another machine, and any word is one")
  func ages() {
    var age = RequestAge(askedAt: 1_000 * Self.ms)
    #expect(age.word(now: 1_010 * Self.ms) == 0)
    age.isOfOverload = true
    let read = RequestAge(word: age.word(now: 1_700 * Self.ms), readAt: 900 * Self.ms)
    #expect(read.askedAt == 200 * Self.ms && read.isOfOverload)
    #expect(RequestAge(word: .max, readAt: 900 * Self.ms).askedAt == 0)
  }

  @Test("A session's text tells whether its writes wait for the storage")
  func localTexts() throws {
    let keys = SessionKeys(secret: Array(0..<16))
    for place in UInt16(0)..<0x4100 where place != 0x4000 {
      let id = try #require(SessionID(high: .max, low: UInt64(place) &* 0x0101, place: place))
      #expect(Array(keys.text(id).utf8).withUnsafeBytes(SessionKeys.isLocal) == id.isLocal)
    }
    #expect(!SessionKeys.isLocal(text: .init(start: nil, count: 0)))
  }

  @Test("Images keep pace with the journal in small steps, until writes are quick again")
  func images() {
    var pacer = ImagePacer(slots: 10, spanBytes: 100)
    pacer.noteCongestion(now: 4_000 * Self.ms)
    let moments: [(left: Int, journal: Int, ms: UInt64)] =
      [(10, 0, 0), (8, 19, 1), (8, 20, 2), (6, 20, 3_001), (6, 20, 3_002), (4, 100, 3_003)]
    let steps: [Int?] = (moments + [(2, 20, 5_000)]).map {
      pacer.beginStep(bytesMax: 800, slotsLeft: $0.0, journalBytes: $0.1, now: $0.2 * Self.ms)
    }
    #expect(steps == [200, nil, 200, nil, 200, 800, 800])
  }
}
