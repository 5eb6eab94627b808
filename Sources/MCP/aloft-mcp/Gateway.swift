import Aloft
import AloftMCP

/// Clients over HTTP on one side, processes of the servers on the other.
final class Gateway: LoopBound, @unchecked Sendable {
  struct Options: Sendable {
    var limits = LinkCore.Limits()
    var idle: Duration = .seconds(3_600)
    var sessions: Int = 100
    var calls: Int = 10_000
    var clientCalls: Int = 1_000
    var processes: Int = 1
    var spares: Int = 1
    /// Sessions and principals have no processes of their own.
    var isShared: Bool = false
    /// Anybody may use it without a token, under any name.
    var isAnonymous: Bool = false
    /// Servers keep nothing for a session.
    var isStateless: Bool = false
    /// Modern clients stay modern with a legacy server.
    var translates: Bool = false
    /// The servers are those of a file, and the main endpoint merges them.
    var isMerged: Bool = false
    var callLog: CallLog = .none
    /// The gateway's variables that no server inherits.
    var withheld: Set<String> = []
    /// The probes are the only processes.
    var onlyProbes: Bool = false
    var trust = TrustStore()
    /// Nil without `--jwks`.
    var resource: ProtectedResource?
    var headBytesMax: Int = 64 << 10
  }

  struct Failure {
    let time: String
    let server: String
    let reason: String
  }

  private static let failuresKept: Int = 20

  let launcher: Launcher
  let curl: CurlClient
  let options: Options
  private(set) var sessions = SessionTable()
  let team = Team()
  let directory = ServerDirectory()
  let streams = TokenStreams()
  private let queue: LoopQueue
  private let began: ContinuousClock.Instant = .now
  var metrics = Metrics()
  var startProgress = StartProgress()
  var callLimit: CallLimit
  /// Its number in a cluster, or 0. It is set before a listener opens, so any loop may read it.
  var nodeNumber: Int = 0
  /// Nil until it has joined one.
  var cluster: GatewayCluster?
  /// All that aren't closed.
  var links: [ObjectIdentifier: ServerLink] = [:]
  /// Clients that can be told of changed lists.
  var listeners: [ObjectIdentifier: Client] = [:]
  /// It is about to shut down, and balancers are to send nothing more.
  var isLeaving: Bool = false
  var lastHealthCheck: Duration?
  private(set) var isClosed: Bool = false
  private(set) var servers: [String: Upstream] = [:] { didSet { directory.publish(servers) } }
  /// Changed definitions, which replace those in `servers` when they have shown that they start.
  private var successors: [String: Upstream] = [:]
  private(set) var refused: [ServerFile.Refusal] = []
  /// The latest, oldest first.
  private(set) var failures: [Failure] = []
  private var timer: LoopTimer?
  private var authoritiesCheckedAt: Duration = .zero
  /// The files as they are in effect.
  private(set) var configuration: Configuration?
  /// A sentence for each rule that matches nothing.
  private(set) var ruleWarnings: [String] = []
  /// Some of them fail `--check-tools`.
  private(set) var hasRuleErrors: Bool = false

  init(_ launcher: Launcher, _ options: Options) {
    self.launcher = launcher
    self.options = options
    queue = LoopQueue(on: launcher.loop)
    curl = CurlClient(launcher, trust: options.trust)
    callLimit = CallLimit(countMax: options.calls, principalMax: options.clientCalls)
    sessions = SessionTable { [self] _ in onLoop { self.sessionEvicted() } }
  }

  var loop: EventLoop { launcher.loop }
  var now: Duration { .now - began }
  var sortedServers: [Upstream] {
    checkLoop()
    return servers.values.sorted { $0.name < $1.name }
  }

  /// Any thread.
  func onLoop(_ body: @escaping @Sendable () -> Void) { queue.submit(body) }

  /// Any thread: whether clients send faster than the loop handles their messages.
  var isBackedUp: Bool { queue.isBackedUp }

  /// Any thread: runs `body` on the loop, after all that clients have sent so far.
  func run<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async throws -> Value {
    try await queue.run(body)
  }

  /// Traps off the loop. Only closing may happen elsewhere, when the loop has ended.
  private func checkLoop(_ function: StaticString = #function) {
    guard !loop.isCurrent, !isClosed else { return }
    fatalError("Gateway.\(function) is used off the gateway's loop")
  }

  /// Why it can't serve clients; nil while it can.
  var problem: String? {
    checkLoop()
    if isLeaving { return "the gateway is being shut down" }
    if team.tokens.fetcher?.hasKeys == false, team.tokens.tokenCount == 0 {
      return "the issuer's keys can't be fetched"
    }
    if servers.values.contains(where: { $0.profile != nil && $0.problem == nil }) { return nil }
    if servers.isEmpty, refused.contains(where: \.isWithheld) { return nil }
    if options.isMerged { return "no server can be started" }
    return "no process of the server runs: \(servers.values.first?.problem ?? "it is starting")"
  }

  /// Puts the files' contents into effect, at the start and at each reload.
  func apply(_ configuration: Configuration) throws {
    checkLoop()
    guard !isClosed else { return }
    let former: Policy? = team.policy
    let formerEntries: [String: ServerEntry] = team.entries
    self.configuration = configuration
    let loss: BearerTokens.Loss = team.apply(configuration)
    if let jwt = configuration.sources.jwt, let url = jwt.keyURL, team.tokens.fetcher == nil {
      team.tokens.fetcher = KeyFetcher(url, every: jwt.refresh, self)
    }
    team.tokens.fetcher?.fetch()
    if !configuration.isStale(.servers) { applyServers(configuration.servers) }
    for server in servers.values where formerEntries[server.name] != team.entries[server.name] {
      announce(server)
    }
    // Each reload repeats the warnings that still hold.
    ruleWarnings = []
    lintRules()
    for warning in configuration.warnings { say("warning: \(warning)") }
    for file in configuration.stale { report(file.warning, of: "reload") }
    for link in links.values {
      guard let principal = link.principal else { continue }
      let isAllowed: Bool = team.allows(server: link.server.name, for: principal)
      let isCurrent: Bool = link.environment == link.server.environment(of: principal)
      if !isAllowed || !isCurrent || loss.principals.contains(principal) { link.retire() }
    }
    for client in listeners.values {
      guard let principal = client.principal else { continue }
      let hasChanged: Bool = former?.rules(of: principal) != team.rules(of: principal)
      if hasChanged { client.listChanged("tools") }
      if hasChanged || loss.concerns(principal) { client.endSubscriptions() }
    }
    if timer == nil {
      timer = try loop.schedule(after: .zero, repeating: .milliseconds(100)) { self.tick() }
    }
  }

  /// What operators have written, and is not in effect.
  var warnings: [String] {
    guard let configuration else { return [] }
    return configuration.stale.map(\.warning) + configuration.warnings + ruleWarnings
      + (team.tokens.fetcher?.warnings ?? [])
  }

  /// What is wrong with servers that are served all the same.
  var serverWarnings: [String] {
    let stuck: [String] = successors.compactMap { name, successor in
      successor.problem.map { "\(name): its former entry stays: \($0)" }
    }
    return stuck.sorted()
      + sortedServers.flatMap { server in server.warnings.map { "\(server.name): \($0)" } }
  }

  /// Compares the rules with the servers' tools, whenever either have changed.
  func lintRules() {
    guard let configuration, team.restrictsTools else { return }
    let ready: [String: Upstream] = servers.filter { _, server in
      server.profile != nil && !(server.isPersonal && server.catalog.tools.isEmpty)
    }
    let starting: [Upstream] = (Array(servers.values) + successors.values).filter(\.isStarting)
    let lint = PolicyLint(
      configuration, tools: ready.mapValues { Array($0.catalog.tools.keys) },
      starting: Set(starting.map(\.name)))
    let said = Set(ruleWarnings)
    ruleWarnings = lint.errors + lint.warnings
    hasRuleErrors = !lint.errors.isEmpty
    for warning in ruleWarnings where !said.contains(warning) { say("warning: \(warning)") }
  }

  private func applyServers(_ file: ServerFile) {
    refused = file.refused
    for entry in refused { report("not served: \(entry.reason)", of: entry.name) }
    for successor in exchange(&successors, with: [:]).values { successor.retire() }
    // A mistake in an entry doesn't stop the server that it has described so far.
    let mistaken: [String] = refused.filter { !$0.isWithheld }.map(\.name)
    let kept = Set(file.servers.map(\.name) + mistaken.map(ServerDefinition.name))
    for name in servers.keys where !kept.contains(name) {
      guard let removed = servers.removeValue(forKey: name) else { continue }
      removed.retire()
      announce(removed)
    }
    for server in servers.values where file.servers.contains(server.definition) { server.renew() }
    for definition in file.servers where servers[definition.name]?.definition != definition {
      if servers[definition.name]?.profile == nil {
        servers.updateValue(Upstream(definition, self), forKey: definition.name)?.retire()
      } else {
        successors[definition.name] = Upstream(definition, self)
      }
    }
  }

  /// The first probe of a definition has succeeded.
  func serverIsReady(_ server: Upstream) {
    if successors[server.name] === server {
      successors[server.name] = nil
      if let former = servers[server.name] {
        server.catalog.resources.inherit(from: former.catalog.resources)
      }
      servers.updateValue(server, forKey: server.name)?.retire()
    }
    if options.isMerged {
      say("\(server.label) is ready")
      MergedCall.overlongNames(of: server).map(server.report)
    }
    announce(server)
  }

  /// Tells clients that all lists of a server may have changed.
  func announce(_ server: Upstream) {
    let offered: JSON? = server.profile?.greeting["capabilities"]
    for client in listeners.values where client.target ?? server.name == server.name {
      guard client.maySee(server) else { continue }
      for list in Translation.lists where offered?[list] != nil { client.listChanged(list) }
    }
  }

  func report(_ reason: String, of server: String) {
    say(options.isMerged ? "\(server): \(reason)" : reason)
    let shown = String(Redaction.apply(to: reason).prefix(500))
    let failure = Failure(time: WallClock.text, server: server, reason: shown)
    failures = failures.suffix(Self.failuresKept - 1) + [failure]
  }

  /// Logged at each power of two, because some clients abandon a session for each call.
  private func sessionEvicted() {
    metrics.evicted += 1
    guard metrics.evicted.nonzeroBitCount == 1 else { return }
    say("an idle session has given way at the limit of sessions, \(metrics.evicted) so far")
  }

  private func tick() {
    let now: Duration = now
    if now - authoritiesCheckedAt > .seconds(1) {
      authoritiesCheckedAt = now
      options.trust.readIfChanged()
      streams.checkSoon()
    }
    for link in links.values { link.tick(now: now) }
    for server in Array(servers.values) + successors.values { server.tick(now: now) }
  }

  /// The server of a request, and its tool under the server's own name for it.
  func destination(of request: Request, at target: String?) -> (Upstream?, tool: String?) {
    checkLoop()
    let names = ServerDirectory.names(in: request, at: target)
    return (names.server.flatMap { servers[$0] }, names.tool)
  }

  /// Fails the calls in flight, and finishes all processes.
  func close() {
    isClosed = true
    timer?.cancel()
    for link in links.values { link.close("the gateway has been shut down. \(LinkCore.doubt)") }
    for server in Array(servers.values) + successors.values { server.retire() }
    team.tokens.fetcher?.stop()
    curl.close()
  }
}
