internal import AloftAtomics
internal import AloftHTTP
internal import Synchronization

/// Sessions and calls that other processes find, too.
extension HTTPEndpoint {
  /// An event of a call that lasts, as its client names it: "CALL.17", or "CALL.17.3" for the
  /// third message of the event behind that.
  struct KeptEvent {
    let call: String
    let number: Int
    let part: Int

    init(call: String, number: Int, part: Int = 0) {
      self.call = call
      self.number = number
      self.part = part
    }

    init?(_ id: String) {
      let parts = id.split(separator: ".", omittingEmptySubsequences: false)
      guard 2...3 ~= parts.count, let number = Int(parts[1]), number >= 0,
        let part: Int = parts.count == 3 ? Int(parts[2]) : 0, part >= 0
      else { return nil }
      self.init(call: String(parts[0]), number: number, part: part)
    }

    var id: String { part == 0 ? "\(call).\(number)" : "\(call).\(number).\(part)" }
  }

  /// Tells a peer what the client has told another process. The ids are new, so that the answers
  /// belong to no request of the session, and are dropped.
  private static func replay(_ requests: some Sequence<Request>, to peer: any MessagePeer) {
    for request in requests {
      peer.receive(id: UnguessableID.make().json, request.method, request.params.map(JSON.text))
      if request.method == "initialize" { peer.receive(id: nil, "notifications/initialized", nil) }
    }
  }

  /// The session with this id. If another process has begun it, this one goes on with it.
  func session(_ id: String, _ principal: String?) async throws -> HTTPSession? {
    if let known = sessions[id, principal], try await known.isUpToDate() { return known }
    return try await readSession(id, principal)
  }

  /// The same from all of the keeper's record.
  func readSession(_ id: String, _ principal: String?) async throws -> HTTPSession? {
    let known = sessions[id, principal]
    guard let keeper, let limits = options.sessions else { return known }
    // A process that has the session is told of its changes.
    let kept: KeptSession? =
      if known == nil, let calls { try await calls.latestSession(id, of: principal) } else {
        try await keeper.session(id, of: principal)
      }
    guard let kept else {
      // It was ended elsewhere.
      if known != nil { sessions.end(id) }
      return nil
    }
    if let known {
      known.follow(kept.readVersion)
      if known.advance(to: kept.version, isWhole: true), let peer = known.peer {
        Self.replay(kept.messages.dropFirst(), to: peer)
      }
      return known
    }
    // Before there is a peer, which may start a process.
    try sessions.checkRoom(for: principal, limits, principalMax: nil)
    guard let epoch: UInt64 = try await keeper.nextEpoch(of: id, principal) else { return nil }
    let session = HTTPSession(id: id, principal, limits, isShared: true)
    let peer = makePeer(true, principal) { [weak session] in session?.send($0) }
    peer.takeOver(epoch: epoch)
    session.advance(to: kept.version, isWhole: true)
    session.follow(kept.readVersion)
    Self.replay(kept.messages, to: peer)
    session.begin(peer)
    return try await adopt(session, limits, principalMax: nil)
  }

  /// Adds a session to the table, and closes it if that has no room or has it already.
  func adopt(
    _ new: HTTPSession, _ limits: ToolServer.SessionOptions, principalMax: Int?
  ) async throws -> HTTPSession {
    var isAdopted: Bool = false
    defer { if !isAdopted { new.close() } }
    let (session, evicted) = try sessions.adopt(new, limits, principalMax: principalMax)
    isAdopted = session === new
    if let evicted { await end(evicted: evicted) }
    return session
  }

  /// Ends a session that has given way here, unless its client has used another process since.
  private func end(evicted session: HTTPSession) async {
    if let calls {
      let idle: Duration = .now - (session.idleSince ?? .now)
      let question: JSON = SessionNotice.isUsed.message(session, .integer(Int(idle.milliseconds)))
      guard calls.calls(in: session.id).isEmpty, await calls.askPeers(question).isEmpty else {
        return
      }
    }
    // If this fails, the session ends by its idle time-out.
    try? await end(session)
  }

  /// Ends a session at all processes.
  func end(_ session: HTTPSession) async throws(ProtocolError) {
    sessions.end(session.id)
    try await keeper?.endSession(session.id, of: session.principal)
    await notify(.end, session)
  }

  /// Returns when the other processes have acted on a notice, so that later requests find it done.
  func notify(_ notice: SessionNotice, _ session: HTTPSession, _ value: JSON = .null) async {
    _ = await calls?.askPeers(notice.message(session, value))
  }

  /// Cancels the requests with an id, wherever they run.
  func cancel(_ id: JSONText, _ params: JSONText, in session: HTTPSession) async throws {
    session.cancel(params)
    guard let calls else { return }
    await notify(.cancel, session, .text(params))
    for call in calls.calls(in: session.id) where call.request == id.text {
      _ = try await calls.cancel(call.id, of: session.principal)
    }
    try await calls.cancelCall(of: id, in: session.id, of: session.principal)
  }

  /// The rest of a request's stream that another process has; nil if none has it.
  func relayEvents(after id: String, of session: HTTPSession) async -> HTTPResponse? {
    guard let calls,
      let first = await calls.askPeers(SessionNotice.events.message(session, id.json)).first
    else { return nil }
    return .endless(fields: Self.streamFields) { body in
      let release: @Sendable () -> Void = session.hold()
      defer { release() }
      var reply: JSONText? = first
      while let text: String = reply?["text"]?.string, let id: JSONText = reply?["id"] {
        try await body.write(text.isEmpty ? ":\n\n" : text)
        if reply?["isLast"]?.boolean == true { return }
        reply = await calls.askPeers(SessionNotice.events.message(session, .text(id))).first
      }
    }
  }

  /// Has the keeper run a call that lasts. Returns nil for one that doesn't.
  func answerKept(
    _ call: Request, in session: HTTPSession, isPrimed: Bool
  ) async throws(ProtocolError) -> HTTPResponse? {
    guard let keeper = calls, call.method == "tools/call" else { return nil }
    let client = session.peer as? ToolClient
    do throws(ProtocolError) {
      // The keeper runs the call without its client.
      if let client, let tool: Tool = client.server.tool(for: call) {
        try client.checkAccess(to: tool.options, of: call, unknown: .noTool(tool.name))
      }
      try client?.enter()
    } catch {
      return Self.json(inSession: error.answer(to: call.id))
    }
    let release: @Sendable () -> Void = session.hold()
    defer { release() }
    var begun: String?
    defer { if begun == nil { client?.leave() } }
    do throws(ProtocolError) {
      begun = try await keeper.beginCall(
        call, in: session.id, logLevel: client?.state.withLock { $0.logLevel },
        of: session.principal)
    } catch {
      // The cluster is out of reach, so another node may do better.
      if error.code == -32603 { throw error }
      return Self.json(inSession: error.answer(to: call.id))
    }
    guard let kept = begun else { return nil }
    client?.leave(after: kept)
    let event = KeptEvent(call: kept, number: 0)
    return try await stream(event, in: session.id, of: session.principal, isPrimed: isPrimed)
  }

  /// What the client of a call that lasts gets from behind an event on. A shutdown doesn't wait for
  /// it, because the client goes on at another process.
  func stream(
    _ event: KeptEvent, in session: String, of principal: String?, isPrimed: Bool
  ) async throws(ProtocolError) -> HTTPResponse {
    let found = try await calls?.messages(
      of: event.call, after: event.number, part: event.part, of: principal)
    guard let messages = found else {
      return .text("the call '\(event.call)' is unknown, or its time is over\n", .badRequest)
    }
    let keepAlive = options.keepAlive
    return .endless(fields: Self.streamFields) { [sessions] body in
      let release: (@Sendable () -> Void)? = sessions[session, principal]?.hold()
      defer { release?() }
      let parts = Feed<[UInt8]>()
      let alive = Pulse.every(keepAlive) { parts.send(Array(":\n\n".utf8), droppableBytes: 3) }
      let work = Task {
        for await one in messages {
          let id: String = KeptEvent(call: event.call, number: one.event, part: one.part).id
          let bytes: [UInt8] = Self.event(one.message.bytes, id: "id: \(id)\n")
          parts.send(bytes, droppableBytes: one.message["id"] == nil ? bytes.count : 0)
        }
        parts.finish()
      }
      defer {
        alive.cancel()
        work.cancel()
      }
      if isPrimed {
        // A shutdown may have cancelled this task already, and without the id the call is lost.
        try await Task { try await body.write("id: \(event.id)\n\(Self.retry)data: \n\n") }.value
      }
      while let part: [UInt8] = await parts.next() { try await body.write(part) }
    }
  }
}
