import BenchHarness
import BenchSupport
import Testing

struct CounterTests {
  /// A shell reads a line byte by byte, and then sleeps until its own child has ended.
  @Test func aChildsWorkIsCountedOrTheReasonIsGiven() throws {
    let script: String = "while read -r line; do sleep 0.02; echo; done"
    let shell = try Child(path: "/bin/sh", arguments: ["-c", script], cpu: nil)
    defer { shell.stop(grace: .zero) }
    func ask(times: Int) throws {
      for _ in 0..<times {
        try shell.writeLine(String(repeating: "x", count: 1_000))
        _ = try shell.readLine(within: .seconds(60))
      }
    }
    let counters = ProcessCounters(of: [shell.pid])
    try ask(times: 10)
    let counts: [ProcessCounters.Event: Double] = try counters.count { try ask(times: 5) }
    for event in ProcessCounters.Event.allCases {
      #expect((counts[event] == nil) == (counters.missing[event] != nil))
    }
    #expect(try #require(counts[.wakeups]) > 0)
    if let calls: Double = counts[.syscalls] { #expect((5_000..<10_000).contains(calls)) }
  }
}
