internal import AloftMCPCore
internal import AloftNode

/// Sessions of clients with a handshake. Their calls that last are tasks, whose events become the
/// messages that such a client knows.
extension ClusterTasks: CallKeeper, ClusterSessionKeeper {
  /// Any node answers for any session by itself.
  func newHome() -> NodeIncarnation? { nil }

  /// Tools work without a quorum, and so number their questions at random instead.
  func nextEpoch(of session: String, _ principal: String?) -> UInt64? { 0 }

  /// By this name any node finds the call of a request.
  private static func name(_ request: JSONText, in session: String) -> String {
    "aloft-mcp \(session) \(request.text)"
  }

  func beginCall(
    _ call: Request, in session: String, logLevel: LogLevel?, of principal: String?
  ) async throws(ProtocolError) -> String? {
    guard let options = server?.taskOptions(for: call), !options.isRequired, let id = call.id
    else { return nil }
    return try await asking {
      let handshake = try await client(session, principal)?.record.messages.first
      var record = try TaskRecord(call, options, of: principal)
      let client = JSON.members(
        ("id", .text(id)), ("session", session.json),
        ("level", logLevel?.rawValue.json), ("token", call.progressToken.map(JSON.text)),
        ("capabilities", handshake?.params?["capabilities"].map(JSON.text)))
      record.client = try JSONScanner.check(client.bytes)
      do {
        return try await create(record, named: Self.name(id, in: session)).text
      } catch let failure as SessionFailure where [.exists, .invalid].contains(failure.code) {
        // The id was used before, or is too long for a name. Who tracks the task finds it.
        return try await create(record, named: nil).text
      }
    }
  }

  func cancelCall(
    of request: JSONText, in session: String, of principal: String?
  ) async throws(ProtocolError) {
    let id = try await asking {
      try await node.sessions.session(named: Self.name(request, in: session)).text
    }
    _ = try await cancel(id, of: principal)
  }

  func latestSession(_ id: String, of principal: String?) async throws(ProtocolError)
    -> KeptSession?
  {
    // Tools that answer at once work without a quorum.
    guard await node.status()?.isAccepting == true else {
      return try await session(id, of: principal)
    }
    return try await asking {
      try await client(id, principal, .linearizable).map(KeptSession.init)
    }
  }

  func takeAnswer(_ answer: JSONText, of principal: String?) async throws(ProtocolError) {
    let parts = answer["id"]?.string?.split(separator: ".") ?? []
    guard parts.count == 2 else { return }
    // An error counts as none.
    let result = answer["result"].map(JSON.text) ?? ["action": "cancel"]
    let answers = try await asking {
      try JSONScanner.check(JSON.object([(name: String(parts[1]), value: result)]).bytes)
    }
    _ = try await self.answer(String(parts[0]), answers, of: principal)
  }

  func messages(
    of call: String, after event: Int, part: Int, of principal: String?
  ) async throws(ProtocolError) -> AsyncStream<KeptMessage>? {
    try await asking {
      guard let (session, contents, _) = try await find(call, principal),
        let client = TaskRecord(contents.state)?.client
      else { return nil }
      let last = try await session.lastEvent(before: min(UInt64(event) + 1, contents.nextEvent))
      if last?.kind == .end, UInt64(event) >= contents.firstEvent {
        // The client has it all.
        return AsyncStream { $0.finish() }
      }
      return try await TaskEventReader(session, from: UInt64(event) + 1) { [self] last, published in
        let number = Int(published)
        let all: [TaskEvent] = last.earlier + [last]
        var messages: [KeptMessage] = []
        for (index, one) in all.enumerated().dropFirst(number - 1 == event ? part : 0) {
          guard let message = try await message(one, call, client, session) else { continue }
          let isLast: Bool = index == all.count - 1
          messages.append(
            KeptMessage(event: isLast ? number : number - 1, part: isLast ? 0 : index + 1, message))
        }
        return messages
      }.stream
    }
  }

  /// What an event says to a client with a handshake; nil if that is nothing.
  private func message(
    _ event: TaskEvent, _ call: String, _ client: JSONText, _ session: Session
  ) async throws -> JSON? {
    switch event.kind {
    case .step:
      guard let token = client["token"], let progress = event.progress else { return nil }
      let params = JSON.members(
        ("progressToken", .text(token)), ("progress", .number(progress)),
        ("total", event.total.map(JSON.number)),
        ("message", event.isUnnamed ? .none : event.message?.json))
      return ["jsonrpc": "2.0", "method": "notifications/progress", "params": params]
    case .log:
      let params = JSON.members(("level", event.level?.json), ("data", event.text?.json))
      return ["jsonrpc": "2.0", "method": "notifications/message", "params": params]
    case .questions:
      let record = TaskRecord(try await session.read().state)
      guard let name = event.question,
        let form = record?.questions.first(where: { $0.name == name })?.value
      else { return nil }
      return [
        "jsonrpc": "2.0", "id": "\(call).\(name)".json, "method": "elicitation/create",
        "params": .text(form),
      ]
    case .withdrawal:
      guard let name = event.question else { return nil }
      return [
        "jsonrpc": "2.0", "method": "notifications/cancelled",
        "params": ["requestId": "\(call).\(name)".json],
      ]
    case .end:
      let id = client["id"].map(JSON.text)
      switch TaskRecord(try await session.read().state)?.outcome {
      case .completed(let result):
        return .members(("jsonrpc", "2.0"), ("id", id), ("result", result))
      case .failed(let error): return .members(("jsonrpc", "2.0"), ("id", id), ("error", error))
      // A cancelled request has no answer.
      case .cancelled, nil: return nil
      }
    }
  }
}
