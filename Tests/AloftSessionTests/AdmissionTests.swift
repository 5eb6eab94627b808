import AloftSession
import Testing

/// What yields when writes queue up.
struct AdmissionTests {
  private static let ms: UInt64 = 1_000_000

  @Test("A queue that refuses at its exit serves a burst, and is short during an overload")
  func refusalsAtTheExit() {
    var backlog = Backlog()
    let waits: [(ms: UInt64, at: UInt64)] =
      [(7_000, 0), (9_000, 1), (600, 2), (400, 3), (600, 4_000)]
    let admitted: [Bool] = waits.map {
      backlog.admits(waitedNs: $0.ms * Self.ms, patienceNs: 10_000 * Self.ms, now: $0.at * Self.ms)
    }
    #expect(admitted == [true, false, false, true, true])
  }

  @Test("A queue that keeps growing never gets longer than about half of the patience")
  func growth() {
    var backlog = Backlog()
    var tickets: [Backlog.Ticket] = []
    var longest: Int = 0
    for step: UInt64 in 1...200 {
      let now: UInt64 = step * 100 * Self.ms
      if !tickets.isEmpty { backlog.serve(tickets.removeFirst(), now: now) }
      for _ in 0..<2 where backlog.admits(deadline: now + 10_000 * Self.ms, now: now) {
        tickets.append(backlog.enter(cost: 1, now: now))
      }
      longest = max(longest, tickets.count)
    }
    #expect((45...55).contains(longest))
  }

  @Test("Images take small steps and an eighth of the time, until the writes are quick again")
  func images() {
    var pacer = ImagePacer()
    pacer.noteCongestion(now: 0)
    let times: [UInt64] = [0, 10, 79, 80, 999, 1_000]
    let steps: [Int?] = times.map { pacer.beginStep(bytesMax: 800, now: $0 * Self.ms) }
    #expect(steps == [100, nil, nil, 100, nil, 800])
  }
}
