import AloftSession
import Testing

/// What yields when writes queue up.
struct AdmissionTests {
  private static let ms: UInt64 = 1_000_000

  /// Whether a queue that moves all the time admits requests that have waited so long.
  private func admitted(
    _ waitsMs: [UInt64], by limit: inout WaitLimit, from startMs: UInt64, limitMs: UInt64 = 10_000
  ) -> [Bool] {
    for ms in stride(from: startMs - 10_000, through: startMs, by: 100) {
      limit.noteProgress(now: ms * Self.ms)
    }
    return waitsMs.map {
      let age = RequestAge(askedAt: (startMs - $0) * Self.ms)
      return limit.admits(age, deadline: age.askedAt + limitMs * Self.ms, now: startMs * Self.ms)
    }
  }

  @Test("A queue is long until a request has waited too long, and short while it refuses")
  func refusalsAtTheExit() {
    var limit = WaitLimit(.owner)
    let first: [Bool] = admitted([6_600, 6_700, 6_600, 400, 300], by: &limit, from: 20_000)
    #expect(first == [true, false, false, false, true])
    #expect(admitted([6_600], by: &limit, from: 40_000) == [true])
    #expect(admitted([6_700, 400], by: &limit, from: 60_000) == [false, false])
    // Its refusals have emptied it, which is no rest.
    limit.noteIdle(now: 60_000 * Self.ms)
    #expect(admitted([400], by: &limit, from: 60_100) == [false])
    limit.noteIdle(now: 60_100 * Self.ms)
    #expect(!limit.hasRefused(now: 61_100 * Self.ms))
  }

  @Test("The refusal of an impatient caller doesn't concern a patient one")
  func impatience() {
    var limit = WaitLimit(.owner)
    #expect(admitted([700, 100], by: &limit, from: 20_000, limitMs: 1_000) == [false, false])
    let age = RequestAge(askedAt: 16_000 * Self.ms)
    let admits: Bool = limit.admits(age, deadline: 26_000 * Self.ms, now: 20_000 * Self.ms)
    #expect(admits)
  }

  @Test("An operator's limit is shorter or longer", arguments: [500, 7_000] as [UInt64])
  func operatorsLimit(maxMs: UInt64) {
    var limit = WaitLimit(.owner, waitMaxNs: maxMs * Self.ms)
    let waits: [UInt64] = [maxMs, maxMs + 1, maxMs, maxMs / 2]
    #expect(admitted(waits, by: &limit, from: 20_000) == [true, false, false, true])
  }

  @Test("The time of an outage doesn't count")
  func outage() {
    var limit = WaitLimit(.owner)
    let age = RequestAge(askedAt: 1_000 * Self.ms)
    let admitted: [Bool] = [1_000, 7_000, 8_000].map { (ms: UInt64) in
      limit.noteProgress(now: ms * Self.ms)
      return limit.admits(age, deadline: 11_000 * Self.ms, now: ms * Self.ms)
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
