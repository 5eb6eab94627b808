internal import Synchronization

extension ToolCall {
  /// A call without a client, to test a tool's function directly. Its reports go nowhere, and
  /// questions throw ``NobodyToAsk``: `InMemoryClient` has both.
  /// - Parameters:
  ///   - principal: whose call it is.
  ///   - saved: what an earlier run has saved.
  /// - Throws: if `saved` can't be encoded.
  public init(principal: String? = nil, saved: (any Encodable)? = nil) throws {
    let server: ToolServer = ToolServer(named: "test", version: "0")
    let message: [UInt8] = Request.json(id: 1, "tools/call", .none).bytes
    guard case .request(let request) = try IncomingMessage(message) else {
      preconditionFailure("a message with a method is a request")
    }
    self.init(client: ToolClient(of: server, principal: principal) { _ in }, request: request)
    let text: JSONText? = try FoundationBridge.isSaving.withValue(true) {
      try saved.map { try JSONScanner.check(JSON($0).bytes) }
    }
    progress.state.withLock { $0.saved = text }
  }

  /// The request's method, as "tools/call" or "resources/read".
  public var method: String { request.method }

  /// The name of the tool or the prompt, or the address of the resource; empty for a list.
  public var name: String {
    let key: String = method == "resources/read" ? "uri" : "name"
    guard method == "completion/complete" else { return (try? request.string(key)) ?? "" }
    let reference: JSONText? = request.params?["ref"]
    return reference?[reference?["type"]?.string == "ref/prompt" ? "name" : "uri"]?.string ?? ""
  }

  /// The arguments as the client sent them, before any correction.
  public var arguments: JSONText {
    guard method == "completion/complete" else { return request.arguments }
    return request.params?["context"]?["arguments"] ?? .emptyObject
  }

  /// The request's `_meta`, where clients put `traceparent`, for example.
  public var meta: JSONText? { request.meta }

  /// What the call has saved last, as any `Decodable` type. Nil at its first run.
  /// - Throws: ``ArgumentError`` if it is of another type, as after a change of the tool.
  @_disfavoredOverload
  public func saved<Value: Decodable>(_: Value.Type = Value.self) throws -> Value? {
    try FoundationBridge.isSaving.withValue(true) { try saved(JSONText.self)?.decode(Value.self) }
  }

  /// Asks the client's user by a form that is made of a flat `Decodable` type.
  /// - Returns: the answer, or nil if the user doesn't want to give one.
  /// - Throws: ``NobodyToAsk`` if the client has no such form.
  @_disfavoredOverload
  public func ask<Answer: Decodable>(
    _ question: String, for _: Answer.Type = Answer.self
  ) async throws -> Answer? {
    let reply: Reply = try await ask(question, schema: .schema(of: Answer.self))
    guard case .accepted(let answer) = reply else { return nil }
    return try answer.decode(Answer.self)
  }
}
