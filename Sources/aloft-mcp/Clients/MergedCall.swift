import Aloft
import AloftMCP

/// A call at the endpoint that offers all servers as one. Tools and prompts are named
/// `SERVER__NAME`, and tasks as ``TaskNames`` says; resources keep their URIs, because results
/// refer to them.
final class MergedCall {
  static let separator: String = "__"
  private static let pagesMax: Int = 1_000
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
      let (server, name) = try resolve(call.params?["name"])
      call.params = call.params?.with("name", name)
      client.send(call, to: server)
    case "completion/complete":
      let reference: JSON? = call.params?["ref"]
      if let uri = reference?["uri"] { return tryEach(owners(of: uri)[...]) }
      let (server, name) = try resolve(reference?["name"])
      call.params = call.params?.with("ref", reference?.with("name", name))
      client.send(call, to: server)
    case "tools/list": list("tools", of: "tools")
    case "prompts/list": list("prompts", of: "prompts")
    case "resources/list": list("resources", of: "resources")
    case "resources/templates/list": list("resourceTemplates", of: "resources")
    case "tasks/list": list("tasks", of: "tasks")
    case "resources/read", "resources/subscribe", "resources/unsubscribe":
      tryEach(owners(of: call.params?["uri"])[...])
    case "tasks/get", "tasks/result", "tasks/update", "tasks/cancel":
      let id: JSON? = call.params?["taskId"]
      guard let name = id?.asString.flatMap(TaskNames.server) else {
        throw .invalidParams(
          "'taskId' must be ID@SERVER, as it was given, not \(id?.text ?? "null")")
      }
      client.send(call, to: try client.server(name))
    case "initialize" where !call.isModern:
      call.finish(.result(Translation.initialized(greeting, for: call.params)))
    case "ping" where !call.isModern: call.finish(.result([:]))
    case "logging/setLevel" where client.isSession:
      // Processes that start later get it as one of the session's settings.
      for link in client.links { link.send(Call(call.method, call.params) { _ in }) }
      call.finish(.result([:]))
    case "server/discover" where call.isModern:
      let isModern: Bool = servers().allSatisfy { $0.profile?.isModern == true }
      guard isModern || !client.shouldFallBack(call) else { throw .noMethod(call.method) }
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

  private func resolve(_ name: JSON?) throws(ProtocolError) -> (Upstream, JSON) {
    guard let parts = name?.asString.flatMap(Self.split) else {
      throw .invalidParams(
        "'name' must be SERVER__NAME, as in the list, not \(name?.text ?? "null")")
    }
    return (try client.server(parts.server), .string(parts.name))
  }

  /// Those that have listed it, or else all that have resources.
  private func owners(of uri: JSON?) -> [Upstream] {
    let all: [Upstream] = servers(with: "resources")
    let known: [Upstream] = all.filter { $0.catalog.has(resource: uri?.asString ?? "") }
    return known.isEmpty ? all : known
  }

  private var greeting: JSON {
    // A reload can change each list.
    let lists: JSON = .object(Translation.lists.map { ($0, ["listChanged": true]) })
    let instructions: [String] = servers().compactMap { server in
      server.profile?.greeting["instructions"]?.asString.map { "# \(server.name)\n\($0)" }
    }
    return .members(
      ("capabilities", servers().compactMap(capabilities).reduce(lists) { Self.union($0, $1) }),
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

  /// The first result counts, or else the last failure.
  private func tryEach(_ servers: ArraySlice<Upstream>) {
    guard let server = servers.first else {
      return call.finish(.init(.invalidParams("no server has what '\(call.method)' asks for")))
    }
    ask(server, call.params) { [self] outcome in
      if outcome.result == nil, servers.count > 1 { return tryEach(servers.dropFirst()) }
      if outcome.result != nil, call.method == "resources/subscribe", let params = call.params {
        server.catalog.learn(["resources": [params]])
      }
      call.finish(outcome)
    }
  }

  /// All pages of all servers, as one page.
  private func list(_ member: String, of capability: String) {
    let servers: [Upstream] = servers(with: capability)
    var entries: [[JSON]] = servers.map { _ in [] }
    // Some servers give their last page a cursor that leads back to an earlier one.
    var cursors: [Set<String>] = Array(repeating: [], count: servers.count)
    var listed: [Set<String>] = Array(repeating: [], count: servers.count)
    var waiting: Int = servers.count + 1
    // One slow server must not make the client give up on all.
    let limit: Duration = client.gateway.options.limits.start / 2
    let timer = try? client.gateway.loop.schedule(after: limit) { self.cancelParts() }
    func done() {
      waiting -= 1
      guard waiting == 0 else { return }
      timer?.cancel()
      let result: JSON = [member: .array(entries.flatMap { $0 })]
      let modern: JSON = Translation.modern(result, from: Translation.identity, isCacheable: true)
      call.finish(.result(call.isModern ? modern : result))
    }
    func read(_ index: Int, from cursor: JSON?, page: Int) {
      ask(servers[index], (call.params ?? [:]).with("cursor", cursor)) { outcome in
        let prefix: String = servers[index].name + Self.separator
        let all: [JSON] = outcome.result?[member]?.asElements ?? []
        let fresh: [JSON] = all.filter { listed[index].insert($0.text).inserted }
        entries[index] += fresh.map { entry in
          entry.editing("name") { .string(prefix + ($0.asString ?? "")) }
        }
        guard let next = outcome.result?["nextCursor"], next.asString != nil, page < Self.pagesMax
        else { return done() }
        if !cursors[index].insert(next.text).inserted, fresh.isEmpty { return done() }
        read(index, from: next, page: page + 1)
      }
    }
    for index in servers.indices { read(index, from: nil, page: 1) }
    done()
  }

  private func listen() throws(ProtocolError) {
    guard let filter = call.request?.params?["notifications"], filter.kind == .object else {
      throw .invalidParams("'notifications' must be an object")
    }
    call.acknowledge(.text(filter))
    let emit: (JSON) -> Void = { [emit = call.emit] in
      if $0["method"]?.asString != Call.acknowledgement { emit($0) }
    }
    for server in servers() where server.profile?.isModern == true {
      ask(server, call.params, emit: emit) { [self] outcome in
        // The server has been replaced, and the client subscribes again.
        guard outcome.result != nil else { return }
        call.finish(outcome)
        cancelParts()
      }
    }
  }
}
