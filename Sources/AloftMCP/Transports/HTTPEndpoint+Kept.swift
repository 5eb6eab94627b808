internal import AloftHTTP

/// Sessions and calls that other processes find, too.
extension HTTPEndpoint {
  /// An event of a call that lasts, as its client names it: "CALL.17".
  struct KeptEvent {
    let call: String
    let number: Int

    init(call: String, number: Int) {
      self.call = call
      self.number = number
    }

    init?(_ id: String) {
      let parts = id.split(separator: ".", omittingEmptySubsequences: false)
      guard parts.count == 2, let number = Int(parts[1]), number >= 0 else { return nil }
      self.init(call: String(parts[0]), number: number)
    }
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
    let known = sessions[id, principal]
    guard let keeper, let limits = options.sessions else { return known }
    guard let kept = try await keeper.session(id, of: principal) else {
      // It was ended elsewhere.
      if known != nil { sessions.end(id) }
      return nil
    }
    if let known {
      if known.advance(to: kept.version, isWhole: true), let peer = known.peer {
        Self.replay(kept.messages.dropFirst(), to: peer)
      }
      return known
    }
    // Before there is a peer, which may start a process.
    try sessions.checkRoom(for: principal, limits, principalMax: nil)
    let session = HTTPSession(id: id, principal, limits, isShared: true)
    let peer = makePeer(true, principal) { [weak session] in session?.send($0) }
    session.advance(to: kept.version, isWhole: true)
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
    // If this fails, the session ends by its idle time-out.
    if let evicted, calls == nil {
      try? await keeper?.endSession(evicted.id, of: evicted.principal)
    }
    return session
  }

  /// Has the keeper run a call that lasts. Returns nil for one that doesn't.
  func answerKept(
    _ call: Request, in session: HTTPSession, isPrimed: Bool
  ) async throws(ProtocolError) -> HTTPResponse? {
    guard let keeper = calls, call.method == "tools/call" else { return nil }
    let client = session.peer as? ToolClient
    do throws(ProtocolError) { try client?.enter() } catch {
      return Self.json(inSession: error.answer(to: call.id))
    }
    var begun: String?
    defer { if begun == nil { client?.leave() } }
    do throws(ProtocolError) {
      begun = try await keeper.beginCall(call, in: session.id, of: session.principal)
    } catch {
      // The cluster is out of reach, so another node may do better.
      if error.code == -32603 { throw error }
      return Self.json(inSession: error.answer(to: call.id))
    }
    guard let kept = begun else { return nil }
    client?.leave(after: kept)
    let event = KeptEvent(call: kept, number: 0)
    return try await stream(event, of: session.principal, isPrimed: isPrimed)
  }

  /// What the client of a call that lasts gets from behind an event on. A shutdown doesn't wait for
  /// it, because the client goes on at another process.
  func stream(
    _ event: KeptEvent, of principal: String?, isPrimed: Bool
  ) async throws(ProtocolError) -> HTTPResponse {
    let found = try await calls?.messages(of: event.call, after: event.number, of: principal)
    guard let messages = found else {
      return .text("the call '\(event.call)' is unknown, or its time is over\n", .badRequest)
    }
    let keepAlive = options.keepAlive
    return .endless(fields: Self.streamFields) { body in
      let (parts, output) = AsyncStream.makeStream(of: KeptMessage?.self)
      let alive = Pulse.every(keepAlive) { output.yield(nil) }
      let work = Task {
        for await message in messages { output.yield(message) }
        output.finish()
      }
      defer {
        alive.cancel()
        work.cancel()
      }
      if isPrimed {
        try await body.write("id: \(event.call).\(event.number)\n\(Self.retry)data: \n\n")
      }
      for await part in parts {
        guard let part else {
          try await body.write(":\n\n")
          continue
        }
        let id = "id: \(event.call).\(part.event)\n"
        try await body.write(Self.event(part.message.bytes, id: id))
      }
    }
  }
}
