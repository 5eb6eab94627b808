import Aloft
import AloftMCP

/// What a remote server's responses, and their absence, mean for a call and for the session.
extension RemoteSession {
  /// With their pauses, these attempts bridge some six seconds.
  private static let failuresMax: Int = 6
  /// How often a call is sent again because it has met a replica of another revision.
  private static let detoursMax: Int = 2
  /// For a balancer's former processes to stop accepting connections.
  private static let detourPause: Duration = .milliseconds(100)

  func received(_ event: OutboundRequest.Event, for exchange: RemoteExchange) {
    switch event {
    case .head(let head): received(head, for: exchange)
    case .body(let bytes) where exchange.head?.isEventStream == true:
      let former: String? = exchange.events.lastID
      for event in exchange.events.parse(bytes) { received(event, on: exchange) }
      if exchange.events.lastID != former || bytes.first == UInt8(ascii: ":") {
        exchange.failureCount = 0
      }
    case .body(let bytes):
      exchange.body += bytes
      guard exchange.body.count > bytesMax else { return }
      stop(exchange)
      let reason = "its message has more than \(bytesMax) bytes, the limit of --response-max"
      received(.end(OutboundRequest.Failure(reason: reason, mayHaveArrived: true)), for: exchange)
    case .end(let failure):
      if failure?.mayHaveArrived == true { hasReachedServer = true }
      let wasResumed: Bool = exchange.request.take()?.method == .get
      if exchange === listener { return listenerEnded(exchange, failure) }
      if failure == nil, exchange.head?.isSuccess == true, transport == .streamable,
        exchange.number != nil, !exchange.body.isEmpty
      {
        onLine?(.whole(exchange.body))
      }
      if exchange.isSettled || phase == .finished { return remove(exchange) }
      if wasResumed { interrupted(exchange, failure) } else { postEnded(exchange, failure) }
    }
  }

  private func received(_ head: OutboundRequest.Head, for exchange: RemoteExchange) {
    exchange.head = head
    hasReachedServer = true
    if head.isEventStream { exchange.hasStreamed = true }
    if exchange === listener {
      if barrier === listener { health.delaysStreamHead = false }
      listenerResponded()
    }
    guard phase == .greeting, transport == .streamable else { return }
    url = exchange.request?.url ?? url
    guard let session = head.fields["mcp-session-id"], session != sessionID else { return }
    // Some servers begin a session even for a request that they refuse.
    guard head.isSuccess, exchange.method == "initialize" else { return delete(session: session) }
    sessionID = session
  }

  private func received(_ event: ServerSentEvents.Event, on exchange: RemoteExchange) {
    if case .whole(let bytes) = event.data {
      exchange.lastEvent = bytes.count <= RemoteExchange.errorBytesMax ? bytes : []
    }
    if event.name == "message" { onLine?(event.data) }
    guard event.name == "endpoint", transport == .sse(endpoint: nil),
      case .whole(let bytes) = event.data
    else { return }
    guard let endpoint = exchange.request?.url.resolving(String(decoding: bytes, as: UTF8.self))
    else { return end("\(url.origin) names an endpoint of another origin, which is not used") }
    transport = .sse(endpoint: endpoint)
    sendWaiting()
  }

  private func postEnded(_ exchange: RemoteExchange, _ failure: OutboundRequest.Failure?) {
    exchange.failure = failure
    // After status 202 a response comes on the server's own stream.
    if let head = exchange.head, head.isSuccess, !exchange.isSessionInDoubt,
      exchange.number == nil || transport != .streamable
        || head.status == 202 && listener?.hasStreamed == true
    {
      return accept(exchange)
    }
    if let head = exchange.head, !head.isSuccess {
      health.refused(head, reason: reason(exchange, nil))
    }
    if let number = exchange.number, check.isAsking(exchange) {
      remove(exchange)
      let error: JSONText? = exchange.hasOwnError ? exchange.error : nil
      let isOutage: Bool = exchange.head?.status ?? 500 >= 500
      return check.answered(number, with: isOutage ? nil : error.map { .error(.text($0)) })
    }
    if failure?.mayHaveArrived == false {
      if phase == .open, retry(exchange, by: post) { return }
      return handBack(exchange, reason(exchange, failure))
    }
    if phase == .open, let head = exchange.head { return judge(exchange, head) }
    conclude(exchange)
    if phase == .open { check.request() }
  }

  /// Decides what an error means for an open session.
  private func judge(_ exchange: RemoteExchange, _ head: OutboundRequest.Head) {
    let hasSession: Bool = canKeepState
    if hasSession, exchange.isSessionUnknown {
      // Either this session has begun at a replica that was about to go, or the call is at fault.
      if head.status == 404, let number = exchange.number, wasHandedBack?(number) == true {
        return check.request(holding: exchange)
      }
      return handBack(exchange, endReason(after: exchange))
    }
    let isUnknownMethod: Bool = exchange.hasOwnError && exchange.error?["code"]?.integer == -32601
    if isUnknownMethod || head.isDenial && (!hasSession || head.status != 403) {
      return conclude(exchange)
    }
    let isInDoubt: Bool = hasSession && exchange.isSessionInDoubt
    // A stateless server gives a handler's error such a status, too.
    let mayBeDisowned: Bool = 400..<500 ~= head.status && (hasSession || !exchange.hasOwnError)
    if isInDoubt || mayBeDisowned { return check.request(holding: exchange, isDecisive: isInDoubt) }
    conclude(exchange)
    if phase == .open, !head.isEventStream { check.request() }
  }

  /// Ends a message whose POST has brought no response, now that the session's fate is known.
  func conclude(_ exchange: RemoteExchange) {
    guard isPending(exchange) else { return }
    guard let head = exchange.head, !head.isSuccess else {
      return interrupted(exchange, exchange.failure)
    }
    if phase == .greeting { greetingRefusal = head }
    if case .ending(let ended) = phase {
      if exchange.wasDisowned(like: check.proof) {
        return lose(exchange, ended, check.proof == nil ? .unsent : .disowned)
      }
      if !exchange.hasOwnError, !head.isRefusal { return interrupted(exchange, nil) }
    }
    // The session has outlived its test, so the call has met a replica of an older revision. The
    // refusal alone shows that it hasn't run, also if the test has had no clear result.
    if phase == .open, isModern, exchange.lacksSession, exchange.detourCount < Self.detoursMax {
      exchange.detourCount += 1
      // A server has answered, which ends a row of failed connections.
      exchange.failureCount = 0
      schedule(exchange, after: Self.detourPause, by: post)
      if exchange.timer != nil { return }
    }
    let keepsError: Bool = phase == .greeting ? !head.isDenial : head.status != 401
    if let number = exchange.number, let error = exchange.error, keepsError, head.status != 405 {
      if !exchange.hasOwnError || head.isDenial {
        onCallError?(number, reason(exchange, nil), head.status)
      }
      let response: JSON = [
        "jsonrpc": "2.0", "id": .integer(number), "error": annotated(error, of: exchange, head),
      ]
      onLine?(.whole(response.bytes))
    } else if phase == .greeting, transport == .streamable, [400, 404, 405].contains(head.status) {
      transport = .sse(endpoint: nil)
      waiting.insert(exchange, at: waiting.startIndex)
      listen()
    } else if phase != .greeting, head.isRefusal {
      lose(exchange, reason(exchange, nil), .refused)
    } else {
      interrupted(exchange, nil)
    }
  }

  /// A client doesn't see the status and the fields that have come with an error.
  private func annotated(
    _ error: JSONText, of exchange: RemoteExchange, _ head: OutboundRequest.Head
  ) -> JSON {
    guard head.isDenial || head.retryAfter != nil else { return .text(error) }
    let note: String = head.isDenial && exchange.method == "tools/call" ? " \(Self.notRun)" : ""
    return JSON.text(error).editingString("message") {
      "\($0) (\(remote.reason(for: head, body: [])).\(note))"
    }
  }

  /// With a denial the next handshake shows whether the credentials are at fault.
  func endReason(after exchange: RemoteExchange) -> String {
    exchange.head?.isDenial == true ? reason(exchange, nil) : "\(url.origin) has ended the session"
  }

  /// The server hasn't acted on the message, so the next session may send it.
  private func handBack(_ exchange: RemoteExchange, _ reason: String) {
    end(reason)
    lose(exchange, reason, .unsent)
  }

  /// The server may have acted on the message, and hasn't responded.
  private func interrupted(_ exchange: RemoteExchange, _ failure: OutboundRequest.Failure?) {
    let mayPass: Bool = exchange.head.map { $0.isEventStream || $0.status >= 500 } ?? true
    if mayPass, exchange.method == "subscriptions/listen" {
      // Proxies end a quiet stream again and again.
      if exchange.head?.isEventStream == true { exchange.failureCount = Self.failuresMax / 2 }
      if retry(exchange, by: post) { return }
    } else if mayPass, exchange.events.lastID != nil, retry(exchange, by: resume) {
      return
    }
    if phase == .greeting { return end(reason(exchange, failure)) }
    lose(exchange, reason(exchange, failure), .inDoubt)
  }

  private func listenerEnded(_ stream: RemoteExchange, _ failure: OutboundRequest.Failure?) {
    if let head = stream.head, !head.isSuccess {
      health.refused(head, reason: reason(stream, nil))
      if phase == .greeting, head.isDenial { greetingRefusal = head }
    }
    guard transport == .streamable, phase == .open else {
      end(reason(stream, failure))
      return loseAccepted(reason(stream, failure))
    }
    listenerResponded()
    // A server without such a stream may answer 404, too.
    if stream.hasStreamed, sessionID != nil, stream.isSessionUnknown {
      end(endReason(after: stream))
      return loseAccepted(endReason(after: stream))
    }
    // Once, because the stream is tried for ever.
    if stream.hasStreamed, let head = stream.head, !head.isSuccess, stream.refusal != head.status {
      check.request()
    }
    stream.refusal = stream.head.flatMap { $0.isSuccess ? nil : $0.status }
    guard phase == .open, stream.hasStreamed || stream.head?.status ?? 500 >= 500 else { return }
    if stream.head?.isEventStream == true {
      stream.failureCount = min(stream.failureCount, Self.failuresMax / 2)
    } else if stream.head?.status == 400 {
      // The server may no longer know the last event.
      stream.events = ServerSentEvents(bytesMax: bytesMax)
    }
    _ = retry(stream, by: resume)
  }

  /// Returns false if it has failed too often.
  private func retry(_ exchange: RemoteExchange, by step: @escaping (RemoteExchange) -> Void)
    -> Bool
  {
    guard exchange.failureCount < Self.failuresMax || exchange === listener else { return false }
    exchange.failureCount += 1
    let asked: Duration? = exchange === listener ? exchange.head?.retryAfter : nil
    schedule(exchange, after: max(exchange.pause, asked ?? .zero), by: step)
    return exchange.timer != nil
  }

  /// The exchange has no timer afterwards if the loop had none left.
  private func schedule(
    _ exchange: RemoteExchange, after pause: Duration, by step: @escaping (RemoteExchange) -> Void
  ) {
    exchange.timer = client.after(pause) {
      exchange.timer = nil
      step(exchange)
    }
  }

  private func reason(_ exchange: RemoteExchange, _ failure: OutboundRequest.Failure?) -> String {
    if let failure { return "\(url.origin): \(failure.reason)" }
    guard let head = exchange.head, !head.isEventStream else {
      return "\(url.origin) has closed its stream"
    }
    return remote.reason(for: head, body: exchange.body)
      + (head.isSuccess ? ", but with no MCP response" : "")
  }
}
