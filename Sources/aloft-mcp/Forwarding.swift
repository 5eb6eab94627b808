import AloftMCP
import Synchronization

/// Requests of one client that are under way at the server, by the JSON of their id.
final class Forwarding: Sendable {
  private struct Place {
    let link: ServerLink
    let number: Int
  }

  let gateway: Gateway
  /// What the client gets.
  let output: @Sendable (ToolMessage) -> Void
  private let calls = Mutex<[String: Place]>([:])

  init(_ gateway: Gateway, _ output: @escaping @Sendable (ToolMessage) -> Void) {
    self.gateway = gateway
    self.output = output
  }

  /// The id of the request that was sent last: what the server says meanwhile belongs to it, as far
  /// as anybody can know.
  var latest: String? { calls.withLock { $0.max { $0.value.number < $1.value.number }?.key } }

  /// Sends a request, whose answer goes to the client.
  /// - Parameter translate: makes the result that the client expects.
  func send(
    _ request: Request, to link: ServerLink,
    translate: @escaping @Sendable (JSONText) -> JSON = { .text($0) }
  ) {
    guard let id = request.id else { return }
    let key = id.text
    guard !calls.withLock({ $0.keys.contains(key) }) else {
      return output(ProtocolError.invalidRequest("id \(key) is in use").answer(to: id))
    }
    gateway.figures.calls.add(1, ordering: .relaxed)
    link.call { number in
      // Before the server can answer.
      calls.withLock { $0[key] = Place(link: link, number: number) }
      return ServerLink.Call(
        method: request.method, params: Self.params(of: request, token: number),
        isRepeatable: gateway.isRepeatable(request),
        progress: { [output] params in
          guard let token = request.progressToken else { return }
          output(Self.progress(params, token, for: key))
        }
      ) { [self] outcome in
        guard calls.withLock({ $0.removeValue(forKey: key) }) != nil else { return }
        output(answer(request, id, outcome, translate))
      }
    }
  }

  /// The client doesn't want an answer to its request any more.
  func cancel(_ id: String, reason: String?) {
    let place = calls.withLock { $0.removeValue(forKey: id) }
    place?.link.cancel(place?.number ?? 0, reason: reason)
  }

  func cancelAll() {
    for id in calls.withLock({ Array($0.keys) }) { cancel(id, reason: "the client has gone") }
  }

  private func answer(
    _ request: Request, _ id: JSONText, _ outcome: ServerLink.Outcome,
    _ translate: (JSONText) -> JSON
  ) -> ToolMessage {
    switch outcome {
    case .answer(let answer):
      guard let result = answer["result"] else {
        let error = answer["error"]
        return ProtocolError(
          code: Self.code(error?["code"]?.integer ?? -32603, isModern: request.isModern),
          message: error?["message"]?.string ?? "the server gives no reason",
          data: error?["data"].map(JSON.text)
        ).answer(to: id)
      }
      if request.method == "tools/list" { gateway.learn(from: result) }
      return Self.answer(id, translate(result))
    case .lost(let reason):
      gateway.figures.lost.add(1, ordering: .relaxed)
      return Self.failure(of: request, id, reason, translate)
    }
  }

  /// The answer to a request that the server hasn't answered.
  static func failure(
    of request: Request, _ id: JSONText, _ reason: String,
    _ translate: (JSONText) -> JSON = { .text($0) }
  ) -> ToolMessage {
    guard request.method == "tools/call" else {
      return ProtocolError(code: -32603, message: reason).answer(to: id)
    }
    // The model sees a result, and can decide what to do.
    let name = request.params?["name"]?.string ?? ""
    let content: JSON = ["type": "text", "text": "'\(name)' failed: \(reason)"]
    let result: JSON = ["content": [content], "isError": true]
    guard let text = try? JSONScanner.check(result.bytes) else { return answer(id, result) }
    return answer(id, translate(text))
  }

  static func answer(_ id: JSONText, _ result: JSON) -> ToolMessage {
    let message: JSON = ["jsonrpc": "2.0", "id": .text(id), "result": result]
    return ToolMessage(.answer(error: nil), message.bytes, for: id.text)
  }

  /// "No such resource" has had a code of its own.
  private static func code(_ code: Int, isModern: Bool) -> Int {
    isModern && code == -32002 ? -32602 : code
  }

  /// The parameters as the server gets them: with the call's number as progress token, and without
  /// what servers with a handshake don't know.
  private static func params(of request: Request, token: Int) -> JSON? {
    guard let params = request.params, let meta = request.meta else {
      return request.params.map(JSON.text)
    }
    let kept = meta.members.compactMap { name, value -> (name: String, value: JSON)? in
      if name == "progressToken" { return (name, .integer(token)) }
      return name.hasPrefix(Request.prefix) ? nil : (name, .text(value))
    }
    let others = params.members.filter { $0.name != "_meta" }.map { ($0.name, JSON.text($0.value)) }
    return .object(others + (kept.isEmpty ? [] : [(name: "_meta", value: .object(kept))]))
  }

  private static func progress(
    _ params: JSONText, _ token: JSONText, for request: String
  ) -> ToolMessage {
    let members = params.members.map { name, value in
      (name: name, value: JSON.text(name == "progressToken" ? token : value))
    }
    let message = ServerLink.notification("notifications/progress", .object(members))
    return ToolMessage(.event, message.bytes, for: request)
  }
}
