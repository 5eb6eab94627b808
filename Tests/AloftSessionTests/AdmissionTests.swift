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

  @Test("Images take small steps and a sixteenth of the time, until writes are quick again")
  func images() {
    var pacer = ImagePacer()
    pacer.noteCongestion(now: 0)
    let times: [UInt64] = [0, 10, 159, 160, 999, 1_000]
    let steps: [Int?] = times.map { pacer.beginStep(bytesMax: 800, now: $0 * Self.ms) }
    #expect(steps == [100, nil, nil, 100, nil, 800])
  }
}
