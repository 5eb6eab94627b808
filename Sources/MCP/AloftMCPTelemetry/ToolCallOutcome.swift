internal import AloftMCP

/// How a run of a tool has ended, in the words of logs, metrics and spans.
enum ToolCallOutcome: String {
  case ok
  case error
  case cancelled
  case inputRequired = "input_required"

  /// Runs a tool, and tells `ended` how that went and how long it took.
  static func observe(
    _ run: () async throws -> ToolResult, ended: (ToolCallOutcome, Duration) -> Void
  ) async rethrows -> ToolResult {
    let start: ContinuousClock.Instant = .now
    var outcome: ToolCallOutcome = .error
    defer { ended(outcome, .now - start) }
    do {
      let result: ToolResult = try await run()
      if !result.isError { outcome = .ok }
      return result
    } catch {
      if error is CancellationError { outcome = .cancelled }
      if error is ToolCall.InputRequired { outcome = .inputRequired }
      throw error
    }
  }
}
