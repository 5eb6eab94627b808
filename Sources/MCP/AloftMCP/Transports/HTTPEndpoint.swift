internal import AloftAtomics
package import AloftHTTP
internal import Synchronization

/// An HTTP endpoint for clients of both kinds, wherever their peers run ("Streamable HTTP").
package final class HTTPEndpoint: Sendable {
  /// Makes what answers a client: for a session, or for a single message.
  package typealias MakePeer =
    @Sendable (
      _ isSession: Bool, _ principal: String?,
      _ output: @escaping @Sendable (ToolMessage) -> Void
    ) -> any MessagePeer

  let options: ToolServer.HTTPOptions
  let sessions: SessionTable
  /// Has other processes know the sessions, too.
  let keeper: (any SessionKeeper)?
  let calls: (any CallKeeper)?
  private let relay: Relay?
  private let intercept: Intercept?
  let makePeer: MakePeer
  /// Looks at what a request has in header fields beyond those that all have.
  private let checkFields: CheckFields?
  /// Knows what a caller may ask for.
  private let server: ToolServer?
  /// Whether it checks no token, and no other process knows its sessions.
  package let admitsAlone: Bool
  /// Whether a POST needs nothing that waits before its message is read.
  private let admitsAtOnce: Bool
  /// Comparing a keeper with nil would count a reference that all loops share.
  private let hasKeeper: Bool
  private let keepsCalls: Bool
  /// What a call that was answered at once has left for the next one.
  private let spare: Mutex<SinglePeer?> = Mutex(nil)

  private final class SinglePeer: @unchecked Sendable {
    // @unchecked: only the thread that has taken it from `spare` uses it.
    @safe @exclusivity(unchecked) private(set) var client: ToolClient
    let output: SingleRequest.Output

    init(client: ToolClient, output: SingleRequest.Output) {
      self.client = client
      self.output = output
    }

    /// False while a tool keeps its call, by which it could send to the next client.
    var isUnshared: Bool { isKnownUniquelyReferenced(&client) }
  }

  package typealias CheckFields = @Sendable (Request, HTTPFields) throws(ProtocolError) -> Void

  /// Has another process answer an admitted request of a session. Returns nil, with the body
  /// unread, if this one is to do it.
  package typealias Relay =
    @Sendable (HTTPRequest, _ session: String, _ principal: String?) async throws -> HTTPResponse?

  /// Sees the body of each admitted POST that isn't relayed. Returns nil for the usual response.
  package typealias Intercept =
    @Sendable (HTTPEndpoint, HTTPRequest, [UInt8], _ principal: String?) async throws ->
    HTTPResponse?

  package init(
    _ options: ToolServer.HTTPOptions, _ sessions: SessionTable,
    keeper: (any SessionKeeper)? = nil, calls: (any CallKeeper)? = nil, relay: Relay? = nil,
    intercept: Intercept? = nil, checkFields: CheckFields? = nil, server: ToolServer? = nil,
    makePeer: @escaping MakePeer
  ) {
    self.options = options
    self.checkFields = checkFields
    self.server = server
    self.sessions = sessions
    self.keeper = keeper
    self.calls = calls
    self.relay = relay
    self.intercept = intercept
    self.makePeer = makePeer
    hasKeeper = keeper != nil
    keepsCalls = calls != nil
    admitsAlone = options.authorization == nil && keeper == nil && calls == nil && relay == nil
    admitsAtOnce =
      options.authorization == nil && (!hasKeeper || server != nil) && intercept == nil
  }

  /// Clients that lost a stream come back after this time, the official Python client twice. It
  /// needn't last until another node has taken over, because that holds the request meanwhile.
  static let retry = "retry: 250\n"
  /// A session's call that isn't answered within this time gets a stream, so that its client can
  /// continue it after its connection was lost. Quicker answers are cheaper as JSON.
  static let streamAfter = Duration.seconds(1)

  /// How far a request gets without waiting.
  enum Progress: Sendable {
    // Indirect, because a large value makes the frames of asynchronous functions large.
    indirect case answered(HTTPResponse)
    /// With status 200.
    case json([UInt8])
    case running(SingleRequest)
    case waiting(@Sendable () async throws -> HTTPResponse)

    @inline(__always)
    nonisolated(nonsending) func response() async throws -> HTTPResponse {
      switch self {
      case .answered(let response): response
      case .json(let body): HTTPResponse(.ok, as: .json, body: body)
      case .running(let request): try await request.response()
      case .waiting(let rest): try await rest()
      }
    }
  }

  package func respond(to request: HTTPRequest) async throws -> HTTPResponse {
    try await begin(request).response()
  }

  /// The same within the caller's frame, for a request that waits for its token or body anyway.
  @inline(__always)
  nonisolated(nonsending) func respondInline(to request: HTTPRequest) async throws -> HTTPResponse {
    let origin: String? = request.head.fields["origin"]
    if let refusal: HTTPResponse = refuse(request, origin) { return refusal }
    if let origin { return try await respond(to: request, ofPageFrom: origin) }
    return try await admit(request)
  }

  /// Not `async`: each function that waits costs a call an allocation and two locks.
  @inline(never)
  func begin(_ request: HTTPRequest) -> Progress {
    let origin = request.head.fields["origin"]
    if let refusal = refuse(request, origin) { return .answered(refusal) }
    if let origin { return .waiting { try await self.respond(to: request, ofPageFrom: origin) } }
    guard admitsAtOnce, request.method == .post,
      let body = request.body.takeWhole(upTo: options.messageBytesMax)
    else { return .waiting { try await self.admit(request) } }
    return post(request, body, nil)
  }

  /// Answers a POST whose body has arrived, on its loop. A session's tool call gets a task only if
  /// it needs a stream. `intercept` never sees such a call.
  package func answer(posted request: HTTPRequest, _ exchange: HTTPExchange) {
    precondition(admitsAlone, "this request has to wait for its admission")
    let fields: HTTPFields = request.head.fields
    guard fields["origin"] == nil, refuse(request, nil) == nil,
      let session: HTTPSession = fields["mcp-session-id"].flatMap({ sessions[$0, nil] }),
      let body: [UInt8] = request.body.takeWhole(upTo: options.messageBytesMax)
    else { return exchange.respondInTask { try await self.respond(to: request) } }
    let headers = MirroredHeaders(fields)
    guard case .request(let call) = try? read(body, headers, fields), call.method == "tools/call",
      !call.isModern, let reader: HTTPSession.Reader = session.open(call)
    else {
      return exchange.respondInTask {
        do { return try await self.take(body, of: request, nil) } catch {
          return try Self.response(to: error)
        }
      }
    }
    let began: ContinuousClock.Instant = .now
    TasklessCall(exchange, request.body, reader, of: session) { [isPrimed = headers.isPrimed] in
      try await self.answer(call, from: reader, of: session, isPrimed: isPrimed, since: began)
    }.begin()
  }

  private func refuse(_ request: HTTPRequest, _ origin: String?) -> HTTPResponse? {
    if let origin, !Self.isLocalPage(origin), !options.origins.contains(origin) {
      return .text("pages of \(origin) may not call this server\n", .forbidden)
    }
    if let hosts = options.hosts, let host = request.fields["host"].map(Self.name),
      !Self.isLocal(host), !hosts.contains(host)
    {
      return .text("this server has no name '\(host)'\n", .forbidden)
    }
    return nil
  }

  private func respond(
    to request: HTTPRequest, ofPageFrom origin: String
  ) async throws -> HTTPResponse {
    // A browser first asks what the page may send, without its token.
    let isQuestion =
      request.method == .options && request.fields["access-control-request-method"] != nil
    var response = isQuestion ? Self.permission(for: request) : try await admit(request)
    response.fields.add("access-control-allow-origin", origin)
    response.fields.add("access-control-expose-headers", "mcp-session-id, www-authenticate")
    response.fields.add("vary", "origin")
    return response
  }

  /// What a page that may call the server may send (the Fetch standard, "CORS protocol").
  private static func permission(for request: HTTPRequest) -> HTTPResponse {
    HTTPResponse(
      .noContent,
      [
        "access-control-allow-methods": "GET, POST, DELETE",
        "access-control-allow-headers": request.fields["access-control-request-headers"] ?? "",
        "access-control-max-age": "7200",
      ])
  }

  @inline(__always)
  private nonisolated(nonsending) func admit(_ request: HTTPRequest) async throws -> HTTPResponse {
    var request = request
    var caller: ToolServer.Caller?
    var principal: String? { caller?.principal }
    if let authorization = options.authorization {
      switch try await authorization.decide(&request, bytesMax: options.messageBytesMax) {
      case .caller(let found): caller = found
      case .response(let response): return response
      }
    }
    do {
      if let relay, let id = request.fields["mcp-session-id"],
        let response = try await relay(request, id, principal)
      {
        return response
      }
      guard request.method == .post else { return try await use(request, caller) }
      let body: [UInt8] =
        if let whole = request.body.takeWhole(upTo: options.messageBytesMax) { whole } else {
          try await request.body.collect(upTo: options.messageBytesMax)
        }
      return try await take(body, of: request, caller)
    } catch { return try Self.response(to: error) }
  }

  @inline(__always)
  private nonisolated(nonsending) func take(
    _ body: [UInt8], of request: HTTPRequest, _ caller: ToolServer.Caller?
  ) async throws -> HTTPResponse {
    if let found = try await intercept?(self, request, body, caller?.principal) { return found }
    return try await post(request, body, caller).response()
  }

  /// Throws errors that aren't those of sessions.
  private static func response(to error: any Error) throws -> HTTPResponse {
    switch error {
    // The sessions' keeper can't be reached.
    case let error as ProtocolError: .unavailable("\(error.message)\n")
    case let full as SessionTable.Full: full.reject()
    default: throw error
    }
  }

  /// Answers a request to listen, to resume or to end a session.
  private func use(
    _ request: HTTPRequest, _ caller: ToolServer.Caller?
  ) async throws -> HTTPResponse {
    let principal: String? = caller?.principal
    guard options.sessions != nil, request.method == .get || request.method == .delete else {
      let allowed = options.sessions == nil ? "POST" : "GET, POST, DELETE"
      return HTTPResponse(.methodNotAllowed, ["allow": allowed])
    }
    guard let id = request.fields["mcp-session-id"] else {
      // Hosts try GET before the handshake, and go on with POST only after this status.
      if request.method == .get { return HTTPResponse(.methodNotAllowed, ["allow": "POST"]) }
      return .text("the field Mcp-Session-Id is missing\n", .badRequest)
    }
    let last = request.fields["last-event-id"]
    if calls != nil, request.method == .get, let event = last.flatMap(KeptEvent.init) {
      return try await stream(event, in: id, of: principal, isPrimed: false)
    }
    guard let session = try await session(id, principal) else { return Self.noSession }
    if request.method == .delete {
      try await end(session)
      return HTTPResponse(.ok)
    }
    guard let reader = last.map(session.resume(after:)) ?? session.listen() else {
      if let last, let rest = await relayEvents(after: last, of: session) { return rest }
      if calls == nil, let response = last.flatMap(LostCall.response) { return response }
      return .text("the events after '\(last ?? "")' are gone\n", .badRequest)
    }
    // A request's stream that is resumed ends with the answer.
    guard reader.stream == 0 else { return stream(reader, of: session, isPrimed: false) }
    await notify(.listening, session)
    let release = await keeper?.attach(to: session.id, of: session.principal)
    let events = StreamedSession(reader, of: session, release: release)
    return notifications(events, for: request, by: caller, body: [])
  }

  /// A stream that lasts until its client goes, or its token ends.
  private func notifications(
    _ events: some EventSource, for request: HTTPRequest, by caller: ToolServer.Caller?,
    body: @autoclosure () -> [UInt8]
  ) -> HTTPResponse {
    guard let caller,
      let check = options.authorization?.repeatedCheck(of: request, by: caller, body: body())
    else {
      return .pushed(fields: Self.streamFields, EventStream(events, keepAlive: options.keepAlive))
    }
    let admitted = AuthorizedEvents(events, while: check)
    return .pushed(fields: Self.streamFields, EventStream(admitted, keepAlive: options.keepAlive))
  }

  /// Clients then begin a new session.
  static let noSession = HTTPResponse.text(
    "this session has ended: begin a new one with 'initialize'\n", .notFound)

  private func post(_ request: HTTPRequest, _ body: [UInt8], _ caller: ToolServer.Caller?)
    -> Progress
  {
    let principal: String? = caller?.principal
    let headers = MirroredHeaders(request.head.fields)
    let message: IncomingMessage
    do { message = try read(body, headers, request.head.fields) } catch {
      let status: HTTPStatus = Self.status(error.code, isModern: headers.isModern)
      return .answered(HTTPResponse(status, as: .json, body: error.message(to: error.id).bytes))
    }
    // Before a call or a subscription is stored, to be taken up without its token.
    if caller != nil, case .request(let call) = message {
      call.caller = caller
      if let denial = server?.denial(of: call), let authorization = options.authorization {
        return .answered(authorization.refusal(denial, of: call))
      }
    }
    if case .request(let call) = message {
      let isSingle: Bool = options.sessions == nil || call.isModern
      let id: String? = isSingle ? nil : request.head.fields["mcp-session-id"]
      if isSingle || id == nil && call.method != "initialize" {
        return answer(call, of: request, principal, isModern: headers.isModern)
      }
      if let id, isPlainCall(call), let session: HTTPSession = sessions[id, principal] {
        return begin(call, in: session, isPrimed: headers.isPrimed)
      }
    }
    return .waiting {
      do { return try await self.use(message, of: request, principal, headers) } catch {
        return try Self.response(to: error)
      }
    }
  }

  /// Whether it calls a tool of this process, and no keeper would run it.
  private func isPlainCall(_ call: Request) -> Bool {
    guard let server, call.method == "tools/call", call.id != nil else { return false }
    return !keepsCalls || server.tool(for: call)?.task == nil
  }

  /// Begins such a call in a session that this process has, unless that has ended elsewhere.
  private func begin(_ call: Request, in known: HTTPSession, isPrimed: Bool) -> Progress {
    guard hasKeeper else { return run(call, in: known, isPrimed: isPrimed) }
    return .waiting {
      do {
        let session: HTTPSession? =
          try await known.isUpToDate() ? known : await self.readSession(known.id, known.principal)
        guard let session else { return Self.noSession }
        return try await self.run(call, in: session, isPrimed: isPrimed).response()
      } catch { return try Self.response(to: error) }
    }
  }

  @inline(never)
  private func run(_ call: Request, in session: HTTPSession, isPrimed: Bool) -> Progress {
    switch session.attempt(call) {
    case .answered(let answer): .json(answer.bytes)
    case .streamed(let reader):
      .waiting { try await self.answer(call, from: reader, of: session, isPrimed: isPrimed) }
    case nil: .answered(Self.noSession)
    }
  }

  /// Checks a message together with the header fields that it came with.
  private func read(
    _ body: [UInt8], _ headers: MirroredHeaders, _ fields: HTTPFields
  ) throws(ProtocolError) -> IncomingMessage {
    var id: JSONText?
    do throws(ProtocolError) {
      let message = try IncomingMessage(body)
      if case .request(let call) = message {
        id = call.id
        try headers.check(call, isStrict: options.requiresHeaderFields)
        try checkFields?(call, fields)
      }
      return message
    } catch {
      var error = error
      error.id = id ?? error.id
      throw error
    }
  }

  /// Takes a message that has to do with a session.
  private func use(
    _ message: IncomingMessage, of request: HTTPRequest, _ principal: String?,
    _ headers: MirroredHeaders
  ) async throws -> HTTPResponse {
    guard case .request(let call) = message else {
      guard options.sessions != nil, let id = request.fields["mcp-session-id"] else {
        return HTTPResponse(.accepted)
      }
      guard let session = try await session(id, principal) else { return Self.noSession }
      if case .answer(let answer) = message {
        session.peer?.takeAnswer(answer)
        // Questions of calls that last have a string as their id.
        if answer["id"]?.integer != nil {
          calls?.tellPeers(SessionNotice.answer.message(session, .text(answer)))
        }
        try await calls?.takeAnswer(answer, of: principal)
      }
      return HTTPResponse(.accepted)
    }
    guard let limits = options.sessions else { return HTTPResponse(.accepted) }
    let isPrimed: Bool = headers.isPrimed
    if call.method == "initialize", call.id != nil {
      do {
        return try await begin(call, limits, principal, isPrimed: isPrimed)
      } catch let full as SessionTable.Full { return full.reject() }
    }
    guard let id = request.fields["mcp-session-id"] else {
      return try await answer(call, of: request, principal, isModern: false).response()
    }
    guard let session = try await session(id, principal) else { return Self.noSession }
    guard call.id != nil else {
      if call.method == "notifications/cancelled", let params = call.params,
        let id = params["requestId"]
      {
        try await cancel(id, params, in: session)
      } else {
        session.peer?.receive(call)
      }
      return HTTPResponse(.accepted)
    }
    if let response = try await answerKept(call, in: session, isPrimed: isPrimed) {
      return response
    }
    if call.setting != nil,
      let version = try await keeper?.remember(call, in: session.id, of: principal)
    {
      session.advance(to: version, isWhole: false)
      await notify(.setting, session, call.json)
    }
    return try await answer(call, in: session, isPrimed: isPrimed)
  }

  // MARK: Sessions

  private func begin(
    _ handshake: Request, _ limits: ToolServer.SessionOptions, _ principal: String?, isPrimed: Bool
  ) async throws -> HTTPResponse {
    let principalMax: Int? = options.authorization?.sessionsMax
    if keeper != nil { try sessions.checkRoom(for: principal, limits, principalMax: principalMax) }
    let id =
      try await keeper?.beginSession(handshake, idleTimeout: limits.idleTimeout, of: principal)
      ?? UnguessableID.make()
    let new = HTTPSession(id: id, principal, limits, isShared: keeper != nil)
    let peer: any MessagePeer = makePeer(true, principal) { [weak self, weak new] message in
      guard let new else { return }
      let isRefusal: Bool = new.failsFirstRequest(message)
      new.send(message)
      // A late refusal goes out on a stream, which has told the client the id already.
      if isRefusal { self?.abandon(new) }
    }
    new.begin(peer)
    let session: HTTPSession
    do { session = try await adopt(new, limits, principalMax: principalMax) } catch {
      try await keeper?.endSession(id, of: principal)
      throw error
    }
    do {
      var response = try await answer(handshake, in: session, isPrimed: isPrimed)
      try Task.checkCancellation()
      if sessions[id, principal] != nil { response.fields.add("mcp-session-id", id) }
      return response
    } catch {
      // The client has gone without the id.
      abandon(session)
      throw error
    }
  }

  /// Ends a session whose handshake has failed. The caller may be its peer, or a cancelled task.
  private func abandon(_ session: HTTPSession) {
    // If the keeper is out of reach, its record ends by the idle time-out.
    Task { try? await end(session) }
  }

  private func answer(
    _ request: Request, in session: HTTPSession, isPrimed: Bool
  ) async throws -> HTTPResponse {
    guard let reader = session.open(request) else { return Self.noSession }
    return try await answer(request, from: reader, of: session, isPrimed: isPrimed)
  }

  private func answer(
    _ request: Request, from reader: HTTPSession.Reader, of session: HTTPSession, isPrimed: Bool,
    since began: ContinuousClock.Instant = .now
  ) async throws -> HTTPResponse {
    let end = began + Self.streamAfter
    let timer = Pulse.every(Self.streamAfter) { reader.news.send(()) }
    defer { timer.cancel() }
    while true {
      // First, or an answer that arrives between the two would go out as a stream.
      let hasNews: Bool = session.hasNews(reader)
      if let answer = session.takeSingleAnswer(reader) {
        session.detach(reader)
        // A session that can't begin is none.
        if request.method == "initialize", answer.kind != .answer(error: nil) {
          sessions.end(session.id)
        }
        return Self.json(inSession: answer)
      }
      if hasNews || ContinuousClock.now >= end { break }
      guard await reader.news.next() != nil else {
        // The client has gone, and its call goes on; or the call is cancelled, or its session over.
        session.detach(reader)
        try Task.checkCancellation()
        return sessions[session.id, session.principal] == nil
          ? Self.noSession : HTTPResponse(.accepted)
      }
    }
    return stream(reader, of: session, isPrimed: isPrimed)
  }

  private func stream(
    _ reader: HTTPSession.Reader, of session: HTTPSession, isPrimed: Bool
  ) -> HTTPResponse {
    let keepAlive = options.keepAlive
    // A stream for a client that has gone is released unwritten, and must free its session, too.
    let reading = Promise<Void>(ended: ()) { session.detach(reader) }
    let write: @Sendable (HTTPBodyWriter) async throws -> Void = { [keeper] body in
      let release = await keeper?.attach(to: session.id, of: session.principal)
      defer { release?() }
      var reader = reader
      let alive = Pulse.every(keepAlive) { [news = reader.news] in news.send(()) }
      defer {
        alive.cancel()
        reading.complete(())
      }
      if isPrimed {
        try await body.write("\(session.idLine(reader, 0))\(Self.retry)data: \n\n")
      }
      while true {
        let (events, isLast) = session.next(&reader, isPrimed: isPrimed)
        for event in events {
          let id = session.idLine(reader, event.number)
          try await body.write(Self.event(event.message.bytes, id: id))
        }
        session.sent(reader)
        if isLast { return }
        guard await reader.news.next() != nil else { return }
        if !session.hasNews(reader) { try await body.write(":\n\n") }
      }
    }
    return .stream(fields: Self.streamFields, write: write)
  }

  // MARK: Single requests

  /// Answers a request that stands for itself. It is cancelled when its connection ends.
  private func answer(
    _ request: Request, of http: HTTPRequest, _ principal: String?, isModern: Bool
  ) -> Progress {
    if let server, request.method == "tools/call", request.id != nil {
      let single: SinglePeer = takePeer(of: server, for: principal)
      single.client.receive(request)
      guard let answer: ToolMessage = single.output.takeAnswer() else {
        return wait(for: single.client, single.output, of: http, isModern: isModern)
      }
      if single.isUnshared, single.output.isEmpty {
        spare.withLock { $0 = single }
      } else {
        single.client.close()
      }
      if answer.kind == .answer(error: nil) { return .json(answer.bytes) }
      return .answered(Self.json(answer, isModern: isModern))
    }
    if request.method == "subscriptions/listen", let id = request.id {
      return .waiting {
        try await self.listen(request, id, of: http, principal, isModern: isModern)
      }
    }
    let output = SingleRequest.Output()
    let peer = makePeer(false, principal) { output.send($0) }
    peer.receive(request)
    guard request.id != nil else {
      peer.close()
      return .answered(HTTPResponse(.accepted))
    }
    return wait(for: peer, output, of: http, isModern: isModern)
  }

  private func takePeer(of server: ToolServer, for principal: String?) -> SinglePeer {
    if let used = spare.withLock({ $0.take() }), used.client.principal == principal { return used }
    let output = SingleRequest.Output()
    let client = ToolClient(
      of: server, principal: principal, principalCallsMax: options.authorization?.callsMax
    ) { output.send($0) }
    return SinglePeer(client: client, output: output)
  }

  private func wait(
    for peer: any MessagePeer, _ output: SingleRequest.Output, of http: HTTPRequest, isModern: Bool
  ) -> Progress {
    // That a client has gone shows once something is sent to it.
    let alive = Pulse.every(
      options.keepAlive, orWhile: { [body = http.body] in body.isLastRequest }
    ) { output.send(nil) }
    return .running(SingleRequest(output: output, peer: peer, alive: alive, isModern: isModern))
  }

  /// Answers a request to hear of changes by a stream, which lasts until the client goes.
  private func listen(
    _ request: Request, _ id: JSONText, of http: HTTPRequest, _ principal: String?, isModern: Bool
  ) async throws -> HTTPResponse {
    let messages = Feed<ToolMessage>()
    let peer = makePeer(false, principal) { message in
      if message.kind == .signal {
        messages.send(message) { message.isSaid(by: $0) }
      } else {
        messages.send(message, droppableBytes: message.droppableBytes)
      }
    }
    peer.receive(request)
    guard let first = await messages.next() else {
      peer.close()
      throw CancellationError()
    }
    if first.isAnswer {
      peer.close()
      return Self.json(first, isModern: isModern)
    }
    messages.putBack(first)
    let events = StreamedSubscription(id: id.detached, messages: messages, peer: peer)
    return notifications(events, for: http, by: request.caller, body: request.json.bytes)
  }

  // MARK: Parts

  package static let streamFields: HTTPFields = [
    "content-type": "text/event-stream", "cache-control": "no-store", "x-accel-buffering": "no",
  ]

  package static func event(_ message: [UInt8], id: String = "") -> [UInt8] {
    Array("\(id)event: message\ndata: ".utf8) + escapingLineEnds(message) + Array("\n\n".utf8)
  }

  /// JSON without raw U+0085, U+2028 and U+2029. Some clients end an event's line there, and then
  /// wait for ever for the message.
  private static func escapingLineEnds(_ json: [UInt8]) -> [UInt8] {
    var escaped: [UInt8] = []
    var start: Int = 0
    for last in json.indices where json[last] >= 0x85 && last >= 2 {
      let found: (bytes: Int, escape: String)
      switch (json[last - 2], json[last - 1], json[last]) {
      case (_, 0xC2, 0x85): found = (2, #"\u0085"#)
      case (0xE2, 0x80, 0xA8): found = (3, #"\u2028"#)
      case (0xE2, 0x80, 0xA9): found = (3, #"\u2029"#)
      default: continue
      }
      escaped += json[start..<last + 1 - found.bytes]
      escaped += found.escape.utf8
      start = last + 1
    }
    return start == 0 ? json : escaped + json[start...]
  }

  package static func json(_ message: ToolMessage, isModern: Bool) -> HTTPResponse {
    guard case .answer(let error) = message.kind else { return HTTPResponse(.accepted) }
    // The request was well-formed, whatever its peer says.
    if !isModern, error == -32600 || error == -32700 { return json(inSession: message) }
    return HTTPResponse(
      status(error, isModern: isModern), as: .json, body: message.bytes)
  }

  /// Errors have status 200, too: clients give up their session after any other.
  static func json(inSession answer: ToolMessage) -> HTTPResponse {
    HTTPResponse(.ok, as: .json, body: answer.bytes)
  }

  /// Pages of the machine that the browser runs on.
  private static func isLocalPage(_ origin: String) -> Bool {
    guard let scheme = origin.firstRange(of: "://") else { return false }
    return isLocal(name(String(origin[scheme.upperBound...])))
  }

  private static func isLocal(_ host: String) -> Bool {
    ["localhost", "127.0.0.1", "[::1]"].contains(host)
  }

  /// A host without its port, in the case in which programs name it.
  private static func name(_ host: String) -> String {
    guard let colon = host.lastIndex(of: ":"), !host[colon...].contains("]") else {
      return host.lowercased()
    }
    return host[..<colon].lowercased()
  }

  private static func status(_ error: Int?, isModern: Bool) -> HTTPStatus {
    switch error {
    case nil: .ok
    case -32700, -32600, -32022, -32021, -32020: .badRequest
    case -32601 where isModern: .notFound
    case -32602 where isModern: .badRequest
    default: .ok
    }
  }
}

extension SessionTable.Full {
  /// Logs the limit, and returns the answer to the handshake.
  fileprivate func reject() -> HTTPResponse {
    switch self {
    case .all(let most):
      ToolLimit.sessions.report()
      return .unavailable("\(most) sessions are open and in use: try again later\n")
    case .principal(let name, let most):
      ToolLimit.sessionsOfPrincipal.report()
      return .text("\(most) sessions of '\(name)' are open and in use: end one\n", .tooManyRequests)
    }
  }
}

extension ToolMessage {
  /// Its size, if a client that is far behind can do without it; otherwise 0.
  var droppableBytes: Int { kind == .report ? bytes.count : 0 }
}
