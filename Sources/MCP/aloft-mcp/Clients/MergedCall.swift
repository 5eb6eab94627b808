import AloftMCP

/// A call at the endpoint that offers all servers as one. Tools and prompts are named
/// `SERVER__NAME`, tasks as ``TaskNames`` says, and resources as ``ResourceNames`` does.
final class MergedCall {
  static let separator: String = "__"
  /// The limit of Claude Desktop, among others.
  private static let nameBytesMax: Int = 64

  private let call: Call
  private let client: Client
  private var parts: [Call] = []

  init(_ call: Call, _ client: Client) {
    self.call = call
    self.client = client
  }

  static func split(_ name: String) -> (server: String, name: String)? {
    name.firstRange(of: separator).map {
      (String(name[..<$0.lowerBound]), String(name[$0.upperBound...]))
    }
  }

  /// A warning if the prefix makes a tool's name too long. Some clients then refuse the whole list.
  static func overlongNames(of server: Upstream) -> String? {
    let room: Int = nameBytesMax - server.name.utf8.count - separator.utf8.count
    let names = server.catalog.tools.keys.filter {
      $0.utf8.count > room && $0.utf8.count <= nameBytesMax
    }
    return names.min().map { name in
      "'\(server.name)\(separator)\(name)' has more than \(nameBytesMax) characters, which some "
        + "clients refuse: give the entry a shorter name, or use the server's own path"
    }
  }

  func run() throws(ProtocolError) {
    if let revision = call.request?.revision, !Revision.modern.contains(revision) {
      throw .unsupported(revision)
    }
    switch call.method {
    case "tools/call", "prompts/get":
      let (owner, name) = try resolve(call.params?["name"])
      call.params = call.params?.with("name", name)
      let server: Upstream = try client.server(owner, for: call)
      ResourceNames(of: server, for: client).apply(to: call)
      client.send(call, to: server)
    case "completion/complete":
      let reference: JSON? = call.params?["ref"]
      if let uri = reference?["uri"] { return try route(uri.asString ?? "") }
      let (owner, name) = try resolve(reference?["name"])
      call.params = call.params?.with("ref", reference?.with("name", name))
      client.send(call, to: try client.server(owner, for: call))
    case "tools/list": list(.tools)
    case "prompts/list": list(.prompts)
    case "resources/list": list(.resources)
    case "resources/templates/list": list(.resourceTemplates)
    case "tasks/list": list(.tasks)
    case "resources/read", "resources/subscribe", "resources/unsubscribe":
      try route(call.params?["uri"]?.asString ?? "")
    case "tasks/get", "tasks/result", "tasks/update", "tasks/cancel":
      let id: JSON? = call.params?["taskId"]
      guard let name = id?.asString.flatMap(TaskNames.server) else {
        throw .invalidParams(
          "'taskId' must be ID@SERVER, as it was given, not \(id?.text ?? "null")")
      }
      let server: Upstream = try client.server(name, for: call)
      call.mapResult(ResourceNames(of: server, for: client).forClient(task:))
      client.send(call, to: server)
    case "initialize" where !call.isModern:
      call.finish(.result(Translation.initialized(greeting, for: call.params)))
    case "ping" where !call.isModern: call.finish(.result([:]))
    case "logging/setLevel" where client.isSession:
      // Processes that start later get it as one of the session's settings.
      for link in client.links { link.send(Call(call.method, call.params) { _ in }) }
      call.finish(.result([:]))
    case "server/discover":
      guard call.isModern else { throw .invalidParams("'_meta' must have \(Meta.version)") }
      let fallsBack: Bool = servers().contains { client.shouldFallBack(call, for: $0) }
      if fallsBack { throw .noMethod(call.method) }
      call.finish(.result(Translation.discovered(greeting)))
    case "subscriptions/listen" where call.isModern: try listen()
    default: throw .noMethod(call.method)
    }
  }

  // MARK: Servers

  private func capabilities(of server: Upstream) -> JSON? {
    if call.isModern, let discovery = server.profile?.discovery { return discovery["capabilities"] }
    let own: JSON? = server.profile?.greeting["capabilities"]
    return client.ownsProcess(of: server) ? own : Translation.shared(own)
  }

  private func servers(with capability: String? = nil) -> [Upstream] {
    client.gateway.sortedServers.filter { server in
      guard server.profile != nil, client.maySee(server) else { return false }
      return capability.map { capabilities(of: server)?[$0] != nil } ?? true
    }
  }

  private func resolve(_ name: JSON?) throws(ProtocolError) -> (server: String, name: JSON) {
    guard let parts = name?.asString.flatMap(Self.split) else {
      throw .invalidParams(
        "'name' must be SERVER__NAME, as in the list, not \(name?.text ?? "null")")
    }
    return (parts.server, .string(parts.name))
  }

  private var greeting: JSON {
    // A reload can change each list.
    let lists: JSON = .object(Translation.lists.map { ($0, ["listChanged": true]) })
    let instructions: [String] = servers().compactMap { server in
      server.profile?.greeting["instructions"]?.asString.map { "# \(server.name)\n\($0)" }
    }
    // Clients refuse the handshake for one capability that is no object.
    let offers: [JSON] = servers().compactMap(capabilities).map {
      .object($0.asMembers.filter(\.value.isObject))
    }
    return .members(
      ("capabilities", offers.reduce(lists) { Self.union($0, $1) }),
      ("serverInfo", Translation.identity),
      ("instructions", instructions.isEmpty ? .none : instructions.joined(separator: "\n\n").json))
  }

  private static func union(_ first: JSON, _ second: JSON, depthLeft: Int = 8) -> JSON {
    if second.isTrue || depthLeft == 0 { return second }
    return second.asMembers.reduce(first) { all, member in
      let both: JSON? = all[member.name].map { union($0, member.value, depthLeft: depthLeft - 1) }
      return all.with(member.name, both ?? member.value)
    }
  }

  // MARK: Calls of several servers

  private func ask(
    _ server: Upstream, _ params: JSON?, emit: ((JSON) -> Void)? = nil,
    completion: @escaping (Call.Outcome) -> Void
  ) {
    guard !call.isFinished else { return completion(.cancelled) }
    let part = Call(
      call.method, params, for: call.request, emit: emit ?? call.emit, completion: completion)
    parts.append(part)
    call.onCancel = { [self] in
      call.finish(.cancelled)
      cancelParts()
    }
    client.send(part, to: server)
  }

  private func cancelParts() {
    for part in exchange(&parts, with: []) { part.cancel(reason: call.cancelReason) }
  }

  private func list(_ kind: ListKind) {
    // A remote server may have gained the capability in a deploy.
    let listing: [Upstream] = servers().filter {
      capabilities(of: $0)?[kind.capability] != nil || $0.isRemote && kind != .tasks
    }
    client.list(kind, of: listing, for: call)
  }

  /// Sends a call about a resource to the server that its URI leads to.
  private func route(_ uri: String) throws(ProtocolError) {
    if let parts = ResourceNames.split(uri) {
      func plain(_ object: JSON) -> JSON { object.editingString("uri") { _ in parts.uri } }
      call.params = call.params.map(plain)?.editing("ref", plain)
      return tryEach([try client.server(parts.server, for: call)], for: uri)
    }
    let owners: [Upstream] = client.owners(of: uri)
    guard owners.isEmpty else { return tryEach(owners[...], for: uri) }
    let error: ProtocolError = .invalidParams("no server has what '\(call.method)' asks for")
    let hidden: Upstream? = client.gateway.sortedServers.first {
      !client.maySee($0) && $0.catalog.resources.claim(to: uri) != .unknown
    }
    if let hidden { client.recordDenial(of: call, at: hidden, error) }
    throw error
  }

  /// The first result counts, or else the last failure.
  private func tryEach(_ servers: ArraySlice<Upstream>, for uri: String) {
    guard let server = servers.first else { preconditionFailure("a resource without a server") }
    ask(server, call.params) { [self] outcome in
      guard let result = outcome.result else {
        return servers.count > 1 ? tryEach(servers.dropFirst(), for: uri) : call.finish(outcome)
      }
      if call.method == "resources/subscribe", ResourceNames.split(uri) == nil {
        server.catalog.resources.add(uri: uri, .listed)
      }
      let names = ResourceNames(of: server, for: client)
      func named(_ part: JSON) -> JSON { names.forClient(resource: part) { $0 == uri } }
      call.finish(.result(result.editing("contents") { .array($0.asElements.map(named)) }))
    }
  }

  private func listen() throws(ProtocolError) {
    guard let filter = call.request?.params?["notifications"], filter.kind == .object else {
      throw .invalidParams("'notifications' must be an object")
    }
    call.acknowledge(.text(filter))
    let uris: [String] = filter["resourceSubscriptions"]?.elements.compactMap(\.string) ?? []
    var subscribed: Set<String> = []
    for server in servers() where server.profile?.isModern == true {
      // Until there is a process, the cache announces changed lists.
      let names = ResourceNames(of: server, for: client)
      guard
        server.isShared || server.runningPool(of: client.principal) != nil
          || uris.contains(where: { names.forServer(uri: $0) != nil })
      else { continue }
      subscribed.insert(server.name)
      subscribe(to: server, uris)
    }
    guard !call.isFinished else { return }
    client.onNewPool = { [self] server in
      guard server.profile?.isModern == true, client.maySee(server) else { return }
      if subscribed.insert(server.name).inserted { subscribe(to: server, uris) }
    }
  }

  private func subscribe(to server: Upstream, _ uris: [String]) {
    let own: [String] = uris.compactMap(ResourceNames(of: server, for: client).forServer)
    let params: JSON? = call.params?.editing("notifications") { filter in
      filter.editing("resourceSubscriptions") { _ in .array(own.map(JSON.string)) }
    }
    let emit: (JSON) -> Void = { [emit = call.emit, client] message in
      guard message["method"]?.asString != Call.acknowledgement else { return }
      let names = ResourceNames(of: server, for: client)
      emit(
        message.editing("params") {
          names.forClient(resource: names.forClient(task: $0), isRequested: uris.contains)
        })
    }
    ask(server, params, emit: emit) { [self] outcome in
      // The server has been replaced, and the client subscribes again.
      guard outcome.result != nil else { return }
      call.finish(outcome)
      cancelParts()
    }
  }
}
