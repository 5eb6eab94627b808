import AloftMCP

/// Finds out whether a server starts, which revisions it speaks, and what it lists.
///
/// `initialize` and `server/discover` each get a process, one after the other: servers keep the era
/// of their first request, old ones crash on an unknown one, and some hold a lock. The second
/// process also shows whether the lists depend on a client's capabilities.
final class ServerProbe {
  struct Profile {
    /// In the form of a result of `initialize`.
    var greeting: JSON
    let isLegacy: Bool
    /// The result of `server/discover`, if the server is modern.
    var discovery: JSON?

    var isModern: Bool { discovery != nil }

    /// Of a server that can't be probed. Nearly all speak a legacy revision.
    static var assumed: Profile {
      let lists: JSON = .object(Translation.lists.map { ($0, [:]) })
      return Profile(
        greeting: ["capabilities": lists, "serverInfo": Translation.identity], isLegacy: true)
    }
  }

  /// What a server that has started gets for a simple response.
  private static let responseTime: Duration = .seconds(2)

  private let server: Upstream
  private let began: Duration
  private var link: ServerLink
  private var legacy: Call.Outcome?
  private var discovery: JSON?
  private var listDeadline: Duration?
  private var isDiscovering: Bool = false
  private var isDiscoveryLost: Bool = false
  /// The server has not listed its tools in time.
  private var hasStalled: Bool = false
  /// A list of tools has failed by a status that no key would change.
  private var hasListOutage: Bool = false
  private var isAwaitingTools: Bool = false
  /// Its tools take so long that comparing variants isn't worth the clients' wait.
  private var isSlow: Bool = false
  private(set) var lists: [ListVariant: [ListKind: ListRequest.Outcome]] = [:]

  init(_ server: Upstream) {
    self.server = server
    began = server.gateway.now
    link = ServerLink(server, of: nil, handshake: Translation.handshake)
    begin { [self] outcome in
      legacy = outcome
      if let greeting = outcome.result { read([ListVariant(isModern: false)], greeting) }
    }
  }

  /// What it waits for.
  var step: String {
    let request: String = link.isModern ? "server/discover" : "initialize"
    return "start \(isDiscovering ? 2 : 1) of 2, \(listDeadline == nil ? request : "lists")"
  }

  /// The response with which a remote server has refused the current handshake.
  var refusal: OutboundRequest.Head? { link.refusal }

  /// Why a server that has answered the handshake has listed no tools, unless it is slow or down.
  var listRefusal: Complaint? {
    let outcomes: [ListRequest.Outcome] = lists.values.compactMap { $0[.tools] }
    guard !hasStalled, !hasListOutage, outcomes.allSatisfy({ (try? $0.get()) == nil }),
      case .failure(let complaint) = outcomes.first
    else { return nil }
    return complaint
  }

  /// Whether the failed handshake may be a remote server's answer to a request without a key.
  /// Servers also say that by an error, a page or a redirect, or they crash on it.
  /// - Parameter hasWorked: an earlier probe has needed no key.
  func mayLackKey(hasWorked: Bool) -> Bool {
    let status: Int = refusal?.status ?? 0
    return !Self.isOutage(status) && (400..<500 ~= status || link.hasReachedServer && !hasWorked)
  }

  private static func isOutage(_ status: Int) -> Bool {
    status == 408 || status == 429 || status >= 502
  }

  func cancel() { link.close() }

  /// Called now and then, until it returns the result.
  func advance() -> Result<Profile, Complaint>? {
    if let listDeadline, server.gateway.now > listDeadline {
      hasStalled = hasStalled || isAwaitingTools
      link.close("it has not answered in time")
    }
    guard link.core.phase == .closed, link.process?.hasExited != false else { return nil }
    if !isDiscovering {
      if case .lost(let reason) = legacy { return .failure(Complaint(reason)) }
      discover()
      return nil
    }
    // An outage or a limit between the two steps says nothing about the server's revisions.
    if server.isRemote, isDiscoveryLost, refusal.map({ $0.status >= 500 || $0.isDenial }) != false {
      discovery = server.profile?.discovery
    }
    if let greeting = legacy?.result ?? discovery.map(Translation.greeting) {
      return .success(
        Profile(greeting: greeting, isLegacy: legacy?.result != nil, discovery: discovery))
    }
    let detail: String = if case .error(let error) = legacy { error.text } else { "" }
    return .failure(Complaint("the server refuses its handshake: \(detail)"))
  }

  private func discover() {
    var limits: LinkCore.Limits = server.gateway.options.limits
    // A legacy server may ignore the request.
    if legacy?.result != nil {
      limits.start = min(limits.start, (server.gateway.now - began) * 2 + Self.responseTime)
    }
    listDeadline = nil
    isDiscovering = true
    link = ServerLink(server, of: nil, handshake: nil, limits: limits)
    link.onLoss = { $0.close() }
    if legacy?.result != nil { link.fallbackHandshake = capable(isModern: false).first?.handshake }
    begin { [self] outcome in
      if case .lost = outcome, link.isModern, legacy?.result != nil { isDiscoveryLost = true }
      guard let greeting = outcome.result else { return link.close() }
      guard link.isModern else { return read(capable(isModern: false), greeting) }
      let versions: [JSON] = outcome.result?["supportedVersions"]?.asElements ?? []
      guard versions.contains(where: { Revision.modern.contains($0.asString ?? "") }) else {
        return link.close()
      }
      discovery = outcome.result
      read([ListVariant(isModern: true)] + capable(isModern: true), greeting)
    }
  }

  private func begin(_ onGreeting: @escaping (Call.Outcome) -> Void) {
    link.isProbe = true
    link.onGreeting = onGreeting
    link.begin()
  }

  /// The variant to compare with the plain one, if the server's lists are served from the cache.
  private func capable(isModern: Bool) -> [ListVariant] {
    guard server.gateway.options.isMerged, !server.isShared, !isSlow else { return [] }
    return [ListVariant(isModern: isModern, capabilities: ListVariant.commonCapabilities)]
  }

  private func read(_ variants: [ListVariant], _ greeting: JSON) {
    guard let variant = variants.first, link.takesCalls else { return link.close() }
    // A busy machine shows in how long the server has taken to start.
    let now: Duration = server.gateway.now
    let usual: Duration = Self.responseTime + min(now - began, Self.responseTime)
    // A remote server has no start in which its speed would show.
    isAwaitingTools = server.isRemote && !hasStalled
    listDeadline = now + (isAwaitingTools ? server.gateway.options.limits.start : usual)
    let reader = ListReader(link, variant, greeting: greeting) { [self] kind, outcome in
      lists[variant, default: [:]][kind] = outcome
      if kind == .tools, Self.isOutage(link.listStatus ?? 0) { hasListOutage = true }
      if kind == .tools, exchange(&isAwaitingTools, with: false) {
        let taken: Duration = server.gateway.now - now
        listDeadline = server.gateway.now + usual + taken
        isSlow = taken > Self.responseTime
      }
    }
    reader.readAll { [self] in read(Array(variants.dropFirst()), greeting) }
  }
}
