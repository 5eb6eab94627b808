internal import AloftHTTPCodec
internal import Synchronization

/// What a server sends: one JSON text without line ends.
package struct ToolMessage: Sendable {
  /// What the message is to the client.
  package enum Kind: Sendable, Equatable {
    /// A notification, or a question to the client's user.
    case event
    /// Progress or a log message, which a client that is far behind can do without.
    case report
    /// A notification that something has changed: while it waits, a second one says nothing more.
    case signal
    /// The answer to a request, with its code if it is an error.
    case answer(error: Int?)
    /// Not for the client: the connection can end for now, because the client comes back.
    case pause
  }

  package let bytes: [UInt8]
  package let kind: Kind
  /// The JSON of the id of the request that the message belongs to, if it belongs to one.
  package let request: String?
  /// A question that any call of its session may wait for: it goes to a stream that is being read.
  package var needsConnection: Bool = false

  package init(_ kind: Kind, _ bytes: [UInt8], for request: String?) {
    self.bytes = bytes
    self.kind = kind
    self.request = request
  }

  package var isAnswer: Bool { if case .answer = kind { true } else { false } }

  /// Whether another message makes this signal superfluous.
  func isSaid(by other: ToolMessage) -> Bool { other.kind == .signal && other.bytes == bytes }
}

/// What answers the messages of one client, wherever it runs. What it sends goes to the closure
/// that it was made with.
package protocol MessagePeer: AnyObject, Sendable {
  /// Takes a request or a notification. A request is answered, now or later, unless the client
  /// cancels it.
  func receive(_ request: Request)
  /// Takes the client's answer to a request of the server.
  func takeAnswer(_ message: JSONText)
  /// Ends all calls. Nothing is sent any more.
  func close()
  /// Says, before the first message, that it goes on with a session that another peer has begun.
  /// - Parameter epoch: the result of ``SessionKeeper/nextEpoch(of:_:)``.
  func takeOver(epoch: UInt64)
  /// Names its session, before the first call of a tool.
  func serve(session id: String)
}

extension MessagePeer {
  package func takeOver(epoch: UInt64) {}
  package func serve(session id: String) {}
}

/// One client of a server, on whatever carries its messages.
package final class ToolClient: MessagePeer {
  /// How many calls of one client may be under way.
  static let callsMax = 1_000

  /// A request to hear of changes, and what it has been promised.
  struct Subscription {
    let id: JSONText
    let lists: [ToolServer.List]
    let uris: Set<String>
  }

  struct State {
    /// Capabilities that the client named in its handshake.
    var capabilities: JSONText?
    var logLevel = LogLevel.info
    var isInitialised = false
    /// Calls under way, by the JSON of their id.
    var calls = RunningCalls()
    /// Calls that have ended, and whose answer is being sent.
    var answeringCount = 0
    /// Its place among the clients that are notified of changes.
    var place: Int?
    /// Requests for changes.
    var subscriptions: [Subscription] = []
    /// Resources whose changes a client with a handshake wants to hear of.
    var watched: Set<String> = []
    /// Questions to the client's user that wait for their answer.
    var questions: [Int: CheckedContinuation<JSONText?, Never>] = [:]
    var questionsAsked = 0
    var isClosed = false
  }

  let server: ToolServer
  /// Whose the client is, if the server asks for tokens.
  let principal: String?
  /// Whether it may use what is restricted without a token, as the process that has started this
  /// one may.
  let isTrusted: Bool
  /// Calls of the principal that may be under way.
  private let principalCallsMax: Int
  /// Whether it gets the rest of an answer whose connection has ended.
  let isResumable: Bool
  let state = Mutex(State())
  private let output: @Sendable (ToolMessage) -> Void

  /// - Parameter output: sends a message; called on any thread, one message after the other or at
  ///   the same time.
  package init(
    of server: ToolServer, principal: String? = nil, principalCallsMax: Int? = nil,
    isResumable: Bool = false, isTrusted: Bool = false,
    output: @escaping @Sendable (ToolMessage) -> Void
  ) {
    self.server = server
    self.principal = principal
    self.principalCallsMax = principalCallsMax ?? .max
    self.isResumable = isResumable
    self.isTrusted = isTrusted
    self.output = output
  }

  deinit {
    if let place = state.withLock({ $0.place }) { server.audience.remove(place) }
  }

  /// Takes a message as it arrived. Answers that need no tool are sent before this returns.
  package func receive(_ bytes: [UInt8], from caller: ToolServer.Caller? = nil) {
    do throws(ProtocolError) {
      switch try IncomingMessage(bytes) {
      case .request(let request):
        request.caller = caller
        receive(request)
      case .answer(let message): takeAnswer(message)
      }
    } catch {
      answer(error.id, error)
    }
  }

  package func receive(_ request: Request) {
    do throws(ProtocolError) { try handle(request) } catch {
      if request.id != nil { answer(request.id, error) }
    }
  }

  /// Has the client hear of changes.
  func register() {
    state.withLock { if $0.place == nil { $0.place = server.audience.add(self) } }
  }

  /// Answers a message that was too long to be kept.
  func refuseLength() {
    ToolLimit.messageSize.report()
    answer(nil, .invalidRequest("a message has at most \(LineReader.lengthMax >> 20) MiB"))
  }

  /// Calls that aren't answered yet.
  package var callCount: Int { state.withLock { $0.calls.count + $0.answeringCount } }

  /// Ends all calls. Nothing is sent any more.
  package func close() {
    let isIdle: Bool = state.withLock { state in
      state.isClosed = true
      return state.calls.count == 0 && state.questions.isEmpty
    }
    if isIdle { return }
    let (calls, questions) = state.withLock { state in
      defer {
        state.calls = RunningCalls()
        state.questions = [:]
      }
      return (state.calls.calls, state.questions.values)
    }
    for call in calls { call.cancel() }
    for question in questions { question.resume(returning: nil) }
  }

  func send(_ message: ToolMessage) {
    if !state.withLock({ $0.isClosed }) { output(message) }
  }

  /// - Parameter id: that of the request which the notification belongs to.
  func notify(
    _ method: String, _ params: JSON? = nil, for id: JSONText? = nil,
    as kind: ToolMessage.Kind = .event
  ) {
    let message = JSON.members(("jsonrpc", "2.0"), ("method", method.json), ("params", params))
    send(.init(kind, message.bytes, for: id?.text))
  }

  /// Asks the client, which answers with the same number.
  func ask(_ number: Int, _ method: String, _ params: JSON, for id: JSONText?) {
    let message: JSON = [
      "jsonrpc": "2.0", "id": .integer(number), "method": method.json, "params": params,
    ]
    send(.init(.event, message.bytes, for: id?.text))
  }

  func answer(_ id: JSONText?, _ error: ProtocolError) {
    send(error.answer(to: id))
  }

  /// Answers a request. Modern results say that they are whole, and of which server.
  func answer(_ request: Request, _ result: JSON, type: String = "complete") {
    guard let id = request.id else { return }
    var message: [UInt8] = Self.beginAnswer(to: id, resultBytes: 0)
    var meta: JSON = server.meta
    if request.isModern, let (own, rest) = ToolResult.splittingMeta(result) {
      meta = own.setting([(Request.prefix + "serverInfo", server.info)])
      rest.write(to: &message)
    } else {
      result.write(to: &message)
    }
    if request.isModern { Self.append(type, meta, to: &message) }
    message.append(UInt8(ascii: "}"))
    send(.init(.answer(error: nil), message, for: id.text))
  }

  /// The same for a tool's result, which is written straight into the message.
  /// - Parameter key: the JSON of the request's id.
  func answer(_ request: Request, _ key: String, with result: ToolResult) {
    guard case .none = result.meta, let id = request.id else { return answer(request, result.json) }
    var message: [UInt8] = Self.beginAnswer(to: id, with: result)
    if request.isModern { Self.append("complete", server.meta, to: &message) }
    message.append(UInt8(ascii: "}"))
    send(.init(.answer(error: nil), message, for: key))
  }

  private static func beginAnswer(to id: JSONText, with result: ToolResult) -> [UInt8] {
    if let text = result.bareText, let message = TextAnswer.begin(to: id, text) { return message }
    var message: [UInt8] = beginAnswer(to: id, resultBytes: result.textBytes)
    result.write(to: &message)
    return message
  }

  private static func beginAnswer(to id: JSONText, resultBytes: Int) -> [UInt8] {
    var message: [UInt8] = []
    message.reserveCapacity(256 + resultBytes)
    message.append(#"{"jsonrpc":"2.0","id":"#)
    unsafe message.append(id.bytes.span.bytes, id.range)
    message.append(#","result":"#)
    return message
  }

  /// Adds the members of modern results to the object that the message ends with.
  private static func append(_ type: String, _ meta: JSON, to message: inout [UInt8]) {
    message.removeLast()
    if message.last != UInt8(ascii: "{") { message.append(UInt8(ascii: ",")) }
    message.append(#""resultType":"#)
    JSONWriter.compact.write(type, to: &message)
    message.append(#","_meta":"#)
    meta.write(to: &message)
    message.append(UInt8(ascii: "}"))
  }
}

extension ToolClient {
  private func handle(_ request: Request) throws(ProtocolError) {
    if let revision = request.revision {
      guard Revision.modern.contains(revision) else { throw .unsupported(revision) }
      guard request.meta?["io.modelcontextprotocol/clientCapabilities"]?.kind == .object else {
        throw .invalidParams("'_meta' must have \(Request.prefix)clientCapabilities")
      }
    }
    switch request.method {
    case "tools/call": try call(request)
    case "initialize" where !request.isModern: try initialise(request)
    case "server/discover": try discover(request)
    case "ping" where !request.isModern: answer(request, [:])
    case "logging/setLevel" where !request.isModern:
      guard let level = LogLevel(rawValue: try request.string("level")) else {
        let all = LogLevel.allCases.map(\.rawValue).joined(separator: ", ")
        throw .invalidParams("'level' must be one of \(all)")
      }
      state.withLock { $0.logLevel = level }
      answer(request, [:])
    case "resources/list": try listResources(request)
    case "resources/read": try read(request)
    case "prompts/get": try prompt(request)
    case "completion/complete": try complete(request)
    case "subscriptions/listen": try listen(request)
    case "resources/subscribe", "resources/unsubscribe": try watch(request)
    case "tasks/get", "tasks/update", "tasks/cancel": try useTask(request)
    case "notifications/initialized":
      state.withLock { $0.isInitialised = true }
      register()
    case "notifications/cancelled": cancel(request)
    default:
      guard let list = try server.list(request, for: caller(of: request)) else {
        // A notification that isn't known has no effect.
        if request.id == nil { return }
        throw .noMethod(request.method)
      }
      answer(request, list)
    }
  }

  private func initialise(_ request: Request) throws(ProtocolError) {
    let wanted = try request.string("protocolVersion")
    let revision = Revision.legacy.contains(wanted) ? wanted : Revision.legacy[0]
    state.withLock { $0.capabilities = request.params?["capabilities"]?.detached }
    answer(
      request,
      .members(
        ("protocolVersion", revision.json), ("capabilities", server.capabilities),
        ("serverInfo", server.info), ("instructions", server.instructions?.json)))
  }

  private func discover(_ request: Request) throws(ProtocolError) {
    guard request.isModern else {
      throw .invalidParams("'_meta' must have \(Request.prefix)protocolVersion")
    }
    answer(
      request,
      .members(
        ("supportedVersions", .array(Revision.modern.map(JSON.string))),
        ("capabilities", server.modernCapabilities),
        ("instructions", server.instructions?.json), ("ttlMs", 0), ("cacheScope", "private")))
  }

  private func cancel(_ request: Request) {
    guard let id = request.params?["requestId"]?.text else { return }
    let call = state.withLock { state in
      state.subscriptions.removeAll { $0.id.text == id }
      return state.calls.remove(id)
    }
    call?.cancel()
  }

  /// Counts a call of the principal, which has to ``leave()`` once it has ended.
  func enter() throws(ProtocolError) {
    guard let principal, principalCallsMax < .max else { return }
    let hasRoom = server.callCounts[principal.hashValue].value.withLock { counts in
      let count = counts[principal, default: 0]
      if count < principalCallsMax { counts[principal] = count + 1 }
      return count < principalCallsMax
    }
    if hasRoom { return }
    ToolLimit.callsOfPrincipal.report()
    let reason =
      "\(principalCallsMax) calls of '\(principal)' are under way: wait until one has ended"
    throw ProtocolError(code: -32603, message: reason)
  }

  func leave() {
    guard let principal, principalCallsMax < .max else { return }
    server.callCounts[principal.hashValue].value.withLock { counts in
      let count = counts[principal, default: 1] - 1
      counts[principal] = count > 0 ? count : nil
    }
  }

  /// Leaves once a call has ended that goes on elsewhere.
  func leave(after call: String) {
    guard let principal, principalCallsMax < .max else { return }
    Task { [keeper = server.keeper.read { $0 }] in
      await keeper?.waitForEnd(of: call, of: principal)
      leave()
    }
  }

  /// Runs `body` in a task that the client can cancel, and sends what it returns, unless it has
  /// been cancelled.
  /// - Parameter isCounted: it counts for the principal's limit of calls.
  func run(
    _ request: Request, isCounted: Bool = true,
    _ body: @escaping @Sendable () async -> Result<Answer, ProtocolError>
  ) throws(ProtocolError) {
    let call = RunningCall()
    guard let key: String = try admit(call, for: request, isCounted: isCounted) else { return }
    call.begin {
      let result = await body()
      if case .success(let answer) = result, answer.goesOn {} else if isCounted { self.leave() }
      guard self.end(call, key) else { return }
      switch result {
      case .success(let answer): self.answer(request, answer.result, type: answer.type)
      case .failure(let error): self.answer(request.id, error)
      }
      self.answered()
    }
  }

  /// Notes a call that is about to begin. Returns the JSON of its id; nil if the client is gone.
  func admit(_ call: RunningCall, for request: Request, isCounted: Bool) throws(ProtocolError)
    -> String?
  {
    guard let key = request.id?.text else { throw .invalidRequest("'id' is missing") }
    if isCounted { try enter() }
    var isBegun = false
    defer { if !isBegun, isCounted { leave() } }
    let refusal: ProtocolError? = state.withLock { state in
      if state.isClosed { return nil }
      if state.calls[key] != nil { return .invalidRequest("id \(key) is in use") }
      if state.calls.count >= Self.callsMax {
        return .init(
          code: -32603, message: "\(Self.callsMax) calls are under way: wait until one has ended")
      }
      isBegun = true
      state.calls.add(call, key)
      return nil
    }
    if refusal?.code == -32603 { ToolLimit.callsOfClient.report() }
    if let refusal { throw refusal }
    return isBegun ? key : nil
  }

  /// Follows the answer to a call that ``end(_:_:)`` has ended.
  func answered() { state.withLock { $0.answeringCount -= 1 } }

  /// False if the call has been cancelled. Another one may have its id by now.
  func end(_ call: RunningCall, _ key: String) -> Bool {
    state.withLock { state in
      guard state.calls[key] === call else { return false }
      state.calls.remove(key)
      state.answeringCount += 1
      return true
    }
  }

  /// A result, and whether it is the last.
  struct Answer: Sendable {
    let result: JSON
    var type = "complete"
    /// The call goes on behind the answer, and leaves by itself.
    var goesOn = false
  }
}

extension ToolClient {
  func tell(_ change: Audience.Change) {
    switch change {
    case .list(let list): listChanged(list)
    case .resource(let uri): resourceChanged(uri)
    }
  }

  /// Tells of a change of tools, resources or prompts.
  private func listChanged(_ list: ToolServer.List) {
    let (isLegacy, subscriptions) = state.withLock { state in
      (state.isInitialised, state.subscriptions.filter { $0.lists.contains(list) })
    }
    if isLegacy { send(list.signal) }
    for one in subscriptions {
      notify(list.method, ["_meta": Self.meta(one.id)], for: one.id, as: .signal)
    }
  }

  static func meta(_ id: JSONText) -> JSON {
    .object([(name: Request.prefix + "subscriptionId", value: .text(id))])
  }

  private func listen(_ request: Request) throws(ProtocolError) {
    guard request.isModern, let id = request.id else { throw .noMethod(request.method) }
    guard let wanted = request.params?["notifications"], wanted.kind == .object else {
      throw .invalidParams("'notifications' must be an object")
    }
    let lists = ToolServer.List.allCases.filter {
      wanted["\($0.rawValue)ListChanged"]?.boolean == true
    }
    let ids = try listenedTasks(request, wanted)
    let uris = watchable(
      wanted["resourceSubscriptions"]?.elements.compactMap(\.string) ?? [],
      for: caller(of: request))
    let subscription = Subscription(id: id.detached, lists: lists, uris: uris)
    if !ids.isEmpty, let keeper = server.keeper.read({ $0 }) {
      return follow(ids, keeper, subscription)
    }
    let tasks = ids.compactMap { server.tasks[$0, principal] }
    acknowledge(subscription, tasks.map(\.id))
    for task in tasks { task.listen(self, id) }
  }

  /// The client hears of changes from now on. The acknowledgement is the first message.
  func acknowledge(_ subscription: Subscription, _ tasks: [String]) {
    let id = subscription.id
    var accepted = subscription.lists.map {
      (name: "\($0.rawValue)ListChanged", value: JSON.boolean(true))
    }
    if !tasks.isEmpty {
      accepted.append((name: "taskIds", value: .array(tasks.map(\.json))))
    }
    if !subscription.uris.isEmpty {
      let uris = subscription.uris.sorted().map(\.json)
      accepted.append((name: "resourceSubscriptions", value: .array(uris)))
    }
    let message: JSON = [
      "jsonrpc": "2.0", "method": "notifications/subscriptions/acknowledged",
      "params": ["_meta": Self.meta(id), "notifications": .object(accepted)],
    ]
    register()
    // In one step: nothing comes before the acknowledgement, and no change is missed after it.
    state.withLock { state in
      if state.isClosed { return }
      output(.init(.event, message.bytes, for: id.text))
      state.subscriptions.removeAll { $0.id.text == id.text }
      state.subscriptions.append(subscription)
    }
  }
}
