import AloftEngine
import Testing

/// A loop that calls a peer again and again, on a clock of the test's own.
struct AnswerPollingTests {
  private struct Caller {
    var polling = AnswerPolling(window: AnswerPolling.defaultWindow)
    /// Just after a trial.
    var now: UInt64 = 1_000_000

    /// Makes calls that are answered after `delay`; returns how many answers met the loop awake,
    /// and the nanoseconds for which it has polled.
    mutating func call(times: Int, delay: UInt64) -> (awake: Int, polled: UInt64) {
      var (awake, polled): (Int, UInt64) = (0, 0)
      for _ in 0..<times {
        let due: UInt64 = now + delay
        polling.expect()
        while now < due, polling.isExpected, polling.polls(now: now) {
          now += 1_000
          polled += 1_000
        }
        if now >= due { awake += 1 }
        now = due
        polling.end(now: now)
      }
      return (awake, polled)
    }
  }

  @Test("A quick peer's answers need no sleep")
  func quick() {
    var caller = Caller()
    #expect(caller.call(times: 1_000, delay: 20_000).awake == 1_000)
    #expect(!caller.polling.isExpected)
  }

  @Test("A far peer costs less than 1 % of the time, and one that is quick again is found out")
  func far() {
    var caller = Caller()
    #expect(caller.call(times: 20_000, delay: 300_000).polled < 20_000 * 3_000)
    #expect(caller.call(times: 2_024, delay: 20_000).awake >= 1_000)
  }

  @Test("One late answer in a hundred costs one more sleep")
  func hiccups() {
    var caller = Caller()
    for _ in 0..<20 {
      _ = caller.call(times: 1, delay: 1_000_000)
      #expect(caller.call(times: 99, delay: 20_000).awake == 98)
    }
  }

  @Test("A poll during which the loop has lost its core counts as vain")
  func preempted() {
    var caller = Caller()
    caller.polling.expect()
    let polls: Bool = caller.polling.polls(now: caller.now)
    #expect(polls)
    caller.now += 4_000_000
    caller.polling.end(now: caller.now)
    #expect(caller.call(times: 1, delay: 20_000).polled == 0)
  }

  @Test("Two loops that take longer to wake than a poll lasts come to poll for each other")
  func slowWakeUps() {
    var sides: [Caller] = [Caller(), Caller()]
    // Each has had vain polls of its own, so their pauses end at different times.
    _ = sides[0].call(times: 40, delay: 300_000)
    _ = sides[1].call(times: 100, delay: 300_000)
    var (now, delay, sleeps): (UInt64, UInt64, Int) = (sides[1].now, 100_000, 0)
    for exchange in 0..<4_000 {
      // One side waits for as long as the other needs to wake, if it slept, and to answer.
      sides[exchange % 2].now = now
      let isAwake: Bool = sides[exchange % 2].call(times: 1, delay: delay).awake == 1
      now += delay
      delay = isAwake ? 10_000 : 100_000
      if !isAwake { sleeps += 1 }
    }
    #expect(sleeps < 1_000)
  }

  @Test("Without a window nothing is expected")
  func off() {
    var caller = Caller(polling: AnswerPolling(window: 0))
    #expect(caller.call(times: 10, delay: 20_000).polled == 0)
  }
}
