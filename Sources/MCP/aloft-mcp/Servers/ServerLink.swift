import AloftMCP

/// A connection to a server that outlives its processes. It carries out what ``LinkCore`` decides.
final class ServerLink: LoopBound, @unchecked Sendable {
  /// Tasks whose progress is passed on. Beyond it the oldest one's is dropped.
  private static let tasksMax: Int = 1_000
  /// While old and new replicas run side by side, a call can meet several sessions that are gone.
  private static let sessionsMax: Int = 5
  /// A process that takes longer to start may be waiting for a lock.
  private static let slowStart: Duration = .seconds(10)

  let server: Upstream
  let principal: String?
  let environment: PrincipalEnvironment
  /// The parameters of `initialize`; nil for a modern process.
  private var handshake: JSON?
  /// Those with which a process is asked again that has refused `server/discover`.
  var fallbackHandshake: JSON?
  /// Gets the outcome of the first handshake. If that is a failure, the link closes.
  var onGreeting: ((Call.Outcome) -> Void)?
  /// Gets the server's requests, and notifications that name no call.
  var onMessage: ((ServerLink, JSONText) -> Void)?
  /// A process is gone, and its requests need no response.
  var onLoss: ((ServerLink) -> Void)?
  /// A new process is ready, and this list of it may differ from its predecessor's.
  var onListChange: ((String) -> Void)?
  /// Requests that each process gets after its handshake.
  var settings: (() -> [(method: String, params: JSON?)])?
  /// Takes each call that would have to wait for a process, once the link has been superseded.
  private var successor: ((Call) -> Void)?
  /// Nil unless it is a session's own, and its server may keep state.
  var state: SessionState?
  /// Its process serves no client.
  var isProbe: Bool = false
  /// For its session, at the merged endpoint.
  var lists: [LiveList.Key: LiveList] = [:]

  private(set) var core: LinkCore
  /// The current process, or the last one of a closed link.
  private(set) var process: (any ServerTransport)?
  /// Remote sessions that have been replaced, and still have calls in flight.
  private var draining: [RemoteSession] = []
  /// The one whose message is being handled.
  private(set) var speaker: (any ServerTransport)?
  /// The response with which a remote server has last refused a handshake.
  private(set) var refusal: OutboundRequest.Head?
  /// The status with which a remote server has last failed to list its tools.
  private(set) var listStatus: Int?
  /// Its last failed handshake has got as far as a remote server.
  private(set) var hasReachedServer: Bool = false
  /// By their ids at the server, which are their progress tokens, too.
  private(set) var calls: [Int: Call] = [:]
  private(set) var lastUse: Duration
  private var tasks: [Int: Call] = [:]
  private var acknowledged: Set<Int> = []
  private var lastNumber: Int = 0
  private var handshakeNumber: Int = 0
  private var wasReady: Bool = false
  /// A remote server has refused the last handshake, and has then answered a probe.
  private var disagreesWithProbe: Bool = false
  private var isActing: Bool = false

  init(
    _ server: Upstream, of principal: String?, handshake: JSON?, limits: LinkCore.Limits? = nil,
    environment: PrincipalEnvironment? = nil
  ) {
    self.server = server
    self.principal = principal
    self.handshake = handshake
    self.environment = environment ?? server.environment(of: principal)
    core = LinkCore(limits ?? server.gateway.options.limits)
    lastUse = server.gateway.now
    server.gateway.links[ObjectIdentifier(self)] = self
  }

  var isModern: Bool { handshake == nil }
  var takesCalls: Bool { core.phase != .closed && !core.isRetiring }
  private var now: Duration { server.gateway.now }

  func begin() { update { $0.demand(now: now) } }
  func tick(now: Duration) {
    if core.phase == .starting, !isProbe, now - core.since > Self.slowStart {
      server.lists.stopWatching()
    }
    update { $0.tick(now: now) }
  }
  func retire() { update { $0.retire() } }
  func close(_ reason: String = "its session has ended") { update { $0.close(reason) } }
  func questionsChanged(areOpen: Bool) {
    update { $0.questionsChanged(areOpen: areOpen, now: now) }
  }

  /// Sends a request, now or when there is a process.
  func send(_ call: Call) {
    if process?.isStuck == true { return call.finish(.lost("the server doesn't read its input")) }
    let number: Int = nextNumber()
    calls[number] = call
    call.onCancel = { [self] in
      update { $0.cancel(number, now: now) }
      _ = remove(number)
    }
    update { $0.call(number, call.retry, now: now) }
  }

  /// Sends a notification or a response. It is dropped if there is no process.
  func write(_ message: JSON) { if process?.isStuck == false { process?.write(message) } }

  /// Sends a response to the process or remote session that has asked.
  func answer(_ response: JSON, to asker: (any ServerTransport)?) {
    if holds(asker), asker?.isStuck == false { asker?.write(response) }
  }

  /// Whether a process or a remote session can still be answered.
  func holds(_ asker: (any ServerTransport)?) -> Bool {
    core.phase != .closed && (asker === process || draining.contains { $0 === asker })
  }

  /// Retires, and gives up the calls that wait for a process. That includes those in flight now
  /// which a remote session hands back later.
  func retire(for successor: @escaping (Call) -> Void) {
    self.successor = successor
    retire()
  }

  private func nextNumber() -> Int {
    lastNumber += 1
    return lastNumber
  }

  private func remove(_ number: Int) -> Call? {
    lastUse = now
    acknowledged.remove(number)
    return calls.removeValue(forKey: number)
  }

  private func request(_ number: Int, _ method: String, _ params: JSON?) {
    process?.write(Request.json(id: .integer(number), method, params))
  }
}

// MARK: Actions

extension ServerLink {
  private func update(_ event: (inout LinkCore) -> Void) {
    event(&core)
    guard !isActing else { return }
    isActing = true
    while let action = core.nextAction() { perform(action) }
    isActing = false
    guard let successor else { return }
    for call in core.takeWaiting().compactMap(remove) { successor(call) }
  }

  private func perform(_ action: LinkCore.Action) {
    switch action {
    case .start: start()
    case .send(let number, let isRetry):
      guard let call = calls[number] else { return }
      if call.method == "tools/call", state?.admits(call, to: process, server.gateway) == false {
        return update { $0.refused(number, SessionState.notice(isRetry: isRetry)) }
      }
      if isRetry, !call.isSubscription { server.gateway.metrics.repeated += 1 }
      let hasToken: Bool = call.request?.progressToken != nil
      let params = hasToken ? call.params?.withMeta("progressToken", .integer(number)) : call.params
      request(number, call.method, params)
    case .cancel(let number):
      let reason: JSON? = calls[number]?.cancelReason?.json
      let params: JSON = .members(("requestId", .integer(number)), ("reason", reason))
      let holder: (any ServerTransport)? = draining.first { $0.awaits(number) } ?? process
      if holder?.isStuck == false {
        holder?.write(.notification("notifications/cancelled", params))
      }
    case .fail(let number, let reason):
      guard let call = remove(number) else { return }
      let isOrderly: Bool = call.isSubscription && core.phase == .closed
      if isOrderly, core.isRetiring { for list in Translation.lists { call.listChanged(list) } }
      let isUnsent: Bool = server.isRemote && reason.hasPrefix(LinkCore.noStart)
      let text: String = isUnsent ? Self.withoutDoubt(reason, about: call) : reason
      call.finish(isOrderly ? .result(call.tagged(["resultType": "complete"])) : .lost(text))
    case .ping: if isModern { discover(nextNumber()) } else { request(nextNumber(), "ping", nil) }
    case .discard(let reason):
      process.take()?.finish(grace: .zero)
      tasks = [:]
      if !wasReady, server.profile != nil { server.lists.stopWatching() }
      if !isProbe, environment.fault == nil { server.processFailed(reason) }
      onLoss?(self)
    case .giveUp(let reason):
      if !isProbe, environment.fault == nil { server.checkHealth() }
      if onGreeting != nil { refuse(.lost(reason)) }
    case .close:
      process?.finish(grace: isProbe ? .milliseconds(500) : Launcher.patience)
      for session in exchange(&draining, with: []) { session.finish(grace: .zero) }
      server.gateway.links[ObjectIdentifier(self)] = nil
      onGreeting.take()?(.lost("the server has been stopped"))
      onLoss.take()?(self)
      (onMessage, onListChange, settings, successor, tasks) = (nil, nil, nil, nil, [:])
    }
  }

  private func start() {
    guard core.phase == .starting else { return }
    do throws(Complaint) { process = try server.takeProcess(adding: environment) } catch {
      return update { $0.failed(error.description, isFinal: true, now: now) }
    }
    process?.onEnd = { [self] reason in update { $0.failed(reason, now: now) } }
    if let session = process as? RemoteSession { observe(session) }
    process?.read { [self, weak process] in
      let outer: (any ServerTransport)? = exchange(&speaker, with: process)
      received($0)
      speaker = outer
    }
    handshakeNumber = nextNumber()
    if isModern { return discover(handshakeNumber) }
    request(handshakeNumber, "initialize", handshake)
  }

  private func discover(_ number: Int) {
    request(number, "server/discover", Translation.modern(params: nil))
  }

  private func refuse(_ outcome: Call.Outcome) {
    let onGreeting = onGreeting.take()
    close()
    onGreeting?(outcome)
  }

  private func greeted(_ outcome: Call.Outcome) {
    guard let result = outcome.result else {
      refusal = (process as? RemoteSession)?.greetingRefusal
      hasReachedServer = true
      if case .error(let error) = outcome {
        // An error with status 200 is a refusal, too.
        userFailed(Redaction.start(of: error.bytes), status: refusal?.status ?? 400)
      }
      if case .error = outcome, let fallback = fallbackHandshake.take() {
        handshake = fallback
        handshakeNumber = nextNumber()
        return request(handshakeNumber, "initialize", handshake)
      }
      if !isProbe, isModern || server.profile?.isLegacy == true { server.lists.stopWatching() }
      if onGreeting != nil { return refuse(outcome) }
      let detail: String = if case .error(let error) = outcome { ": \(error.text)" } else { "" }
      // The program may have been replaced by one of another revision.
      server.checkHealth()
      return handshakeFailed("it has refused its handshake\(detail)")
    }
    if !isModern { write(.notification("notifications/initialized")) }
    for setting in settings?() ?? [] {
      request(nextNumber(), setting.method, setting.params)
    }
    update { $0.greeted(now: now) }
    if !isProbe { server.processIsReady() }
    for list in Translation.lists where wasReady && result["capabilities"]?[list] != nil {
      onListChange?(list)
      for number in acknowledged { calls[number]?.listChanged(list) }
    }
    (wasReady, disagreesWithProbe) = (true, false)
    onGreeting.take()?(outcome)
  }
}

// MARK: Remote sessions

extension ServerLink {
  private func observe(_ session: RemoteSession) {
    session.onEnd = { [self, unowned session] reason in
      guard process === session else {
        draining.removeAll { $0 === session }
        onLoss?(self)
        return
      }
      refusal = session.greetingRefusal
      hasReachedServer = session.hasReachedServer
      userFailed(reason, status: refusal?.status)
      guard let refusal, refusal.isDenial || refusal.status < 500 else {
        return update { $0.failed(reason, now: now) }
      }
      if !refusal.isDenial { return handshakeFailed(reason) }
      update { $0.failed(reason, isFinal: true, now: now) }
    }
    session.onVoid = { [self, unowned session] reason in
      guard process === session else { return }
      process = nil
      draining.append(session)
      // The server may have been replaced by one that offers something else.
      server.checkHealth()
      update { $0.replaced(reason, running: calls.keys.filter(session.awaits), now: now) }
    }
    session.wasHandedBack = { [self] in core.wasHandedBack($0) }
    session.onDoubt = { [self] in server.checkHealth() }
    session.onCallError = { [self] in callFailed($0, $1, "a call is refused", status: $2) }
    session.onCallLoss = { [self] in callLost($0, $1, $2, status: $3) }
  }

  private func callLost(_ number: Int, _ reason: String, _ loss: RemoteSession.Loss, status: Int?) {
    guard let call = calls[number] else { return }
    let certain: String = Self.withoutDoubt(reason, about: call)
    switch loss {
    case .unsent:
      if call.method == "tools/list" { listStatus = status }
      if status == 401 { userFailed(reason, status: status) }
      update { $0.lost(number, certain, mayHaveArrived: false, now: now) }
    case .disowned:
      update {
        $0.lost(number, certain, mayHaveArrived: false, sessionsMax: Self.sessionsMax, now: now)
      }
    case .refused:
      callFailed(number, reason, "a call is refused", status: status)
      update { $0.refused(number, certain) }
    case .inDoubt:
      callFailed(number, reason, "a call has no response", status: status)
      update { $0.lost(number, reason, mayHaveArrived: true, now: now) }
    }
  }

  private func callFailed(_ number: Int, _ reason: String, _ what: String, status: Int?) {
    if calls[number]?.method == "tools/list" {
      listStatus = status
      userFailed(reason, status: status)
    }
    guard let call = calls[number], !isProbe else { return }
    server.report("\(what): \(reason)")
    if call.method == "tools/call" {
      server.health(for: environment).requestFailed(reason, status: status, isCall: true)
    }
    if environment.owner == nil { server.checkHealth() }
  }

  /// Counts a failed handshake or list if it had a principal's headers, which no probe has.
  private func userFailed(_ reason: String, status: Int?) {
    guard environment.owner != nil else { return }
    server.health(for: environment).requestFailed(reason, status: status, isCall: false)
  }

  private static func withoutDoubt(_ reason: String, about call: Call) -> String {
    call.method == "tools/call" ? "\(reason). \(RemoteSession.notRun)" : reason
  }

  /// A remote server may have changed its revision. The calls then wait for the probe, which finds
  /// them a link that speaks the other one. Each attempt waits, because a probe can meet a replica
  /// that is about to go. If a modern handshake is refused again after a probe that has succeeded,
  /// replicas of both revisions run side by side, and the calls fall back as a client's would.
  private func handshakeFailed(_ reason: String) {
    guard server.isRemote, !isProbe, onGreeting == nil else {
      return update { $0.failed(reason, now: now) }
    }
    let attempt: Int = handshakeNumber
    let status: Int = refusal?.status ?? 200
    // A principal's own headers may be at fault, unless they have worked before.
    if isModern, disagreesWithProbe, status < 500, wasReady || environment.owner == nil {
      server.isMixed = true
    }
    server.afterProbe(ofRefusal: status) { [self] hasSucceeded in
      guard handshakeNumber == attempt, core.phase == .starting else { return }
      if hasSucceeded, !exchange(&disagreesWithProbe, with: true) { core.forgetFailedStarts() }
      update { $0.failed(reason, now: now) }
    }
  }
}

// MARK: From the server

extension ServerLink {
  private func received(_ line: LineSplitter.Line) {
    switch line {
    case .overlong(let head, let tail):
      let limit: Int = server.gateway.launcher.lineBytesMax
      let size: String = limit % (1 << 20) == 0 ? "\(limit >> 20) MiB" : "\(limit) bytes"
      let reason = "the server's message has more than \(size), the limit of --response-max"
      server.report(reason)
      if let number = MendedLine.request(head: head, tail: tail) { end(number, .lost(reason)) }
    case .whole(let bytes):
      do throws(JSONFault) {
        if try received(MendedLine.read(bytes)) { return }
      } catch {
        // No other response will come.
        let envelope = Envelope(head: bytes, tail: bytes)
        if let number = envelope.request ?? (envelope.isTruncatedResponse ? soleRequest : nil) {
          end(number, .lost("the server's answer can't be read: \(error)"))
        }
      }
      say("\(server.label) has written a line that is no message: \(Redaction.start(of: bytes))")
    }
  }

  /// The request that a response without an id must belong to.
  private var soleRequest: Int? {
    if core.phase == .starting { return handshakeNumber }
    let awaited: [Int] = calls.filter { !$0.value.isSubscription }.map(\.key)
    return awaited.count == 1 && core.isResponsive ? awaited.first : nil
  }

  /// Returns false for JSON that is no message.
  private func received(_ message: JSONText) -> Bool {
    let id: JSONText? = message["id"]
    let isMarked: Bool = message["jsonrpc"] != nil
    if let method = message["method"]?.string {
      guard isMarked || method.contains("/") else { return false }
      if method == "ping", let id {
        answer(["jsonrpc": "2.0", "id": .text(id), "result": [:]], to: speaker)
      } else if id != nil || !deliver(method, message) {
        onMessage?(self, message)
      }
      return true
    }
    // Some servers respond with the number as a string, or leave `jsonrpc` out.
    guard let number = Self.number(id),
      isMarked
        || message.members.count == 2 && (message["result"] ?? message["error"])?.kind == .object
    else { return false }
    end(number, Call.Outcome(response: message) ?? .lost("the server's response has no result"))
    return true
  }

  private static func number(_ id: JSONText?) -> Int? {
    id?.integer ?? id?.string.flatMap { Int($0) }
  }

  private func end(_ number: Int, _ outcome: Call.Outcome) {
    speaker?.responded(to: number, with: outcome)
    if number == handshakeNumber, core.phase == .starting { return greeted(outcome) }
    var isAwaited: Bool = false
    update { isAwaited = $0.responded(to: number, now: now) }
    guard isAwaited, let call = remove(number) else { return }
    if call.method == "tools/call", let speaker { state?.served(by: speaker) }
    if server.isRemote, call.method == "tools/call", outcome.result != nil {
      server.health(for: environment).callSucceeded()
    } else if environment.owner != nil, call.method == "tools/list", outcome.result != nil {
      server.health(for: environment).listSucceeded()
    }
    if !isModern, call.request?.progressToken != nil, outcome.result?["task"] != nil {
      if tasks.count >= Self.tasksMax, let oldest = tasks.keys.min() { tasks[oldest] = nil }
      tasks[number] = call
    }
    if call.isSubscription, let result = outcome.result {
      return call.finish(.result(call.tagged(result)))
    }
    call.finish(outcome)
  }

  /// Passes a notification to the call that it names. Returns false if it names none.
  private func deliver(_ method: String, _ message: JSONText) -> Bool {
    let params: JSONText? = message["params"]
    if method == "notifications/progress" {
      if let number = Self.number(params?["progressToken"]) { progressed(number, .text(message)) }
    } else if let number = Self.number(params?["_meta"]?[Meta.subscription]) {
      guard let call = calls[number] else { return true }
      // After a restart the client has its acknowledgement already.
      if method == Call.acknowledgement, !acknowledged.insert(number).inserted {
        // A remote server's stream was interrupted, and may have missed a change.
        if process is RemoteSession { for list in Translation.lists { call.listChanged(list) } }
        return true
      }
      call.emit(JSON.text(message).editing("params", call.tagged))
    } else if isModern, method == "notifications/cancelled" {
      guard let number = Self.number(params?["requestId"]), calls[number]?.isSubscription == true
      else { return true }
      end(number, .result(["resultType": "complete"]))
    } else {
      return false
    }
    return true
  }

  private func progressed(_ number: Int, _ message: JSON) {
    guard let call = calls[number] ?? tasks[number], let token = call.request?.progressToken else {
      return
    }
    let waiting: [Int] =
      call.isFinished ? calls.filter { $0.value.method == "tasks/result" }.map(\.key) : [number]
    for number in waiting { update { $0.progressed(number, now: now) } }
    call.emit(message.editing("params") { $0.with("progressToken", .text(token)) })
  }
}
