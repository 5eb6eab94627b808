import Aloft
import AloftEngine
import AloftSystem
import RuntimeSupport
import TestSupport
import Testing

/// Each limit that the runtime enforces on a connection is logged by its name, at a bounded rate.
@Suite(.serialized)
struct LimitLogTests {
  /// Answers each message with more than a peer's socket can take.
  final class Flood: Aloft.ConnectionHandler {
    func received(_ connection: Connection, _ bytes: RawSpan) {
      connection.write([UInt8](repeating: 0, count: 16 << 20))
    }
    func draining(_ connection: Connection) { connection.close() }
  }

  @Test("A limit gets one line in ten seconds, which counts the reports in between")
  func rate() {
    let (lines, nowNs): (Guarded<[String]>, Guarded<UInt64>) = (.init([]), .init(0))
    let log = LimitLog(
      clockNs: { nowNs.with { $0 } }, output: { line in lines.with { $0.append(line) } })
    for number in 0..<1_000 { log.report("a", "effect \(number)") }
    log.report("b", "other")
    nowNs.with { $0 = 10_000_000_000 }
    log.report("a", "last")
    let expected: [String] = [
      "the limit a was reached: effect 0", "the limit b was reached: other",
      "the limit a was reached: effect 1 (and 999 more reports)",
    ]
    #expect(lines.with { $0 } == expected)
  }

  @Test(
    "The line names the limit, and the hook for uncaught errors isn't called",
    arguments: [
      "connectionsMax", "idleTimeout", "writeStallTimeout", "lineBytesMax", "frameBytesMax",
    ])
  func named(limit: String) async throws {
    let lines: Guarded<[String]> = .init([])
    var runtimeOptions = Runtime.Options(eventLoops: 1, connectionsMax: 1)
    runtimeOptions.onUncaughtError = { Issue.record("\($0)") }
    var options = ConnectionOptions()
    switch limit {
    case "idleTimeout": options.idleTimeout = .milliseconds(20)
    case "writeStallTimeout": options.writeStallTimeout = .milliseconds(20)
    case "lineBytesMax": options.lineBytesMax = 4
    case "frameBytesMax": options.framing = .lengthPrefixed(max: 4)
    default: break
    }
    try await Runtime.with(runtimeOptions) { runtime in
      runtime.logLimits { line in lines.with { $0.append(line) } }
      let listener: Listener = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: options, handler: Flood())
      let client = try PlainClient(listener.address, profile: .ethernet)
      defer { client.close() }
      if limit == "connectionsMax" {
        (try? PlainClient(listener.address))?.close()
      } else if limit != "idleTimeout" {
        #expect(client.send("a long message"))
      }
      try await until("a line") { lines.with { !$0.isEmpty } }
      #expect(lines.with { $0[0] }.hasPrefix("the limit \(limit) was reached: "))
    }
  }
}
