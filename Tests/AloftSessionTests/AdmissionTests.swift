import AloftSession
import Testing

/// What yields when writes queue up.
struct AdmissionTests {
  private static let ms: UInt64 = 1_000_000

  @Test("A queue that refuses at its exit serves a burst, and is short during an overload")
  func refusalsAtTheExit() {
    var backlog = Backlog()
    let waits: [(ms: UInt64, at: UInt64)] =
      [(7_000, 0), (9_000, 1), (600, 2), (400, 3), (1, 4), (600, 5)]
    let admitted: [Bool] = waits.map {
      backlog.admits(waitedNs: $0.ms * Self.ms, patienceNs: 10_000 * Self.ms, now: $0.at * Self.ms)
    }
    #expect(admitted == [true, false, false, true, true, true])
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
