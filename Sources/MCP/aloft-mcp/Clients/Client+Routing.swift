import AloftMCP

/// The way of a call to one server: the policy, the records, and the choice of a process.
extension Client {
  func maySee(_ server: Upstream) -> Bool {
    gateway.team.allows(server: server.name, for: principal)
  }

  /// The client isn't told whether a server exists that it may not use, but the call log is.
  func server(_ name: String, for call: Call) throws(ProtocolError) -> Upstream {
    let server: Upstream? = gateway.servers[name]
    if let server, maySee(server) { return server }
    let error: ProtocolError = .invalidParams("there is no server '\(name)' for this client")
    if let server { recordDenial(of: call, at: server, error) }
    throw error
  }

  func recordDenial(of call: Call, at server: Upstream, _ error: ProtocolError) {
    let tool: String? = call.method == "tools/call" ? call.params?["name"]?.asString : nil
    record(call, tool, server, Team.Refusal(status: .denied, outcome: .init(error)))
  }

  /// At the merged endpoint a server without `initialize` is reached by translation.
  func ownsProcess(of server: Upstream) -> Bool {
    isSession && !server.isShared && (target != nil || server.profile?.isLegacy == true)
  }

  /// Whether a `server/discover` for a legacy server is refused, so that its client falls back to a
  /// session, where it can be asked questions. A request that describes no client is a script's.
  func shouldFallBack(_ call: Call, for server: Upstream) -> Bool {
    guard call.isModern, server.profile?.isModern == false, !server.isShared,
      !gateway.options.translates
    else { return false }
    let meta: JSONText? = call.request?.meta
    return meta?[Meta.clientInfo] != nil || meta?[Meta.capabilities]?.members.isEmpty == false
  }

  /// Nil at a server's own endpoint.
  func taskNames(of server: Upstream) -> TaskNames? { target == nil ? TaskNames(of: server) : nil }

  func send(_ call: Call, to server: Upstream) {
    let tool: String? = call.method == "tools/call" ? call.params?["name"]?.asString : nil
    call.principal = principal
    call.retry = server.catalog.retry(call.method, tool: tool)
    let refusal: Team.Refusal? = gateway.team.admit(call, tool, server.name, now: gateway.now)
    record(call, tool, server, refusal)
    if let refusal { return call.finish(refusal.outcome) }
    guard let profile = server.profile else {
      return call.finish(.lost(server.problem ?? "the server is still starting: try again"))
    }
    taskNames(of: server)?.apply(to: call)
    if call.method.hasSuffix("/list") {
      call.mapResult { [self] result in
        server.learn(result)
        return gateway.team.filter(result, of: server.name, for: principal)
      }
    }
    if ownsProcess(of: server) { return sendToOwnProcess(call, server) }
    do throws(ProtocolError) {
      if try answersItself(call, server, profile) { return }
    } catch { return call.finish(.init(error)) }
    guard let pool = server.pool(of: principal) else {
      return call.finish(.lost("more principals than --sessions have calls: try again later"))
    }
    if isSession { pool.watchLists() }
    pool.send(call)
  }

  /// Counts a call until it ends. At a limit it fails the call, and returns false.
  func count(_ call: Call, _ request: Request) -> Bool {
    guard let reason = gateway.callLimit.begin(of: principal) else {
      call.mapOutcome { [gateway, principal] outcome in
        gateway.callLimit.end(of: principal)
        return outcome
      }
      return true
    }
    gateway.metrics.refused += 1
    if case (let server?, let tool) = gateway.destination(of: request, at: target) {
      record(call, tool, server, Team.Refusal(status: .limited, outcome: .lost(reason)))
    }
    call.finish(.lost(reason))
    return false
  }

  private func record(_ call: Call, _ tool: String?, _ server: Upstream, _ refusal: Team.Refusal?) {
    switch call.method {
    case "initialize", "ping", "server/discover", "subscriptions/listen":
      guard refusal?.status == .denied else { return }
    default: break
    }
    let began: Duration = gateway.now
    let subject: CallRecord.Subject? = tool == nil ? CallRecord.Subject(of: call) : nil
    if refusal == nil { gateway.metrics.calls += 1 }
    call.mapOutcome { [gateway, principal, method = call.method, request = call.request] outcome in
      let record = CallRecord(
        principal: principal, server: server.name, method: method, tool: tool,
        status: refusal?.status ?? CallRecord.Status(outcome), duration: gateway.now - began,
        subject: subject)
      gateway.metrics.count(record, isListed: tool.flatMap { server.catalog.tools[$0] } != nil)
      gateway.options.callLog.write(record, request)
      return outcome
    }
  }

  /// Answers what a shared process can't be asked. Returns false for all else.
  private func answersItself(_ call: Call, _ server: Upstream, _ profile: ServerProbe.Profile)
    throws(ProtocolError)
    -> Bool
  {
    if call.isModern, profile.isModern { return false }
    if call.method == "server/discover", shouldFallBack(call, for: server) {
      throw .noMethod(call.method)
    }
    if let revision = call.request?.revision, !Revision.modern.contains(revision) {
      throw .unsupported(revision)
    }
    var greeting: JSON { profile.greeting.editing("capabilities", Translation.shared) }
    switch (call.method, call.isModern) {
    case ("ping", false): call.finish(.result([:]))
    case ("initialize", false):
      call.finish(.result(Translation.initialized(greeting, for: call.params)))
    case ("server/discover", true): call.finish(.result(Translation.discovered(greeting)))
    case ("server/discover", false): throw .invalidParams("'_meta' must have \(Meta.version)")
    case ("subscriptions/listen", true):
      guard let wanted = call.request?.params?["notifications"], wanted.kind == .object else {
        throw .invalidParams("'notifications' must be an object")
      }
      let names: [String] = Translation.lists.map { "\($0)ListChanged" }
      call.acknowledge(.object(names.filter { wanted[$0]?.boolean == true }.map { ($0, true) }))
    case ("initialize", _), ("ping", _), ("subscriptions/listen", _), ("logging/setLevel", _),
      ("resources/subscribe", _), ("resources/unsubscribe", _):
      throw .noMethod(call.method)
    default: return false
    }
    return true
  }
}
