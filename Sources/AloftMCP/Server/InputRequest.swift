internal import Synchronization

/// What a tool or a prompt asks its client, in the protocol's own words.
///
/// Tools ask users by ``ToolCall/ask(_:for:)``. The other requests are deprecated since revision
/// 2026-07-28, and have no functions of their own.
public struct InputRequest: Sendable {
  package let method: String
  package let params: JSON?

  /// A request "elicitation/create", "sampling/createMessage" or "roots/list".
  public init(_ method: String, _ params: JSON? = nil) {
    self.method = method
    self.params = params
  }

  /// What a client says of itself that answers such a request.
  public var capability: String {
    switch method {
    case "elicitation/create": "elicitation"
    case "sampling/createMessage": "sampling"
    default: "roots"
    }
  }

  var json: JSON { .members(("method", method.json), ("params", params)) }
}

extension ToolCall {
  /// Ends the connection on which the call's client waits, if the client can come back for the
  /// answer: for calls that have nothing to say for a long time.
  public func releaseConnection() {
    guard client.isResumable, task == nil, let id = request.id else { return }
    client.send(.init(.pause, [], for: id.text))
  }

  /// What the client can do, as it says itself.
  public var capabilities: JSONText? {
    request.isModern
      ? request.meta?[Request.prefix + "clientCapabilities"]
      : client.state.withLock { $0.capabilities }
  }

  /// Asks several things at the same time, which have names.
  ///
  /// With revision 2026-07-28 the function that calls this begins again with the answers, as with
  /// ``ask(_:for:)``.
  /// - Returns: the answers by name. With a handshake there is none where the client had an error.
  /// - Throws: ``NobodyToAsk`` if the client can't answer all of them.
  public func request(
    _ all: [(name: String, request: InputRequest)]
  ) async throws -> [String: JSONText] {
    guard all.allSatisfy({ capabilities?[$0.request.capability] != nil }) else {
      throw NobodyToAsk()
    }
    guard request.isModern else {
      return await withTaskGroup(of: (String, JSONText?).self) { group in
        for (name, one) in all {
          group.addTask {
            (name, await client.ask(one.params ?? [:], by: one.method, for: request.id))
          }
        }
        return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
      }
    }
    let known = Dictionary(try answers().map { ($0.name, $0.value) }) { first, _ in first }
    let open = all.filter { known[$0.name] == nil }
    guard open.isEmpty else {
      let requests = JSON.object(open.map { (name: $0.name, value: $0.request.json) })
      // A tool that goes on regardless asks the next one when it is called again.
      progress.questions.withLock { $0.open = $0.open ?? requests }
      throw InputRequired()
    }
    return known
  }

  /// Answers to the questions of earlier rounds, which the client hands back, and of the last one.
  public func answers() throws(ProtocolError) -> [(name: String, value: JSONText)] {
    var all: [(name: String, value: JSONText)] = []
    if let given = request.params?["requestState"] { all = try state.open(given).members }
    let last = request.params?["inputResponses"]?.members ?? []
    if let wrong = last.first(where: { $0.value.kind != .object }) {
      throw .invalidParams("'\(wrong.name)' of 'inputResponses' must be an object")
    }
    return all + last.filter { one in !all.contains { $0.name == one.name } }
  }

  /// The result that asks the open question, if there is one.
  var question: ToolClient.Answer? {
    guard let open = progress.questions.withLock({ $0.open }), let answers = try? answers() else {
      return nil
    }
    let known = JSON.object(answers.map { (name: $0.name, value: .text($0.value)) })
    return .init(
      result: ["inputRequests": open, "requestState": state.seal(known).json],
      type: "input_required")
  }

  private var state: RequestState {
    let target = request.params?["name"]?.string ?? ""
    return RequestState(
      key: client.server.stateKey, context: [client.principal ?? "", request.method, target])
  }
}
