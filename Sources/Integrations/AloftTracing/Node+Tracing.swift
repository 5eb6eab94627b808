internal import Aloft
public import AloftNode
internal import Instrumentation
public import Tracing

/// The codes with which traced calls are refused.
public enum TracedCallRefusal {
  /// The handler threw an error, which its span contains.
  public static let failed: UInt8 = 2
  /// Only one side traces: `call` has met a node with only `onTracedCall`, or `tracedCall` one with
  /// only `onCall`.
  public static let untraced: UInt8 = CallKind.untracedCode
}

extension Node {
  /// Calls another node in a span, and sends the span's context with the call, so that the other
  /// side's work belongs to the same trace. The other side must receive calls with
  /// ``onTracedCall(_:tracer:handler:)``.
  ///
  /// ```swift
  /// let answer = try await node.tracedCall(2, request, named: "charge")
  /// ```
  /// Any thread; suspends. Costs a span, and some 60 bytes of a message.
  /// - Parameter tracer: by default the process's own.
  /// - Throws: as `Node.call`; ``TracedCallRefusal`` has the codes of `refused`.
  public func tracedCall(
    _ node: Int, _ bytes: [UInt8], named name: String = "call",
    within limit: Duration = .seconds(5), tracer: any Tracer = InstrumentationSystem.tracer
  ) async throws -> [UInt8] {
    try await tracer.withAnySpan(name, ofKind: .client) { span in
      var fields: [String: String] = [:]
      tracer.inject(span.context, into: &fields, using: Fields())
      span.attributes["aloft.node.peer"] = node
      return try await call(
        node, kind: CallKind.traced, TraceEnvelope.bytes(fields, bytes), within: limit)
    }
  }

  /// Answers traced calls of other nodes by `handler`, each in a task of its own and in a span that
  /// belongs to the caller's. Other calls go to the handler of `onCall`.
  ///
  /// ```swift
  /// node.onTracedCall("charge") { from, request in try await charge(request) }
  /// ```
  /// - Parameter handler: gets the number of the calling node and the bytes, and returns the reply.
  ///   An error that it throws is recorded in its span, and the call is refused with
  ///   ``TracedCallRefusal/failed``.
  public func onTracedCall(
    _ name: String = "call", tracer: any Tracer = InstrumentationSystem.tracer,
    handler: @escaping @Sendable (_ from: Int, _ bytes: [UInt8]) async throws -> [UInt8]
  ) {
    let loop = eventLoop
    setTracedCallHandler { call, bytes in
      guard let envelope = TraceEnvelope(unsafe bytes.withUnsafeBytes { unsafe Array($0) }) else {
        return call.refuse(code: TracedCallRefusal.untraced)
      }
      var context = InstrumentationContext.topLevel
      tracer.extract(envelope.fields, into: &context, using: Fields())
      // The link of the caller limits the number of calls that are under way.
      Task { [context] in
        let answer: [UInt8]? = try? await tracer.withAnySpan(
          name, context: context, ofKind: .server
        ) { span in
          span.attributes["aloft.node.peer"] = call.from
          return try await handler(call.from, envelope.payload)
        }
        try? await loop.run {
          guard let answer else { return call.refuse(code: TracedCallRefusal.failed) }
          unsafe call.reply(answer.span.bytes)
        }
      }
    }
  }
}

/// The fields of a context, as a dictionary.
private struct Fields: Injector, Extractor {
  func inject(_ value: String, forKey key: String, into carrier: inout [String: String]) {
    carrier[key] = value
  }

  func extract(key: String, from carrier: [String: String]) -> String? { carrier[key] }
}
