public import AloftMCP
internal import AloftSystem
public import Logging

extension ToolServer {
  /// Logs each run of a tool at `level`, with its outcome and duration but without arguments and
  /// result. Thrown errors are logged as errors; a client's mistakes as notices. An error without a
  /// description or a message of its own is logged by its type's name, without its properties.
  public func logCalls(to logger: Logger, level: Logger.Level = .info) {
    addMiddleware { call, next in
      try await ToolCallOutcome.observe(next) { outcome, duration in
        var metadata: Logger.Metadata = call.metadata
        metadata["outcome"] = .string(outcome.rawValue)
        metadata["duration_ms"] = .stringConvertible(Int(duration / .milliseconds(1)))
        logger.log(level: level, "tool call ended", metadata: metadata)
      }
    }
    onError { call, error in
      var metadata: Logger.Metadata = call.metadata
      metadata["error"] = oneLine(errorTextForOperators(error))
      let isMistake: Bool = error is ArgumentError || error is ResourceNotFound
      logger.log(level: isMistake ? .notice : .error, "request failed", metadata: metadata)
    }
  }
}

extension ToolCall {
  fileprivate var metadata: Logger.Metadata {
    var all: Logger.Metadata = ["method": .string(method), "name": oneLine(name)]
    all["principal"] = principal.map(oneLine)
    return all
  }
}

/// A client's text can neither begin a line of the log nor flood it.
private func oneLine(_ text: String) -> Logger.MetadataValue {
  .string(text.escapedForLog(bytesMax: 1_000))
}
