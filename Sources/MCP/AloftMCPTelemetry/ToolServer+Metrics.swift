public import AloftMCP
public import Metrics

extension ToolServer {
  /// Records `aloft_tool_calls_total` by `tool` and `outcome`, and by `tool`
  /// `aloft_tool_call_duration_seconds` and `aloft_tool_calls_in_flight`.
  public func recordMetrics(with factory: any MetricsFactory = MetricsSystem.factory) {
    addMiddleware { call, next in
      // Only tools that exist get here, so clients can't make up labels.
      let tool: [(String, String)] = [("tool", call.name)]
      let inFlight: Meter = Meter(
        label: "aloft_tool_calls_in_flight", dimensions: tool, factory: factory)
      inFlight.increment()
      return try await ToolCallOutcome.observe(next) { outcome, duration in
        inFlight.decrement()
        Counter(
          label: "aloft_tool_calls_total", dimensions: tool + [("outcome", outcome.rawValue)],
          factory: factory
        ).increment()
        Metrics.Timer(label: "aloft_tool_call_duration_seconds", dimensions: tool, factory: factory)
          .recordNanoseconds(Int64(duration / .nanoseconds(1)))
      }
    }
  }
}
