import Aloft
import AloftMCP

/// One session, or one stateless request, at the endpoint of one server or at the merged one.
final class Client: MessagePeer, LoopBound, @unchecked Sendable {
  /// A server's request, and the process or remote session that waits for the answer.
  typealias Question = (link: ServerLink, asker: (any ServerTransport)?, id: JSONText)

  /// The log level, and as many subscriptions as a cluster keeps.
  private static let settingsMax: Int = 1_001

  let gateway: Gateway
  let principal: String?
  /// The name of its server; nil at the merged endpoint.
  let target: String?
  let isSession: Bool
  private let output: @Sendable (ToolMessage) -> Void
  /// The parameters of its `initialize`.
  private(set) var handshake: JSON?
  /// The `_meta` of its request, if that is modern.
  private(set) var statelessMeta: JSONText?
  /// Called when a server has got processes for its principal's stateless calls.
  var onNewPool: ((Upstream) -> Void)?
  /// What each of its processes has to be told, by what it sets.
  private(set) var settings: [String: Request] = [:]
  /// In flight, by the JSON of their ids.
  private var calls: [String: Call] = [:]
  /// The processes of its own.
  var links: [ServerLink] = []
  /// What those may keep for it, by the names of their servers.
  var states: [String: SessionState] = [:]
  private(set) var sessionID: String?
  /// Its session has had another home.
  private(set) var hasMoved: Bool = false
  /// The servers' requests that it hasn't answered, by the ids under which it knows them.
  var questions: [Int: Question] = [:]
  var questionIDs: QuestionIDs
  var progress = QuestionProgress()
  private(set) var isClosed: Bool = false

  init(
    _ gateway: Gateway, at target: String?, principal: String?, isSession: Bool,
    output: @escaping @Sendable (ToolMessage) -> Void
  ) {
    self.gateway = gateway
    self.target = target
    self.principal = principal
    self.isSession = isSession
    self.output = output
    questionIDs = QuestionIDs(epoch: gateway.nodeNumber == 0 ? nil : 0)
  }

  // MARK: From the transport, on any thread

  func receive(_ request: Request) { gateway.onLoop { self.handle(request) } }

  func takeAnswer(_ message: JSONText) { gateway.onLoop { self.answerQuestion(message) } }

  func takeOver(epoch: UInt64) {
    precondition(epoch > 0, "epoch 0 is that of the session's first home")
    gateway.onLoop { (self.questionIDs, self.hasMoved) = (QuestionIDs(epoch: epoch), true) }
  }

  func serve(session id: String) { gateway.onLoop { self.sessionID = id } }

  func close() {
    gateway.onLoop { [self] in
      isClosed = true
      onNewPool = nil
      gateway.listeners[ObjectIdentifier(self)] = nil
      for call in calls.values { call.cancel(reason: "the client has gone") }
      for link in links { link.close() }
      links = []
    }
  }

  private func handle(_ request: Request) {
    guard !isClosed else { return }
    guard let id = request.id else { return notified(request) }
    let key: String = id.text
    guard calls[key] == nil else {
      return output(ProtocolError.invalidRequest("id \(key) is in use").answer(to: id))
    }
    let call = Call(request.method, request.params.map(JSON.text), for: request) { [self] outcome in
      calls[key] = nil
      if case .error = outcome {} else { remember(request) }
      if let response = outcome.response(to: request) { output(response) }
    }
    call.emit = { [self] in emit($0, for: key) }
    calls[key] = call
    if request.isModern { statelessMeta = request.meta }
    let isHandshake: Bool = isSession && request.method == "initialize"
    if isHandshake {
      guard handshake == nil, let params = call.params else {
        return call.finish(.init(.invalidRequest("'initialize' is sent once, with parameters")))
      }
      handshake = params
    }
    if isHandshake || call.isSubscription { gateway.listeners[ObjectIdentifier(self)] = self }
    // Sessions and connections, which these last as long as, have limits of their own.
    if !isHandshake, isSession || !call.isSubscription, !count(call, request) { return }
    do throws(ProtocolError) {
      if let target {
        try send(call, to: server(target, for: call))
      } else {
        try MergedCall(call, self).run()
      }
    } catch { call.finish(.init(error)) }
  }

  private func notified(_ notification: Request) {
    switch notification.method {
    // Each process gets it when it has answered the handshake.
    case "notifications/initialized": break
    case "notifications/cancelled":
      guard let id = notification.params?["requestId"] else { return }
      calls[id.text]?.cancel(reason: notification.params?["reason"]?.string)
    case "notifications/progress": progress.report(notification)
    default:
      // A request without an id must not get past the policy.
      guard !gateway.team.restrictsTools || notification.method.hasPrefix("notifications/") else {
        return
      }
      for link in links where link.core.phase == .ready { link.write(notification.json) }
    }
  }

  private func remember(_ request: Request) {
    guard isSession, let name = request.setting else { return }
    settings[name] = nil
    guard request.method != "resources/unsubscribe", settings.count < Self.settingsMax else {
      return
    }
    settings[name] = request
  }

  // MARK: To the transport

  /// Sends a notification or a request, on the stream of a call if it has one.
  func emit(_ message: JSON, for key: String?) {
    guard !isClosed else { return }
    let method: String = message["method"]?.asString ?? ""
    let isReport: Bool = method == "notifications/progress" || method == "notifications/message"
    let kind: ToolMessage.Kind = Self.isSignal(method) ? .signal : isReport ? .report : .event
    var sent = ToolMessage(kind, message.bytes, for: key)
    sent.needsConnection = message["id"] != nil
    output(sent)
  }

  static func isSignal(_ method: String) -> Bool {
    method.hasSuffix("/list_changed") || method == "notifications/resources/updated"
  }

  func listChanged(_ list: String) {
    if isSession { emit(.notification("notifications/\(list)/list_changed"), for: nil) }
    for call in calls.values where call.isSubscription { call.listChanged(list) }
  }

  /// A list of a shared process has changed. Modern subscribers hear of it from the process.
  func poolChanged(_ list: String, of server: Upstream) {
    guard target ?? server.name == server.name, maySee(server) else { return }
    if isSession ? !ownsProcess(of: server) : server.profile?.isModern == false {
      listChanged(list)
    }
  }

  /// Makes a subscriber subscribe again, as a principal that is still admitted.
  func endSubscriptions() {
    for call in calls.values where call.isSubscription {
      let cancel = call.onCancel
      call.finish(.result(call.tagged(["resultType": "complete"])))
      cancel?()
    }
  }
}

extension Call.Outcome {
  /// Nil for a call that is cancelled.
  func response(to request: Request) -> ToolMessage? {
    func message(_ name: String, _ value: JSON, error: Int?) -> ToolMessage {
      let whole: JSON = ["jsonrpc": "2.0", "id": request.id.map(JSON.text) ?? .null, name: value]
      return ToolMessage(.answer(error: error), whole.bytes, for: request.id?.text)
    }
    switch self {
    case .cancelled: return nil
    case .result(let result): return message("result", result, error: nil)
    case .error(let error):
      let code: Int = error["code"]?.asInteger ?? -32603
      return message("error", Redaction.apply(toError: error), error: code)
    case .lost(let given):
      let reason: String = Redaction.apply(to: given)
      guard request.method == "tools/call", request.params?["task"]?.kind != .object else {
        return ProtocolError(code: -32603, message: reason).answer(to: request.id)
      }
      // The model sees a result, and can decide what to do.
      let name: String = request.params?["name"]?.string ?? ""
      let content: JSON = ["type": "text", "text": "'\(name)' failed: \(reason)"]
      let result: JSON = ["content": [content], "isError": true]
      let whole: JSON = request.isModern ? result.with("resultType", "complete") : result
      return message("result", whole, error: nil)
    }
  }
}
