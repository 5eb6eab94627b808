public import AloftMCP
public import Tracing

extension ToolServer {
  /// Makes a span "tools/call NAME" of each run of a tool, which is the parent of the tool's own.
  /// It continues the trace that the request's `_meta` names, also on a node that takes over.
  public func traceCalls(with tracer: any Tracer = InstrumentationSystem.tracer) {
    addMiddleware { call, next in
      var context: ServiceContext = .current ?? .topLevel
      if let meta = call.meta { tracer.extract(meta, into: &context, using: MetaExtractor()) }
      let span: any Tracing.Span = tracer.startSpan(
        "tools/call \(call.name)", context: context, ofKind: .server)
      defer { span.end() }
      span.attributes["mcp.method.name"] = call.method
      span.attributes["gen_ai.tool.name"] = call.name
      do {
        let result: ToolResult = try await ServiceContext.withValue(span.context) {
          try await next()
        }
        if result.isError {
          span.attributes["error.type"] = "tool_error"
          span.setStatus(SpanStatus(code: .error))
        }
        return result
      } catch let error where !(error is ToolCall.InputRequired) {
        span.attributes["error.type"] = "\(type(of: error))"
        span.recordError(RecordedError(description: errorTextForOperators(error)))
        span.setStatus(SpanStatus(code: .error))
        throw error
      }
    }
  }
}

/// Stands for an error in a span. Tracers would export the properties of the error itself.
private struct RecordedError: Error, CustomStringConvertible {
  let description: String
}

private struct MetaExtractor: Extractor {
  func extract(key: String, from meta: JSONText) -> String? { meta[key]?.string }
}
