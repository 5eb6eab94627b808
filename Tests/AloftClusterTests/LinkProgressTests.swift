import AloftLinks
import Testing

/// When a data connection counts as stalled, in virtual time.
struct LinkProgressTests {
  /// The longest stall, in milliseconds, after heartbeats at these intervals.
  private func stallMs(_ gapsMs: [UInt64], sent: UInt32, arriving: UInt32) -> UInt64 {
    var progress = LinkProgress()
    var report = LinkProgress.Report()
    // Both counts wrap around on the way.
    report.sent = .max - 10
    progress.own.received = report.sent
    var now: UInt64 = 0
    var longest: UInt64 = 0
    for gap in [0] + gapsMs {
      now += gap * 1_000_000
      report.sent &+= sent
      progress.own.received &+= arriving
      progress.reported = LinkProgress.Report(word: report.word)
      progress.heartbeatArrived(gapNs: 0, now: now)
      longest = max(longest, progress.stalledNs)
    }
    return longest / 1_000_000
  }

  @Test("Missing bytes are a stall, while an idle peer and a slow line are none")
  func stalls() {
    let second: [UInt64] = Array(repeating: 25, count: 40)
    #expect(stallMs(second, sent: 1, arriving: 0) == 1_000)
    #expect(stallMs(second, sent: 0, arriving: 0) == 0)
    #expect(stallMs(second, sent: 100_000, arriving: 1) == 0)
  }

  @Test("A pause counts little, and the heartbeats that have piled up meanwhile nothing")
  func pause() {
    #expect(stallMs([60_000] + Array(repeating: 0, count: 2_400), sent: 1, arriving: 0) == 100)
  }
}
