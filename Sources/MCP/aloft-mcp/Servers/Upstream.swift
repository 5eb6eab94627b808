import AloftMCP

/// One definition of a server, with what is known of it and the processes that no session owns. A
/// reload that changes the definition makes a new one.
final class Upstream: LoopBound, @unchecked Sendable {
  private static let probePauseMax: Duration = .seconds(10)
  /// Between two probes of a remote server that has answered the first.
  private static let remoteProbePause: Duration = .seconds(2)
  /// How long the legacy revision is used after some replicas have refused the modern one.
  private static let fallbackTime: Duration = .seconds(60)
  /// Between two probes of a server that refuses the entry's own headers.
  private static let recheckPauseMax: Duration = .seconds(300)

  let gateway: Gateway
  let definition: ServerDefinition
  /// Sessions and principals have no processes of their own.
  let isShared: Bool
  var catalog = Catalog()
  private(set) lazy var lists = ListCache(of: self)
  /// Nil until a probe has succeeded.
  private(set) var profile: ServerProbe.Profile?
  /// Why it doesn't start; nil if it does, or hasn't been tried yet.
  private(set) var problem: String?
  /// Some replicas of a remote server refuse the modern revision, whatever the next probe finds.
  var isMixed: Bool = false
  /// What all sessions have learnt of a remote server, apart from single principals' refusals.
  let health: RemoteHealth
  /// A remote server refuses the entry's own headers, and serves principals who have theirs.
  var isPersonal: Bool { commonRefusal != nil }
  private var commonRefusal: String?
  /// The entry's own headers have been enough for a probe.
  private var hasServedProbe: Bool = false
  /// Of principals with their own headers, whose refusals and limits concern nobody else.
  private var personalHealth: [String: RemoteHealth] = [:]
  private(set) var spares: [ServerProcess] = []
  private var pools: [String?: ProcessPool] = [:]
  private var probe: ServerProbe?
  private var probeAt: Duration? = .zero
  private var probePause: Duration = .milliseconds(500)
  private var probedAt: Duration = .zero
  private var probeWaiters: [(_ hasSucceeded: Bool) -> Void] = []
  /// The status with which a remote server has refused the last probe.
  private var probeRefusal: Int?
  /// When it is probed again, because what the last probe has found may pass.
  private var recheckAt: Duration?
  private var recheckPause: Duration = remoteProbePause
  private(set) var isRetired: Bool = false

  init(_ definition: ServerDefinition, _ gateway: Gateway) {
    self.definition = definition
    self.gateway = gateway
    let options: Gateway.Options = gateway.options
    isShared = !options.onlyProbes && definition.settings.isShared ?? options.isShared
    health = RemoteHealth { gateway.now }
    catalog.repeatsTools = definition.remote == nil
  }

  var name: String { definition.name }
  /// Its first probe has not ended.
  var isStarting: Bool { profile == nil && problem == nil }
  var isStateless: Bool { definition.settings.isStateless ?? gateway.options.isStateless }
  var isRemote: Bool { definition.remote != nil }
  var hasUsersHeaders: Bool { isRemote && gateway.team.hasHeaders(for: name) }
  var givesLists: Bool { profile != nil && problem == nil && lists.problem == nil }
  var isUp: Bool { givesLists && health.problem == nil }
  /// What is wrong with it although it is served. An entry without headers expects a refusal.
  var warnings: [String] {
    let isExpected: Bool = definition.remote?.headers.isEmpty != false && !hasServedProbe
    let refusal: String? = isExpected ? nil : commonRefusal
    let reasons: [String] = personalHealth.values.compactMap(\.lastFailure)
    let personal: String? = reasons.min().map {
      "it refuses \(reasons.count) of the principals with headers of their own: \($0)"
    }
    return lists.warnings + health.warnings + [refusal, personal].compactMap { $0 }
  }
  var isProbing: Bool { probe != nil }
  var probeStep: String? { probe?.step }
  var processCount: Int { definition.settings.processes ?? gateway.options.processes }
  var spareCount: Int {
    if isShared || gateway.options.onlyProbes { return 0 }
    return definition.settings.spares ?? gateway.options.spares
  }
  var hasResources: Bool {
    [profile?.greeting, profile?.discovery].contains { $0?["capabilities"]?["resources"] != nil }
  }
  /// In log lines.
  var label: String { gateway.options.isMerged ? "the server '\(name)'" : "the server" }
  var links: [ServerLink] { gateway.links.values.filter { $0.server === self && !$0.isProbe } }

  func environment(of principal: String?) -> PrincipalEnvironment {
    guard let principal, let rules = gateway.team.rules(of: principal) else { return .init() }
    return .init(rules, of: principal, at: gateway.team.entry(of: name), isRemote: isRemote)
  }

  func health(for environment: PrincipalEnvironment) -> RemoteHealth {
    guard let owner = environment.owner else { return health }
    if let known = personalHealth[owner] { return known }
    if personalHealth.count >= ListCache.variantsMax { personalHealth.removeAll() }
    let own = RemoteHealth(sharing: health) { [gateway] in gateway.now }
    own.delaysStreamHead = health.delaysStreamHead
    personalHealth[owner] = own
    return own
  }

  /// Takes no more calls. Each process exits when it has answered those that it has.
  func retire() {
    isRetired = true
    probe.take()?.cancel()
    for waiter in exchange(&probeWaiters, with: []) { waiter(false) }
    lists.close()
    for link in links { link.retire() }
    for spare in spares { spare.finish() }
    for pool in pools.values { pool.retire() }
    (spares, pools) = ([], [:])
  }

  /// Replaces the processes that no client has used, because the server's code may have changed.
  func renew() {
    if isRemote { checkHealth() }
    guard profile != nil, problem == nil else { return }
    for spare in exchange(&spares, with: []) { spare.finish(grace: .zero) }
    lists.renew()
    if !isProbing { refill() }
  }

  func tick(now: Duration) {
    if let due = recheckAt, due <= now {
      recheckAt = nil
      checkHealth()
    }
    if let due = probeAt, due <= now, !isRetired, !health.isLimited {
      probeAt = nil
      probe = ServerProbe(self)
    }
    if let result = probe?.advance() { probed(result) }
    lists.tick(now: now)
    for (principal, pool) in pools where principal != nil || !isShared {
      guard let since = pool.idleSince, now - since > gateway.options.idle else { continue }
      pools.removeValue(forKey: principal)?.retire()
    }
  }

  // MARK: Lists

  /// Takes a page of any list.
  func learn(_ page: JSON) {
    let known: Int = catalog.tools.count
    catalog.learn(page)
    gateway.directory.publish(gateway.servers)
    if profile != nil, catalog.tools.count != known { gateway.lintRules() }
  }

  /// Takes a newer process's answer to the gateway's own handshake.
  func update(_ greeting: JSON, isModern: Bool) {
    if isModern { profile?.discovery = greeting } else { profile?.greeting = greeting }
    if isModern, profile?.isLegacy == false { profile?.greeting = Translation.greeting(greeting) }
  }

  /// Tells clients of the merged endpoint that a list has changed.
  func announce(_ kind: ListKind, to isConcerned: (Client) -> Bool) {
    for client in gateway.listeners.values where client.target == nil && client.maySee(self) {
      if isConcerned(client) { client.listChanged(kind.capability) }
    }
  }

  // MARK: Health

  /// Finds out whether the server starts. While a process runs, that one may be the obstacle.
  func checkHealth() {
    guard probe == nil, probeAt == nil,
      isRemote || !links.contains(where: { $0.core.phase == .ready })
    else { return }
    let hasAnswered: Bool = isRemote && problem == nil
    probeAt = hasAnswered ? probedAt + Self.remoteProbePause : gateway.now + probePause
  }

  /// Runs `body` when the next probe has ended, or at once if that could tell nothing new.
  /// - Parameter status: that with which a remote server has refused a handshake.
  func afterProbe(ofRefusal status: Int, _ body: @escaping (_ hasSucceeded: Bool) -> Void) {
    let isKnown: Bool = problem != nil && (status == probeRefusal || status >= 500)
    guard !isRetired, !health.isLimited, !isKnown else { return body(false) }
    probeWaiters.append(body)
    // A server that was down may be back in another revision.
    let soon: Duration = probedAt + Self.remoteProbePause
    if probe == nil { probeAt = min(probeAt ?? soon, soon) }
  }

  private func probed(_ result: Result<ServerProbe.Profile, Complaint>) {
    let ended: ServerProbe? = probe.take()
    probedAt = gateway.now
    probeRefusal = ended?.refusal?.status
    let mayLackKey: Bool = hasUsersHeaders && ended?.mayLackKey(hasWorked: hasServedProbe) == true
    let fallsBack: Bool = exchange(&isMixed, with: false)
    switch result {
    case .success(var found):
      if fallsBack, found.isLegacy, found.discovery.take() != nil {
        report("some replicas refuse the modern revision: calls use the legacy one for now")
        recheckAt = probedAt + Self.fallbackTime
      }
      if hasUsersHeaders, !health.isLimited, let complaint = ended?.listRefusal {
        serveUsersAlone(found, because: complaint)
        break
      }
      commonRefusal = nil
      hasServedProbe = true
      recheckPause = Self.remoteProbePause
      adopt(found, ended?.lists ?? [:])
    case .failure(let complaint) where mayLackKey:
      serveUsersAlone(profile ?? .assumed, because: complaint)
    case .failure where health.isLimited && profile != nil: checkHealth()
    case .failure(let complaint):
      if problem != complaint.description { report(complaint.description) }
      problem = complaint.description
      checkHealth()
    }
    gateway.lintRules()
    probePause = min(probePause * 2, Self.probePauseMax)
    if isRemote, problem == nil { probePause = .milliseconds(500) }
    for waiter in exchange(&probeWaiters, with: []) { waiter(problem == nil) }
  }

  /// The probe has no user's headers, so only the users' own requests can judge the server.
  private func serveUsersAlone(_ found: ServerProbe.Profile, because complaint: Complaint) {
    let sentence: String = "only principals with headers of their own are served: \(complaint)"
    if !isPersonal { report(sentence) }
    commonRefusal = sentence
    // Any other answer may also be that of an outage.
    if ![401, 403].contains(probeRefusal) {
      recheckAt = probedAt + recheckPause
      recheckPause = min(recheckPause * 2, Self.recheckPauseMax)
    }
    adopt(found, [:])
  }

  private func adopt(
    _ found: ServerProbe.Profile, _ read: [ListVariant: [ListKind: ListRequest.Outcome]]
  ) {
    let former: ServerProbe.Profile? = profile
    let wasDown: Bool = problem != nil
    (profile, problem) = (found, nil)
    lists.adopt(read, afterOutage: wasDown)
    for (owner, outdated) in pools where outdated.isModern != found.isModern {
      pools[owner] = nil
      outdated.handOver()
    }
    if former == nil { gateway.serverIsReady(self) }
    if isShared, !isPersonal { _ = pool(of: nil) } else { refill() }
    guard isRemote else { return }
    let offers: [String?] = [former, found].map { $0?.greeting["capabilities"]?.text }
    if former != nil, offers[0] != offers[1] { gateway.announce(self) }
    for link in gateway.links.values where link.server === self {
      (link.process as? RemoteSession)?.serverAnswers()
    }
  }

  func report(_ failure: String) { gateway.report(failure, of: name) }

  func processFailed(_ reason: String) {
    gateway.metrics.restarts[name, default: 0] += 1
    report("the server has ended: \(reason)")
  }

  func processIsReady() {
    // One session doesn't show which revisions a remote server speaks now, so the probe goes on.
    if isRemote {
      if problem != nil, probe == nil { probeAt = min(probeAt ?? gateway.now, gateway.now) }
      problem = nil
      return
    }
    probe.take()?.cancel()
    (problem, probeAt, probePause) = (nil, nil, .milliseconds(500))
    // Not earlier: a spare could win a lock that the process needs.
    refill()
  }

  // MARK: Processes

  /// A process that no client has used.
  func takeProcess(adding environment: PrincipalEnvironment) throws(Complaint)
    -> any ServerTransport
  {
    guard !gateway.isClosed else { throw Complaint("the gateway is being shut down") }
    if let remote = definition.remote {
      if let fault = environment.fault { throw fault }
      return RemoteSession(
        remote.adding(environment.headers), gateway.curl, health(for: environment),
        bytesMax: gateway.launcher.lineBytesMax
      ) { [weak self] in self?.catalog.tools[$0]?.mirrored ?? [] }
    }
    if environment.isEmpty, !spares.isEmpty { return spares.removeFirst() }
    return try startProcess(adding: environment.variables)
  }

  private func startProcess(adding environment: [String: String]) throws(Complaint) -> ServerProcess
  {
    try ServerProcess(
      definition.program(adding: environment, without: gateway.options.withheld), gateway.launcher)
  }

  func refill() {
    while !isRetired, definition.remote == nil, spares.count < spareCount,
      let spare = try? startProcess(adding: [:])
    {
      spares.append(spare)
      spare.onEnd = { [self] _ in
        spares.removeAll { $0 === spare }
        // When the watcher has gone, the next spare shows whether that was the obstacle.
        if !lists.stopWatching() { checkHealth() }
      }
    }
  }

  private func poolOwner(for principal: String?) -> String? {
    isShared && environment(of: principal).isEmpty ? nil : principal
  }

  /// What ``pool(of:)`` returns, if that starts no process.
  func runningPool(of principal: String?) -> ProcessPool? {
    pools[poolOwner(for: principal)].flatMap { $0.takesCalls ? $0 : nil }
  }

  /// The processes for a principal's stateless calls. Nil if too many principals are busy.
  func pool(of principal: String?) -> ProcessPool? {
    let owner: String? = poolOwner(for: principal)
    if let known = pools[owner], known.takesCalls { return known }
    pools.removeValue(forKey: owner)?.retire()
    if pools.count >= max(gateway.options.sessions, gateway.team.tokens.tokenCount + 1) {
      let idle = pools.compactMap { owner, pool in pool.idleSince.map { (owner, $0) } }
      guard let (oldest, _) = idle.min(by: { $0.1 < $1.1 }) else { return nil }
      pools.removeValue(forKey: oldest)?.retire()
    }
    pools[owner] = ProcessPool(self, of: owner)
    for client in gateway.listeners.values where client.principal == principal {
      client.onNewPool?(self)
    }
    return pools[owner]
  }
}
