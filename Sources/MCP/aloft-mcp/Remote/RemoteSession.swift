import Aloft
import AloftMCP

/// A session at a remote server, over Streamable HTTP or the older HTTP+SSE transport. To its link
/// it is a process, except that a single call can be lost while the others go on.
///
/// It sees only messages, so nothing of a client's HTTP request can reach the server.
final class RemoteSession: ServerTransport, LoopBound, @unchecked Sendable {
  enum Transport: Equatable {
    case streamable
    /// The stream's first event says where messages are posted.
    case sse(endpoint: RemoteURL?)
  }

  enum Phase: Equatable {
    case greeting
    case open
    /// The session is void for this reason. Calls in flight still get their responses.
    case ending(String)
    case finished
  }

  /// What has become of a request that will have no response.
  enum Loss {
    /// The server hasn't acted on it, and the next session may send it.
    case unsent
    /// Likewise, and the session has failed at another request: the fault isn't this one's.
    case disowned
    /// The server hasn't acted on it, and would refuse it again.
    case refused
    case inDoubt
  }

  static let notRun: String = "The tool has not run."
  private static let bytesInFlightMax: Int = 64 << 20
  private static let exchangesMax: Int = 20_000
  /// For a message that gets no response.
  private static let acceptTime: Duration = .seconds(30)
  /// How long a stream may stay open after its response, or delay calls before its head.
  static let lingerTime: Duration = .seconds(1)
  /// How long calls wait for a stream whose head is known not to come.
  private static let headlessTime: Duration = .milliseconds(100)

  let remote: RemoteServer
  let client: CurlClient
  let health: RemoteHealth
  let bytesMax: Int
  private(set) lazy var check = SessionCheck(of: self)
  private let cookies = CookieJar()
  private let mirrored: (_ tool: String) -> [MirroredArgument]
  var onEnd: ((String) -> Void)?
  /// Gets a request that will have no response, and the status that it has got instead.
  var onCallLoss: ((Int, String, Loss, _ status: Int?) -> Void)?
  /// Gets a request whose response will be an error that no handler has made, and the reason.
  var onCallError: ((Int, String, _ status: Int) -> Void)?
  /// The session takes no more requests. `onEnd` follows when those in flight have ended.
  var onVoid: ((String) -> Void)?
  /// A harmless request has failed, and only a probe can tell whether the whole server is down.
  var onDoubt: (() -> Void)?
  /// Whether a former session has handed this request back.
  var wasHandedBack: ((Int) -> Bool)?
  private(set) var onLine: ((LineSplitter.Line) -> Void)?

  private(set) var phase: Phase = .greeting
  var transport: Transport
  var url: RemoteURL
  var sessionID: String?
  private var revision: String?
  private(set) var isModern: Bool = false
  /// The method of a list that the server has declared.
  private(set) var offeredList: String?
  /// The response with which the server has refused the handshake.
  var greetingRefusal: OutboundRequest.Head?
  /// A request has got as far as the server, or its proxy.
  var hasReachedServer: Bool = false
  /// The stream of the server's own messages.
  var listener: RemoteExchange?
  /// HTTP requests can overtake each other, so messages wait for a step of the handshake.
  var barrier: RemoteExchange?
  var waiting: ArraySlice<RemoteExchange> = []
  private var exchanges: [ObjectIdentifier: RemoteExchange] = [:]
  private var calls: [Int: RemoteExchange] = [:]
  /// Requests whose responses are to come on the server's own stream.
  private var accepted: Set<Int> = []
  private var bytesInFlight: Int = 0

  init(
    _ remote: RemoteServer, _ client: CurlClient, _ health: RemoteHealth, bytesMax: Int,
    mirrored: @escaping (_ tool: String) -> [MirroredArgument]
  ) {
    self.remote = remote
    self.client = client
    self.health = health
    self.bytesMax = bytesMax
    self.mirrored = mirrored
    url = remote.url
    transport = remote.usesSSE ? .sse(endpoint: nil) : .streamable
  }

  // MARK: From the link

  var pid: Int32? { nil }
  var canKeepState: Bool { sessionID != nil || transport != .streamable }
  var hasExited: Bool { phase == .finished }
  var isStuck: Bool { bytesInFlight > Self.bytesInFlightMax || exchanges.count > Self.exchangesMax }

  func read(_ onLine: @escaping (LineSplitter.Line) -> Void) {
    self.onLine = onLine
    if remote.usesSSE { listen() }
  }

  func write(_ message: JSON) {
    guard phase != .finished else { return }
    if message["method"]?.asString == "notifications/cancelled" {
      // A modern call is cancelled by closing its stream.
      if let number = message["params"]?["requestId"]?.asInteger {
        accepted.remove(number)
        calls[number].map(remove)
      }
      if isModern, transport == .streamable { return }
    }
    waiting.append(prepare(message))
    sendWaiting()
  }

  /// Makes the exchange for a message, which the session owns until it is removed.
  func prepare(_ message: JSON) -> RemoteExchange {
    let exchange = RemoteExchange(message, bytesMax: bytesMax)
    let params: JSON? = message["params"]
    if phase == .greeting, exchange.number != nil { isModern = exchange.method != "initialize" }
    if isModern, !exchange.method.isEmpty {
      let tool: String? = exchange.method == "tools/call" ? params?["name"]?.asString : nil
      exchange.fields = MirroredHeaders.fields(
        method: exchange.method, params: params, mirrored: tool.map(mirrored) ?? [])
      exchange.fields["mcp-protocol-version"] = params?["_meta"]?[Meta.version]?.asString
    }
    exchanges[ObjectIdentifier(exchange)] = exchange
    bytesInFlight += exchange.message.count
    if let number = exchange.number { calls[number] = exchange }
    return exchange
  }

  func isPending(_ exchange: RemoteExchange) -> Bool {
    exchanges[ObjectIdentifier(exchange)] != nil
  }

  /// Whether a request is under way in this session.
  func awaits(_ number: Int) -> Bool { calls[number] != nil || accepted.contains(number) }

  func responded(to number: Int, with outcome: Call.Outcome) {
    if phase == .greeting, let result = outcome.result {
      phase = .open
      revision = isModern ? Revision.modern[0] : result["protocolVersion"]?.asString
      offeredList = Translation.lists.first { result["capabilities"]?[$0] != nil }.map {
        $0 + "/list"
      }
    }
    accepted.remove(number)
    let exchange: RemoteExchange? = calls.removeValue(forKey: number)
    if let exchange { settle(exchange) }
    if number > SessionCheck.firstNumber {
      check.answered(number, with: outcome)
    } else if outcome.result != nil {
      check.requestSucceeded()
    } else if case .error(let error) = outcome, phase == .open, exchange?.head?.isSuccess != false,
      error["code"]?.asInteger != -32601
    {
      // Some servers disown a session with status 200.
      check.request()
    }
    endIfIdle()
  }

  private func settle(_ exchange: RemoteExchange) {
    exchange.isSettled = true
    guard exchange.request != nil else { return remove(exchange) }
    // Its connection can be used again if the server ends the stream.
    exchange.timer = client.after(Self.lingerTime) { [self] in remove(exchange) }
  }

  /// A probe has succeeded.
  func serverAnswers() { if phase == .open { check.serverAnswers() } }

  func finish(grace: Duration) {
    guard phase != .finished else { return }
    phase = .finished
    onLine = nil
    onEnd = nil
    wasHandedBack = nil
    (onCallLoss, onCallError, onVoid, onDoubt) = (nil, nil, nil, nil)
    waiting = []
    accepted = []
    _ = check.stop()
    for exchange in exchanges.values { remove(exchange) }
    listener.take().map(stop)
    assert(bytesInFlight == 0 && calls.isEmpty, "a message has outlived its session")
    sessionID.map(delete)
  }

  func delete(session: String) {
    let all: [String: String] = fields.merging(["mcp-session-id": session]) { $1 }
    let farewell = OutboundRequest(.delete, url, fields: all)
    farewell.cookies = cookies
    farewell.timeout = Launcher.patience
    client.send(farewell) { _ in }
  }

  // MARK: Sending

  private var fields: [String: String] {
    var all: [String: String] = remote.headers
    all["accept"] = "application/json, text/event-stream"
    if remote.closesConnections { all["connection"] = "close" }
    all["mcp-session-id"] = sessionID
    all["mcp-protocol-version"] = revision
    return all
  }

  func sendWaiting() {
    while transport != .sse(endpoint: nil), let next = waiting.first {
      // A list causes no message on the server's own stream, and so needn't wait for that.
      guard barrier == nil || barrier === listener && next.method.hasSuffix("/list") else { return }
      waiting.removeFirst()
      guard isPending(next) else { continue }
      if next.method == "notifications/initialized" { barrier = next }
      post(next)
    }
  }

  func post(_ exchange: RemoteExchange) {
    // A call in flight may still need an answer to its question, or be cancelled.
    if case .ending(let reason) = phase, exchange.number != nil {
      return lose(exchange, reason, .disowned)
    }
    var all: [String: String] = fields.merging(exchange.fields) { $1 }
    all["content-type"] = "application/json"
    let target: RemoteURL = if case .sse(let endpoint?) = transport { endpoint } else { url }
    let request = OutboundRequest(.post, target, fields: all, body: exchange.message)
    if exchange.number == nil { request.timeout = Self.acceptTime }
    // These ask what the server does now, and a kept connection may lead to a former replica.
    request.needsNewConnection = check.isAsking(exchange) || isModern && phase == .greeting
    send(request, for: exchange)
  }

  /// Opens the stream of the server's own messages.
  func listen() {
    assert(listener == nil, "a session has a second stream")
    let stream = RemoteExchange(nil, bytesMax: bytesMax)
    listener = stream
    resume(stream)
  }

  /// Asks for the events after the last one that a stream has had.
  func resume(_ exchange: RemoteExchange) {
    var all: [String: String] = fields
    all["accept"] = "text/event-stream"
    all["last-event-id"] = exchange.events.lastID
    send(OutboundRequest(.get, url, fields: all), for: exchange)
  }

  private func send(_ request: OutboundRequest, for exchange: RemoteExchange) {
    assert(phase != .finished && exchange.request == nil, "an exchange has a request too many")
    request.cookies = cookies
    exchange.request = request
    exchange.head = nil
    exchange.body = []
    exchange.lastEvent = []
    exchange.events.restart()
    client.send(request) { [self] in received($0, for: exchange) }
  }

  // MARK: Ending

  func lose(_ exchange: RemoteExchange, _ reason: String, _ loss: Loss) {
    guard isPending(exchange) else { return }
    remove(exchange)
    guard let number = exchange.number, !exchange.isSettled else { return }
    onCallLoss?(number, reason, loss, exchange.head?.status)
  }

  /// The server has taken a message, and sends any response on its own stream.
  func accept(_ exchange: RemoteExchange) {
    if let number = exchange.number, !check.isAsking(exchange) { accepted.insert(number) }
    remove(exchange)
    if case .ending(let reason) = phase, listener?.request == nil { loseAccepted(reason) }
  }

  /// The server's own stream has ended for good.
  func loseAccepted(_ reason: String) {
    for number in exchange(&accepted, with: []).sorted() {
      onCallLoss?(number, reason, .inDoubt, nil)
    }
    endIfIdle()
  }

  func remove(_ exchange: RemoteExchange) {
    guard exchanges.removeValue(forKey: ObjectIdentifier(exchange)) != nil else { return }
    stop(exchange)
    bytesInFlight -= exchange.message.count
    if let number = exchange.number { calls[number] = nil }
    if exchange === barrier { handshakeEnded() }
    endIfIdle()
  }

  func stop(_ exchange: RemoteExchange) {
    exchange.timer.take()?.cancel()
    exchange.request.take().map(client.cancel)
  }

  /// The server would drop its questions about a call while its own stream isn't open.
  private func handshakeEnded() {
    barrier = nil
    if phase == .open, transport == .streamable, listener == nil {
      listen()
      barrier = listener
      client.after(health.delaysStreamHead ? Self.headlessTime : Self.lingerTime) { [self] in
        if phase == .open, barrier === listener { health.delaysStreamHead = true }
        listenerResponded()
      }
    }
    sendWaiting()
  }

  func listenerResponded() {
    guard barrier === listener else { return }
    barrier = nil
    sendWaiting()
  }

  /// Has the link replace this session, which stays until its calls in flight have ended.
  func end(_ reason: String) {
    if phase == .greeting { return report(reason) }
    guard phase == .open else { return }
    phase = .ending(reason)
    let held: [RemoteExchange] = check.stop()
    listener?.timer.take()?.cancel()
    barrier = nil
    // The next session gets them.
    for call in calls.values where call.method == "subscriptions/listen" { remove(call) }
    onVoid?(reason)
    sendWaiting()
    for exchange in held { conclude(exchange) }
    if listener?.request == nil { loseAccepted(reason) }
    endIfIdle()
  }

  private func endIfIdle() {
    guard case .ending(let reason) = phase, calls.isEmpty, accepted.isEmpty else { return }
    // The link first has to learn of the last call.
    client.after(.zero) { [self] in report(reason) }
  }

  private func report(_ reason: String) {
    let onEnd: ((String) -> Void)? = onEnd
    finish(grace: .zero)
    onEnd?(reason)
  }
}
