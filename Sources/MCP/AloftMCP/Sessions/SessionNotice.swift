internal import AloftAtomics
internal import Synchronization

/// What a process tells or asks the others about a session, because its client's requests reach
/// any of them.
enum SessionNotice: String {
  /// With the client's response to a question.
  case answer
  /// With the parameters of `notifications/cancelled`.
  case cancel
  /// With a request that changes the log level or a subscription.
  case setting
  /// The client has opened its GET stream at the sender.
  case listening
  case end
  /// With milliseconds. The reply is `true` if the session was used within them.
  case isUsed
  /// With an event's id. The process that has that stream replies with what follows.
  case events

  /// A client's value travels as a string, so that it isn't nested deeper than it may be.
  func message(_ session: HTTPSession, _ value: JSON = .null) -> JSON {
    .members(
      ("notice", rawValue.json), ("session", session.id.json),
      ("principal", session.principal?.json), ("value", value.text.json))
  }
}

extension ToolServer {
  /// Takes a message of another process with the same sessions.
  package func reply(toPeer message: JSONText) async -> JSON {
    if let changes: JSONText = message["changes"] { audience.receive(changes) }
    guard let notice = message["notice"]?.string.flatMap(SessionNotice.init),
      let id: String = message["session"]?.string, let text: String = message["value"]?.string,
      let value: JSONText = try? JSONScanner.check(Array(text.utf8)),
      let keeper = keeper.read({ $0 })
    else { return .null }
    let principal: String? = message["principal"]?.string
    let session: HTTPSession? = sessions[id, principal]
    switch notice {
    case .answer: session?.peer?.takeAnswer(value)
    case .cancel:
      session?.cancel(value)
      for call in keeper.calls(in: id) where call.request == value["requestId"]?.text {
        _ = try? await keeper.cancel(call.id, of: principal)
      }
    case .setting:
      session?.peer?.receive(
        id: UnguessableID.make().json, value["method"]?.string ?? "", value["params"].map(JSON.text)
      )
    case .listening: session?.stopListening()
    case .end: if session != nil { sessions.end(id) }
    case .isUsed:
      let since: ContinuousClock.Instant =
        .now - Duration.milliseconds(value.integer ?? 0).clampedToClock
      let isRecent: Bool = session.map { $0.idleSince ?? .now >= since } ?? false
      if isRecent || !keeper.calls(in: id).isEmpty { return true }
    case .events: return await session?.events(after: value.string ?? "") ?? .null
    }
    return .null
  }
}

extension HTTPSession {
  /// What follows an event of a request's stream, as it is sent. Waits for it for up to a second.
  fileprivate func events(after id: String) async -> JSON {
    guard id.hasPrefix(mark), var reader: Reader = resume(after: id) else { return .null }
    defer { detach(reader) }
    var (events, isLast) = next(&reader, isPrimed: true)
    if events.isEmpty, !isLast {
      let timer = Task { [news = reader.news] in
        try await Alarms.sleep(for: .seconds(1))
        news.send(())
      }
      defer { timer.cancel() }
      isLast = await reader.news.next() == nil
      if !isLast { (events, isLast) = next(&reader, isPrimed: true) }
    }
    let text: [UInt8] = events.flatMap {
      HTTPEndpoint.event($0.message.bytes, id: "id: \(mark)\(reader.stream)-\($0.number)\n")
    }
    return [
      "text": String(decoding: text, as: UTF8.self).json, "isLast": .boolean(isLast),
      "id": "\(mark)\(reader.stream)-\(reader.position)".json,
    ]
  }
}
