package import AloftHTTP

/// JSON-RPC batches, which only revision 2025-03-26 has.
extension HTTPEndpoint {
  static let batchMax: Int = 100

  /// Whether a body begins as an array.
  package static func isBatch(_ body: [UInt8]) -> Bool {
    body.first { $0 > 0x20 } == UInt8(ascii: "[")
  }

  /// The messages of a batch; nil if the body is no JSON, or the revision has no batches.
  static func batch(_ body: [UInt8], revision: String?) -> [JSONText]? {
    revision ?? "" <= "2025-03-26" ? try? JSONScanner.checkMessage(body).elements : nil
  }

  /// Gives a session's peer the messages one by one, and responds with one stream for all. Returns
  /// nil for what is no batch of such a session.
  package func respond(
    toBatch body: [UInt8], of http: HTTPRequest, _ principal: String?
  ) async throws -> HTTPResponse? {
    guard Self.isBatch(body), let id = http.fields["mcp-session-id"],
      let elements = Self.batch(body, revision: http.fields["mcp-protocol-version"])
    else { return nil }
    guard 1...Self.batchMax ~= elements.count else {
      if !elements.isEmpty { ToolLimit.batchSize.report() }
      let reason = "a batch must have 1 to \(Self.batchMax) messages, not \(elements.count)"
      let error: JSON = ProtocolError.invalidRequest(reason).message(to: nil)
      return HTTPResponse(.badRequest, as: .json, body: error.bytes)
    }
    guard let session = try await session(id, principal) else { return Self.noSession }
    var (calls, errors): ([SessionCall], [UInt8]) = ([], [])
    for element in elements {
      do throws(ProtocolError) {
        if let call = try await begin(element, in: session) { calls.append(call) }
      } catch { errors += Self.event(error.answer(to: element["id"]).bytes) }
    }
    if calls.isEmpty, errors.isEmpty { return HTTPResponse(.accepted) }
    return .stream(fields: Self.streamFields) { [calls, errors] body in
      if !errors.isEmpty { try await body.write(errors) }
      try await withThrowingTaskGroup(of: (SessionCall, [UInt8]?).self) { group in
        for call in calls { group.addTask { (call, await call.nextEvents()) } }
        while let (call, events) = try await group.next() {
          guard let events else { continue }
          try await body.write(events)
          group.addTask { (call, await call.nextEvents()) }
        }
      }
    }
  }

  private func begin(
    _ element: JSONText, in session: HTTPSession
  ) async throws(ProtocolError) -> SessionCall? {
    switch try IncomingMessage(Array(element.text.utf8)) {
    case .answer(let answer): session.peer?.takeAnswer(answer)
    case .request(let request) where request.id == nil: session.take(notification: request)
    case .request(let request):
      if request.setting != nil,
        let version = try await keeper?.remember(request, in: session.id, of: session.principal)
      {
        session.advance(to: version, isWhole: false)
      }
      if let call = SessionCall(request, in: session, of: self, isPrimed: false) { return call }
      throw .invalidRequest("the session has ended")
    }
    return nil
  }
}
