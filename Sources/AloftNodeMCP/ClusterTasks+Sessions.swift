internal import AloftMCPCore
internal import AloftNode

/// Sessions of clients with a handshake. Their calls that last are tasks, whose events become the
/// messages that such a client knows.
extension ClusterTasks: CallKeeper, ClusterSessionKeeper {
  /// Any node answers for any session by itself.
  func newHome() -> NodeIncarnation? { nil }

  /// By this name any node finds the call of a request.
  private static func name(_ request: JSONText, in session: String) -> String {
    "aloft-mcp \(session) \(request.text)"
  }

  func beginCall(
    _ call: Request, in session: String, of principal: String?
  ) async throws(ProtocolError) -> String? {
    guard let options = server?.taskOptions(for: call), !options.isRequired, let id = call.id
    else { return nil }
    return try await asking {
      let handshake = try await client(session, principal)?.record.messages.first
      var record = try TaskRecord(call, options, of: principal)
      let client = JSON.members(
        ("id", .text(id)), ("session", session.json),
        ("token", call.progressToken.map(JSON.text)),
        ("capabilities", handshake?.params?["capabilities"].map(JSON.text)))
      record.client = try JSONScanner.check(client.bytes)
      do {
        return try await create(record, named: Self.name(id, in: session)).text
      } catch let failure as SessionFailure where failure.code == .exists {
        throw ProtocolError.invalidRequest("id \(id.text) is in use")
      }
    }
  }

  func cancelCall(
    of request: JSONText, in session: String, of principal: String?
  ) async throws(ProtocolError) {
    let id = try await asking {
      try await node.sessions.get(
        named: Self.name(request, in: session), principal: try await owner(principal))?.text
    }
    if let id { _ = try await cancel(id, of: principal) }
  }

  /// Cancels a call when its client has ended its session, which doesn't expire before the call
  /// has ended.
  func watch(_ session: String, of principal: String?, for run: TaskRun) {
    run.keep(
      Task { [weak run] in
        while run?.isOver == false {
          do {
            let owner = try await owner(principal)
            if let found = try await node.sessions.read(session, principal: owner) {
              for try await _ in try await found.session.subscribe() {}
              return
            }
            run?.cancel()
            return
          } catch is CancellationError { return } catch {
            // The session is gone, as the next attempt finds, or out of reach for now.
            try? await Task.sleep(for: .milliseconds(100))
          }
        }
      })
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
    of call: String, after event: Int, of principal: String?
  ) async throws(ProtocolError) -> AsyncStream<KeptMessage>? {
    try await asking {
      guard let (session, contents, _) = try await find(call, principal),
        let client = TaskRecord(contents.state)?.client
      else { return nil }
      let (stream, feed) = AsyncStream.makeStream(of: KeptMessage.self)
      let last = try await session.lastEvent(before: contents.nextEvent)
      if last?.kind == .end, UInt64(event) + 1 >= contents.nextEvent {
        // The client has it all.
        feed.finish()
        return stream
      }
      let events = try await session.subscribe(from: UInt64(event) + 1)
      let work = Task {
        defer { feed.finish() }
        for try await published in events {
          guard let event = TaskEvent(published.bytes) else { continue }
          if let message = try await message(event, call, client, session) {
            feed.yield(KeptMessage(event: Int(published.number), message))
          }
          if event.kind == .end { return }
        }
      }
      feed.onTermination = { _ in work.cancel() }
      return stream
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
        ("total", event.total.map(JSON.number)), ("message", event.message?.json))
      return ["jsonrpc": "2.0", "method": "notifications/progress", "params": params]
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
