import AloftMCP

/// What a new process of a server would list, so that clients need none of their own to ask.
///
/// The probe fills it. One process, the watcher, then stays to hear of changes. Other variants are
/// read when a client first needs them. Nothing in it comes from a process that a client has used.
final class ListCache {
  /// Beyond it the variant that has been unused longest is dropped.
  static let variantsMax: Int = 256
  /// Processes that read lists at a time, or remote sessions with one principal's headers.
  private static let readersMax: Int = 8
  /// Remote sessions of all principals that do so. Each takes two of the 4,096 spare descriptors.
  private static let remoteReadersMax: Int = 1_024

  private unowned let server: Upstream
  private var variants: [ListVariant: CachedLists] = [:]
  /// The probe has got the same lists with the common capabilities as without any.
  private var ignoresCapabilities: Bool = false
  /// False once it seems that two processes of the server can't run side by side.
  private var mayWatch: Bool = true
  /// A process that no client has used has announced a change.
  var changesByItself: Bool = false
  /// Why the server doesn't list its tools; nil if it does.
  private(set) var problem: String?
  /// Invalid entries, and other lists that can't be read.
  private(set) var warnings: [String] = []
  private var wasStalled: Bool = false

  init(of server: Upstream) { self.server = server }

  /// The watcher's variant.
  private var primary: ListVariant { ListVariant(isModern: server.profile?.isLegacy == false) }
  private var watches: Bool { mayWatch && server.spareCount > 0 && !server.isPersonal }
  /// The lists of a shared server come from its shared processes.
  private var startsProcesses: Bool { !server.isShared && !server.gateway.options.onlyProbes }

  func variant(isModern: Bool, capabilities: JSON?, principal: String?) -> ListVariant {
    let environment: PrincipalEnvironment = server.environment(of: principal)
    let isMoot: Bool =
      ignoresCapabilities && environment.isEmpty && ListVariant.areCommon(capabilities)
    return ListVariant(
      isModern: isModern, environment: environment, capabilities: isMoot ? .none : capabilities)
  }

  /// The nearest list that is known. That of another environment may show what isn't the client's.
  func known(_ kind: ListKind, _ variant: ListVariant) -> Listing? {
    let plain = ListVariant(isModern: variant.isModern, environment: variant.environment)
    return variants[variant]?.listings[kind] ?? variants[plain]?.listings[kind]
  }

  func fetch(
    _ kind: ListKind, _ variant: ListVariant, for principal: String?,
    completion: @escaping (Listing?) -> Void
  ) {
    assert(kind != .tasks && startsProcesses)
    let lists: CachedLists = lists(of: variant)
    if server.isRemote { lists.refreshIfOld(kind) } else { variants[primary]?.revalidate(kind) }
    lists.fetch(kind, for: principal, substitute: known(kind, variant), completion: completion)
    startIfDue(lists)
  }

  private func lists(of variant: ListVariant) -> CachedLists {
    if let known = variants[variant] { return known }
    if variants.count >= Self.variantsMax {
      let unused: CachedLists? = variants.values.filter { $0.link == nil && !$0.variant.isPlain }
        .min { $0.lastUse.values.max() ?? .zero < $1.lastUse.values.max() ?? .zero }
      if let unused { variants[unused.variant] = nil }
    }
    let lists = CachedLists(variant, of: server)
    variants[variant] = lists
    return lists
  }

  // MARK: Events

  /// Takes what a probe has read.
  func adopt(_ found: [ListVariant: [ListKind: ListRequest.Outcome]], afterOutage: Bool) {
    guard server.gateway.options.isMerged else { return }
    if afterOutage { mayWatch = true }
    for (variant, outcomes) in found where variant.isPlain {
      for (kind, outcome) in outcomes {
        // What the other era has listed in time is worth the first client's wait.
        let isListed: Bool = (try? found[primary]?[kind]?.get()) != nil
        if case .failure = outcome, server.isShared || isListed { continue }
        lists(of: variant).store(outcome, as: kind)
      }
    }
    ignoresCapabilities = found.contains { variant, outcomes in
      !variant.isPlain && (try? outcomes[.tools]?.get()) != nil
        && outcomes == found[ListVariant(isModern: variant.isModern)]
    }
    if server.isPersonal { review() }
    if watches || problem != nil { readPrimary() }
  }

  /// The server's code may have changed.
  func renew() {
    guard !variants.isEmpty else { return }
    mayWatch = true
    for lists in variants.values { lists.invalidate() }
    readPrimary()
  }

  /// Another process doesn't start, and the watcher may hold what it needs.
  /// - Returns: whether there was a watcher.
  @discardableResult
  func stopWatching() -> Bool {
    guard server.definition.remote == nil else { return false }
    defer { mayWatch = false }
    return watches && variants[primary]?.link != nil
  }

  func close() {
    for lists in exchange(&variants, with: [:]).values { lists.stop() }
  }

  func changed(_ kind: ListKind, in variant: ListVariant) {
    guard variant == primary else {
      return server.announce(kind) { $0.listVariant(of: server) == variant }
    }
    if kind == .tools { ignoresCapabilities = false }
    for (other, lists) in variants where other != variant && (kind == .tools || other.isPlain) {
      lists.invalidate()
    }
    server.announce(kind) { _ in true }
  }

  func tick(now: Duration) {
    guard startsProcesses, !variants.isEmpty else { return }
    let watched: CachedLists? = variants[primary]
    for lists in variants.values {
      lists.tick(now: now, stays: lists === watched && watches)
      startIfDue(lists)
    }
    let isStalled: Bool = watched?.isStalled ?? false
    if exchange(&wasStalled, with: isStalled) != isStalled { review() }
  }

  // MARK: Steps

  private func readPrimary() {
    guard startsProcesses, !server.isPersonal else { return }
    let lists: CachedLists = lists(of: primary)
    lists.request()
    startIfDue(lists)
  }

  func startIfDue(_ lists: CachedLists) {
    // While the server doesn't start, the probe is what tries it.
    guard lists.isQueued, server.problem == nil, server.isRemote || !server.isProbing,
      !server.health(for: lists.variant.environment).isLimited, hasRoom(for: lists.variant)
    else { return }
    let environment: PrincipalEnvironment = lists.variant.environment
    if environment.isEmpty || environment == server.environment(of: lists.principal) {
      return lists.start()
    }
    // A reload has taken these variables away.
    variants[lists.variant] = nil
    review()
  }

  private func hasRoom(for variant: ListVariant) -> Bool {
    let readers: [CachedLists] = variants.values.filter { $0.link != nil }
    let own: Int = readers.count { $0.variant.environment.owner == variant.environment.owner }
    return own < Self.readersMax && readers.count < Self.remoteReadersMax
  }

  /// Brings ``problem`` and ``warnings`` up to date, and reports what is new in them.
  func review() {
    let watched: CachedLists? = variants[primary]
    let reason: String? = watched?.isStalled == true ? "it has stalled" : watched?.failures[.tools]
    var current: String? = reason.map { "the server doesn't list its tools: \($0)" }
    // Such a refusal is no fault of the server.
    if server.isPersonal || server.health.isLimited && problem == nil { current = nil }
    if let current, current != problem { server.report(current) }
    // It may have begun to ask for its users' keys, which the probe finds out.
    if current != nil, problem == nil, server.hasUsersHeaders { server.checkHealth() }
    if current == nil, problem != nil { say("\(server.label) lists its tools again") }
    problem = current
    var all: Set<String> = []
    for lists in variants.values {
      all.formUnion(lists.listings.values.flatMap(\.faults))
      for (kind, reason) in lists.failures where lists.lastUse[kind] != nil {
        if lists !== watched || kind != .tools { all.insert("\(kind.method) fails: \(reason)") }
      }
    }
    for warning in all.subtracting(warnings).sorted() { server.report(warning) }
    warnings = all.sorted()
  }
}
