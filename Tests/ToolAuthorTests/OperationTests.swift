import AloftMCP
import AloftMCPTelemetry
import Dispatch
import InMemoryLogging
import InMemoryTracing
import Logging
import MetricsTestKit
import Testing

struct OperationTests {
  private struct Broken: Error, CustomStringConvertible { var description: String { "a\nb" } }

  private let pair: Pair = Pair()

  @Test func blockedCallsHoldUpNoOther() async throws {
    let (notes, lock): (Notes, DispatchSemaphore) = (Notes(), DispatchSemaphore(value: 0))
    @Sendable func query() -> Bool { lock.wait(timeout: .now() + 120) == .success }
    pair.server.addTool("t", "") { (_: NoArguments, _) in
      notes.add("blocks")
      return query()
    }
    pair.server.addTool("quick", "") { (_: NoArguments, _) in "done" }
    let calls: [Task<String, any Error>] = (0..<60).map { _ in Task { try await pair.text() } }
    try await notes.wait(for: calls.count)
    #expect(try await pair.client.call("quick").text == "done")
    for _ in calls { lock.signal() }
    for call in calls { #expect(try await call.value == "true") }
  }

  @Test func clientGivesUp() async throws {
    pair.server.addTool("t", "") { (_: NoArguments, _) in try await Task.sleep(for: .seconds(600)) }
    let client: InMemoryClient = InMemoryClient(of: pair.server, timeout: .milliseconds(1))
    let error = await #expect(throws: ProtocolError.self) { try await client.call("t") }
    #expect(error?.code == -32001)
  }

  @Test func middlewareWrapsInOrder() async throws {
    let notes: Notes = Notes()
    pair.server.addTool("t", "") { (_: NoArguments, _) -> String in throw Broken() }
    pair.server.onError { call, error in notes.add("\(call.name): \(type(of: error))") }
    for name in ["outer", "inner"] {
      pair.server.addMiddleware { _, next in
        notes.add(name)
        do { return try await next() } catch { return .failure(name) }
      }
    }
    #expect(try await pair.text() == "inner")
    _ = try await pair.text(#"{"x":1}"#)
    #expect(notes.all == ["outer", "inner", "t: Broken", "t: ArgumentError"])
  }

  @Test func telemetry() async throws {
    let (log, metrics, tracer) = (InMemoryLogHandler(), TestMetrics(), InMemoryTracer())
    pair.server.traceCalls(with: tracer)
    pair.server.logCalls(to: Logger(label: "test") { _ in log })
    pair.server.recordMetrics(with: metrics)
    pair.server.addTool("t", "") { (_: NoArguments, _) -> String in
      try tracer.withSpan("query") { _ in throw Broken() }
    }
    let meta: JSON = [InMemoryTracer.traceIDKey: "trace", InMemoryTracer.spanIDKey: "client"]
    _ = try await pair.client.request("tools/call", ["name": "t", "_meta": meta])
    #expect(log.entries.map(\.level) == [.error, .info])
    #expect(log.entries.first?.metadata["error"] == #"a\nb"#)
    let labels: [(String, String)] = [("tool", "t"), ("outcome", "error")]
    #expect(try metrics.expectCounter("aloft_tool_calls_total", labels).totalValue == 1)
    #expect(try metrics.expectMeter("aloft_tool_calls_in_flight", [labels[0]]).values == [1, 0])
    let span = try #require(tracer.finishedSpans.last)
    #expect(span.operationName == "tools/call t" && span.parentSpanID == "client")
    #expect(span.errors.count == 1 && tracer.finishedSpans.first?.parentSpanID == span.spanID)
  }
}
