import AloftMCP
import AloftNodeProgram
import Synchronization

/// Clients over HTTP on one side, processes of the server program on the other.
final class Gateway: Sendable {
  struct Limits: Sendable {
    /// How long a process may take to answer its handshake, and a call may wait for a process.
    var start = Duration.seconds(60)
    /// How long a call may take without a word of the server about it.
    var silence = Duration.seconds(900)
  }

  struct Figures: ~Copyable, Sendable {
    let calls = Atomic<Int>(0)
    let lost = Atomic<Int>(0)
    let repeated = Atomic<Int>(0)
    let restarts = Atomic<Int>(0)
  }

  private struct State {
    /// Processes that clients without a session share.
    var shared: [ServerLink] = []
    /// The same for each principal, because a server may keep what it is told. The first one to
    /// call gets `shared`, which has heard nothing of any client until then.
    var sharedByPrincipal: [String: [ServerLink]] = [:]
    /// When each of the others last used its processes.
    var lastUse: [String: ContinuousClock.Instant] = [:]
    /// All, to look for what takes too long.
    var links: [ObjectIdentifier: ServerLink] = [:]
    /// Tools that may be called a second time, as the server's lists say.
    var repeatable: Set<String> = []
    /// Clients that want to hear of changed lists.
    var listeners: [ObjectIdentifier: Listener] = [:]
    var isClosed = false
  }

  struct Listener { weak var peer: SharedPeer? }

  let launcher: Launcher
  let limits: Limits
  let figures = Figures()
  let sessions = SessionTable()
  let http: ToolServer.HTTPOptions
  private let isShared: Bool
  private let state = Mutex(State())

  /// - Parameter isShared: sessions and principals have no processes of their own.
  init(_ launcher: Launcher, _ http: ToolServer.HTTPOptions, limits: Limits, isShared: Bool) {
    self.launcher = launcher
    self.http = http
    self.limits = limits
    self.isShared = isShared
  }

  /// Starts the shared processes, and returns when the first has answered its handshake.
  func start(processes: Int) async throws {
    let (greetings, greeted) = AsyncStream.makeStream(of: ServerLink.Outcome.self)
    let links = (0..<processes).map { _ in makeSharedLink { greeted.yield($0) } }
    state.withLock { $0.shared = links }
    for link in links { link.begin() }
    watch()
    launcher.refill()
    switch await greetings.first(where: { _ in true }) {
    case .answer(let answer):
      guard answer["result"] != nil else {
        throw Complaint("the server refuses its handshake: \(answer["error"]?.text ?? "")")
      }
    case .lost(let reason): throw Complaint(reason)
    case nil: throw CancellationError()
    }
    learnTools()
  }

  private func makeSharedLink(
    greeted: @escaping @Sendable (ServerLink.Outcome) -> Void
  ) -> ServerLink {
    ServerLink(
      self, handshake: Self.handshake, output: { [weak self] in self?.received($1, from: $0) },
      greeted: greeted, lost: {})
  }

  private static let handshake: JSON = [
    "protocolVersion": .string(Revision.legacy[0]), "capabilities": [:],
    "clientInfo": ["name": "aloft-mcp", "version": .string(aloftVersion)],
  ]

  /// Ends all sessions and processes.
  func close() {
    sessions.endAll()
    let links = state.withLock { state in
      state.isClosed = true
      return Array(state.links.values)
    }
    for link in links { link.close() }
    launcher.close()
  }

  func add(_ link: ServerLink) { state.withLock { $0.links[ObjectIdentifier(link)] = link } }

  func remove(_ link: ServerLink) {
    state.withLock { _ = $0.links.removeValue(forKey: ObjectIdentifier(link)) }
  }

  /// The shared process that has least to do.
  var sharedLink: ServerLink? { Self.leastBusy(state.withLock { $0.shared }) }

  /// The same among those of a principal, which are started when it first needs them.
  func sharedLink(of principal: String?) -> ServerLink? {
    guard let principal else { return sharedLink }
    let (links, areNew) = state.withLock { state -> ([ServerLink], Bool) in
      if state.lastUse[principal] != nil { state.lastUse[principal] = .now }
      if let known = state.sharedByPrincipal[principal] { return (known, false) }
      guard !state.isClosed else { return ([], false) }
      let areNew = !state.sharedByPrincipal.isEmpty
      let links = areNew ? state.shared.map { _ in makeSharedLink { _ in } } : state.shared
      if !links.isEmpty { state.sharedByPrincipal[principal] = links }
      if areNew { state.lastUse[principal] = .now }
      return (links, areNew)
    }
    if areNew {
      for link in links { link.begin() }
      // `close` may have come before they were known to it.
      if state.withLock({ $0.isClosed }) { for link in links { link.close() } }
    }
    return Self.leastBusy(links)
  }

  private static func leastBusy(_ all: [ServerLink]) -> ServerLink? {
    let ready = all.filter(\.isReady)
    return (ready.isEmpty ? all : ready).min { $0.callCount < $1.callCount }
  }

  /// The result of a handshake with the server.
  var greeting: JSONText? {
    state.withLock { $0.shared }.lazy.compactMap(\.greeting).first?["result"]
  }

  private func watch() {
    let pause = min(limits.start, limits.silence, .seconds(4)) / 4
    Task { [weak self] in
      while true {
        try await Task.sleep(for: pause)
        guard let self else { return }
        let (links, isClosed) = state.withLock { (Array($0.links.values), $0.isClosed) }
        if isClosed { return }
        for link in links { link.check(limits) }
        endIdlePrincipals()
      }
    }
  }

  /// A principal's processes end as a session's do, when it has had no call for `--idle`.
  private func endIdlePrincipals() {
    guard let limit = http.sessions?.idleTimeout else { return }
    let (all, peers) = state.withLock {
      ($0.sharedByPrincipal, $0.listeners.values.compactMap(\.peer))
    }
    let busy = Set(all.filter { $0.value.contains { $0.callCount > 0 } }.keys)
      .union(peers.compactMap(\.principal))
    let idle: [ServerLink] = state.withLock { state in
      let uses = state.lastUse
      return uses.flatMap { principal, since -> [ServerLink] in
        if busy.contains(principal) { state.lastUse[principal] = .now }
        guard !busy.contains(principal), .now - since > limit else { return [] }
        state.lastUse[principal] = nil
        return state.sharedByPrincipal.removeValue(forKey: principal) ?? []
      }
    }
    for link in idle { link.close() }
  }
}

// MARK: Tools

extension Gateway {
  /// Whether a request does no harm when the server gets it twice.
  func isRepeatable(_ request: Request) -> Bool {
    switch request.method {
    case "tools/call":
      guard let name = request.params?["name"]?.string else { return false }
      return state.withLock { $0.repeatable.contains(name) }
    case "resources/read", "prompts/get", "completion/complete", "logging/setLevel",
      "resources/subscribe", "resources/unsubscribe":
      return true
    default: return request.method.hasSuffix("/list")
    }
  }

  /// Takes in what a list of tools says of them.
  func learn(from result: JSONText) {
    let tools = result["tools"]?.elements ?? []
    state.withLock { state in
      for tool in tools {
        guard let name = tool["name"]?.string else { continue }
        let hints = tool["annotations"]
        let isRepeatable =
          hints?["readOnlyHint"]?.boolean == true || hints?["idempotentHint"]?.boolean == true
        if isRepeatable { state.repeatable.insert(name) } else { state.repeatable.remove(name) }
      }
    }
  }

  /// Reads the list, page by page. One that never ends is read up to a point.
  private func learnTools(from cursor: JSONText? = nil, pagesLeft: Int = 100) {
    sharedLink?.call { _ in
      ServerLink.Call(
        method: "tools/list", params: cursor.map { ["cursor": .text($0)] },
        isRepeatable: true, progress: { _ in }
      ) { [weak self] outcome in
        guard case .answer(let answer) = outcome, let result = answer["result"] else { return }
        self?.learn(from: result)
        if let next = result["nextCursor"], next.kind == .string, pagesLeft > 0 {
          self?.learnTools(from: next, pagesLeft: pagesLeft - 1)
        }
      }
    }
  }

  /// What a shared process says by itself.
  private func received(_ message: JSONText, from link: ServerLink) {
    guard let method = message["method"]?.string else { return }
    if let id = message["id"] {
      // It has been told that nobody can be asked.
      return link.send(ProtocolError.noMethod(method).message(to: id))
    }
    guard method.hasSuffix("/list_changed") else { return }
    if method == "notifications/tools/list_changed" { learnTools() }
    let (peers, links) = state.withLock {
      ($0.listeners.values.compactMap(\.peer), $0.sharedByPrincipal)
    }
    for peer in peers {
      let own = peer.principal.flatMap { links[$0] }
      if own?.contains(where: { $0 === link }) != false { peer.listChanged(method) }
    }
  }

  func listen(_ peer: SharedPeer) {
    state.withLock { $0.listeners[ObjectIdentifier(peer)] = Listener(peer: peer) }
  }

  func unlisten(_ id: ObjectIdentifier) {
    state.withLock { _ = $0.listeners.removeValue(forKey: id) }
  }
}

// MARK: Clients

extension Gateway {
  func endpoint(
    keeper: (any SessionKeeper)? = nil, relay: HTTPEndpoint.Relay? = nil
  ) -> HTTPEndpoint {
    HTTPEndpoint(http, sessions, keeper: keeper, relay: relay) {
      [self] isSession, principal, output in
      let calls = Forwarding(self, output)
      if isShared { return SharedPeer(calls, of: nil) }
      return isSession ? SessionPeer(calls) : SharedPeer(calls, of: principal)
    }
  }

  /// Why it can't serve clients; nil while it can.
  var problem: String? {
    guard let link = sharedLink, !link.isReady else { return nil }
    return "no process of the server runs: \(link.lastFailure)"
  }

  var links: [ServerLink] { state.withLock { Array($0.links.values) } }
}
