internal import Synchronization

/// What a tool or a prompt asks its client, in the protocol's own words.
///
/// Tools ask users by `ToolCall.ask(_:for:)`. The other requests are deprecated since revision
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

  /// Whether a client with these capabilities can answer it.
  func isOffered(by capabilities: JSONText?) -> Bool {
    guard let offer: JSONText = capabilities?[capability], offer.kind != .null else { return false }
    guard capability == "elicitation" else { return true }
    if params?["mode"]?.text == #""url""# { return offer["url"] != nil }
    // A client that names no mode has forms.
    return offer["form"] != nil || offer["url"] == nil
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
  /// `ask(_:for:)`.
  /// - Returns: the answers by name. With a handshake there is none where the client had an error.
  /// - Throws: ``NobodyToAsk`` if the client can't answer all of them.
  public func request(
    _ all: [(name: String, request: InputRequest)]
  ) async throws -> [String: JSONText] {
    guard all.allSatisfy({ $0.request.isOffered(by: capabilities) }) else {
      throw NobodyToAsk()
    }
    guard request.isModern else { return try await wait(for: all) }
    let rounds: Rounds = try rounds()
    let known = Dictionary(rounds.answers.map { ($0.name, $0.value) }) { first, _ in first }
    let open = all.filter { name, request in
      known[name] == nil || rounds.asked.map { $0[name] != request.json.digest } ?? false
    }
    guard open.isEmpty else {
      if task != nil {
        let kept = known.filter { one in !open.contains { $0.name == one.key } }
        return try await wait(for: open).merging(kept) { new, _ in new }
      }
      let requests = JSON.object(open.map { (name: $0.name, value: $0.request.json) })
      // A tool that goes on regardless asks the next one when it is called again.
      progress.state.withLock { $0.open = $0.open ?? requests }
      throw InputRequired()
    }
    return known
  }

  /// Asks while the tool goes on. A task carries elicitations only.
  private func wait(
    for all: [(name: String, request: InputRequest)]
  ) async throws -> [String: JSONText] {
    guard task == nil || all.allSatisfy({ $0.request.capability == "elicitation" }) else {
      throw NobodyToAsk()
    }
    return await withTaskGroup(of: (String, JSONText?).self) { group in
      for (name, one) in all {
        group.addTask {
          if let task { return (name, await task.ask(one.params ?? [:])) }
          return (name, await client.ask(one.params ?? [:], by: one.method, for: request.id))
        }
      }
      return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
    }
  }

  /// Asks for a form by a result. Its name follows from the form and the arguments, not from the
  /// order of the questions, which may differ from run to run.
  func request(form: JSON) async throws -> JSONText? {
    let digest: String = JSON.array([form, .text(request.arguments)]).digest
    let (number, repetition): (Int, Int) = progress.state.withLock { questions in
      questions.asked.append(digest)
      return (questions.asked.count, questions.asked.count { $0 == digest })
    }
    // A program that knows the tool may answer by number with its first call, unasked.
    if request.params?["requestState"] == nil,
      let given = try answers().first(where: { $0.name == "question\(number)" })
    {
      return given.value
    }
    let name: String = "question-\(digest)-\(repetition)"
    return try await request([(name, InputRequest("elicitation/create", form))])[name]
  }

  /// What the client has answered so far.
  private struct Rounds {
    /// The digest of what each name has asked; nil if the client hands back no state.
    var asked: [String: String]?
    var answers: [(name: String, value: JSONText)] = []
  }

  private func rounds() throws(ProtocolError) -> Rounds {
    let last = request.params?["inputResponses"]?.members ?? []
    if let wrong = last.first(where: { $0.value.kind != .object }) {
      throw .invalidParams("'\(wrong.name)' of 'inputResponses' must be an object")
    }
    guard let given: JSONText = request.params?["requestState"] else {
      return Rounds(answers: last)
    }
    let kept: JSONText = try state.open(given)
    // Also the state of an earlier version, which doesn't say what was asked.
    guard kept["arguments"]?.string == request.arguments.digest else { return Rounds(asked: [:]) }
    var asked: [String: String] = [:]
    for (name, digest) in kept["asked"]?.members ?? [] { asked[name] = digest.string }
    var seen: Set<String> = []
    let all = (kept["answers"]?.members ?? []) + last
    return Rounds(
      asked: asked, answers: all.filter { asked[$0.name] != nil && seen.insert($0.name).inserted })
  }

  /// Answers to the questions of earlier rounds, which the client hands back, and of the last one.
  public func answers() throws(ProtocolError) -> [(name: String, value: JSONText)] {
    try rounds().answers
  }

  /// The result that asks the open question, if there is one.
  var question: ToolClient.Answer? {
    guard case .object(let open)? = progress.state.withLock({ $0.open }),
      let rounds: Rounds = try? rounds()
    else { return nil }
    var asked: [String: String] = rounds.asked ?? [:]
    for (name, request) in open { asked[name] = request.digest }
    let answers = rounds.answers.filter { one in
      asked[one.name] != nil && !open.contains { $0.name == one.name }
    }
    let kept: JSON = [
      "arguments": request.arguments.digest.json,
      "asked": .object(asked.sorted { $0.key < $1.key }.map { ($0.key, $0.value.json) }),
      "answers": .object(answers.map { ($0.name, .text($0.value)) }),
    ]
    return .init(
      result: ["inputRequests": .object(open), "requestState": state.seal(kept).json],
      type: "input_required")
  }

  private var state: RequestState {
    let target = request.params?["name"]?.string ?? ""
    return RequestState(
      key: client.server.stateKey, context: [client.principal ?? "", request.method, target])
  }
}
