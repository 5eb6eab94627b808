import AloftMCP

/// A server's lists for one ``ListVariant``, and the process that reads them.
final class CachedLists {
  private enum Phase {
    case idle
    /// It waits for its turn to get a process.
    case queued
    case starting(ServerLink)
    case reading(ServerLink, ListReader)
    /// The process may hold a lock until it has exited.
    case closing(ServerLink)
  }

  /// A running process is asked again at most this often for clients that list.
  private static let revalidationPause: Duration = .seconds(2)
  /// A process that owes its tools for longer counts as stalled.
  private static let stallTime: Duration = .seconds(5)
  /// How long the process stays if its server is known to change its lists unasked.
  private static let lingerTime: Duration = .seconds(5)
  /// A remote server without sessions can change its capabilities unnoticed. After this time its
  /// lists are read with a new handshake.
  private static let handshakeAgeMax: Duration = .seconds(10)

  let variant: ListVariant
  private let server: Upstream
  private var phase: Phase = .idle
  private(set) var listings: [ListKind: Listing] = [:]
  private(set) var failures: [ListKind: String] = [:]
  private(set) var lastUse: [ListKind: Duration] = [:]
  /// The last one that has asked.
  private(set) var principal: String?
  /// What clients have last been given.
  private var served: [ListKind: Listing] = [:]
  private var waiters: [ListKind: [ListWaiter]] = [:]
  /// Lists that clients wait for, because they are unknown or likely to have changed.
  private var outdated = Set(ListKind.cached)
  /// Those that the current process has given.
  private var given: Set<ListKind> = []
  private var storedAt: [ListKind: Duration] = [:]
  private var revalidatedAt: [ListKind: Duration] = [:]
  private var requestedAt: Duration?
  private var readAt: Duration = .zero
  private var retryPause: Duration = .milliseconds(500)

  init(_ variant: ListVariant, of server: Upstream) {
    self.variant = variant
    self.server = server
  }

  private var now: Duration { server.gateway.now }
  private var isLimited: Bool { server.health(for: variant.environment).isLimited }
  var isQueued: Bool { if case .queued = phase { true } else { false } }

  var link: ServerLink? {
    switch phase {
    case .idle, .queued: nil
    case .starting(let link), .reading(let link, _), .closing(let link): link
    }
  }

  var isStalled: Bool {
    guard case .reading(_, let reader) = phase, let since = reader.pending[.tools] else {
      return false
    }
    return now - since > Self.stallTime
  }

  // MARK: For clients

  /// Gives the list, or `substitute` if it isn't known in time.
  func fetch(
    _ kind: ListKind, for principal: String?, substitute: Listing?,
    completion: @escaping (Listing?) -> Void
  ) {
    self.principal = principal
    lastUse[kind] = now
    if outdated.contains(kind) || link == nil && now - readAt > Self.ageMax(of: kind) { request() }
    var time: Duration = .zero
    if outdated.contains(kind), server.givesLists, !isLimited, let requestedAt {
      time = substitute == nil ? ListWaiter.firstTime : ListWaiter.variantTime
      if listings[kind] != nil { time = ListWaiter.refreshTime }
      time -= now - requestedAt
    }
    let waiter = ListWaiter(for: time, on: server.gateway.loop) { [self] in
      let listing: Listing? = listings[kind] ?? substitute
      served[kind] = listing ?? Listing()
      completion(listing)
    }
    if !waiter.isFinished { waiters[kind, default: []].append(waiter) }
  }

  /// Asks the process, if one runs. Not all servers announce their changes.
  func revalidate(_ kind: ListKind) {
    guard case .reading(_, let reader) = phase else { return }
    if let last = revalidatedAt[kind], now - last < Self.revalidationPause { return }
    revalidatedAt[kind] = now
    reader.invalidate(kind)
  }

  /// A remote server can be deployed at any time, and the gateway hears nothing of it.
  func refreshIfOld(_ kind: ListKind) {
    guard !outdated.contains(kind), !isLimited,
      now - (storedAt[kind] ?? .zero) > Self.revalidationPause
    else { return }
    outdated.insert(kind)
    requestedAt = now
    switch phase {
    case .queued, .starting: break
    case .reading(_, let reader) where reader.pending[kind] != nil: break
    case .reading(let link, let reader)
    where link.takesCalls && reader.offered.contains(kind)
      && ((link.process as? RemoteSession)?.sessionID != nil
        || now - link.core.since < Self.handshakeAgeMax):
      reader.invalidate(kind)
      reader.readChanged()
    case .idle, .reading, .closing: restart()
    }
  }

  /// Has a new remote session read the lists. It needn't wait for the end of the former one.
  private func restart() {
    let since: Duration? = outdated.isEmpty ? nil : requestedAt
    stop()
    (phase, requestedAt) = (.queued, since ?? now)
  }

  /// An older list is read again when a client asks for it. Resources are data, and change sooner.
  private static func ageMax(of kind: ListKind) -> Duration {
    kind == .resources ? .seconds(60) : .seconds(300)
  }

  // MARK: Reading

  /// Has the lists read, unless that is under way.
  func request() {
    if requestedAt == nil { requestedAt = now }
    if case .idle = phase { phase = .queued }
  }

  /// Only a new process can tell what the lists are now.
  func invalidate() {
    stop()
    outdated = Set(ListKind.cached)
    if waiters.values.joined().contains(where: { !$0.isFinished }) { request() }
  }

  /// Ends the process, whose last answers no longer count.
  func stop() {
    requestedAt = nil
    phase = link.map(Phase.closing) ?? .idle
    link?.close()
  }

  func start() {
    assert(isQueued)
    let link = ServerLink(
      server, of: nil, handshake: variant.handshake, environment: variant.environment)
    link.isProbe = true
    link.onGreeting = { [self] in greeted($0) }
    phase = .starting(link)
    given = []
    link.begin()
  }

  private func greeted(_ outcome: Call.Outcome) {
    guard case .starting(let link) = phase, !server.gateway.isClosed else { return }
    guard let greeting = outcome.result else {
      let reason: String =
        if case .lost(let why) = outcome { why } else { "it refuses its handshake" }
      stop()
      for kind in ListKind.cached { store(.failure(Complaint(reason)), as: kind) }
      if variant.isPlain { server.checkHealth() }
      return
    }
    if variant.isPlain { server.update(greeting, isModern: variant.isModern) }
    let reader = ListReader(link, variant, greeting: greeting) { [self] kind, outcome in
      guard case .reading(let current, _) = phase, current === link, !server.gateway.isClosed
      else { return }
      // A remote session that has worked may have been lost in a deploy.
      if case .failure = outcome, server.isRemote, given.contains(kind), !isLimited {
        restart()
        return server.lists.startIfDue(self)
      }
      if case .success = outcome { given.insert(kind) }
      store(outcome, as: kind)
    }
    phase = .reading(link, reader)
    let offers: [JSON.Member] = greeting["capabilities"]?.asMembers ?? []
    if offers.contains(where: { $0.value["listChanged"]?.isTrue == true }) { reader.subscribe() }
    reader.readAll()
  }

  /// After a failure the last known list stays.
  func store(_ outcome: ListRequest.Outcome, as kind: ListKind) {
    readAt = now
    storedAt[kind] = now
    outdated.remove(kind)
    switch outcome {
    case .failure(let complaint): failures[kind] = complaint.description
    case .success(let listing):
      failures[kind] = nil
      if failures.isEmpty { retryPause = .milliseconds(500) }
      let former: Listing? = listings.updateValue(listing, forKey: kind)
      let isNews: Bool = served[kind].map { $0 != listing } ?? false
      if isNews { served[kind] = nil }
      if isNews || former ?? listing != listing { server.lists.changed(kind, in: variant) }
    }
    server.lists.review()
    for waiter in waiters.removeValue(forKey: kind) ?? [] { waiter.finish() }
  }

  private func backOff() {
    retryPause = min(retryPause * 2, .seconds(failures[.tools] == nil ? 300 : 30))
  }

  /// - Parameter stays: the process goes on running when it has given its lists.
  func tick(now: Duration, stays: Bool) {
    switch phase {
    case .queued, .starting: break
    case .idle:
      guard stays || !failures.isEmpty, now - readAt > retryPause else { return }
      let isMissed: Bool = failures.keys.contains { kind in
        lastUse[kind].map { now - $0 < server.gateway.options.idle } ?? false
      }
      let absence: Duration = server.isRemote ? Self.revalidationPause : Self.ageMax(of: .resources)
      guard isMissed || stays && now - readAt > absence else { return }
      backOff()
      request()
    case .reading(let link, let reader):
      if stays, !failures.isEmpty, now - readAt > retryPause, reader.pending.isEmpty, !isLimited {
        backOff()
        if server.isRemote, failures[.tools] != nil { return restart() }
        for kind in failures.keys { reader.invalidate(kind) }
      }
      // A watcher that ignores one of the other lists is still of use.
      let oldest: Duration? = stays ? reader.pending[.tools] : reader.pending.values.min()
      if let since = oldest, now - since > server.gateway.options.limits.start {
        link.close("it has not answered within --start")
      }
      let lingers: Bool = server.lists.changesByItself && now - link.core.since < Self.lingerTime
      // A list that clients wait for may have had to wait for the tools.
      if server.isRemote, link.takesCalls { reader.readChanged() }
      guard link.takesCalls, stays || lingers || !reader.pending.isEmpty else { return stop() }
      if stays || lingers { reader.readChanged() }
    case .closing(let link):
      guard link.process?.hasExited != false else { return }
      phase = requestedAt == nil ? .idle : .queued
      // It may have been a spare.
      if server.problem == nil { server.refill() }
    }
  }
}
