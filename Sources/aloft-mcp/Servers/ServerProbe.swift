import AloftMCP

/// Finds out whether a server starts, which revisions it speaks, and which tools it has.
///
/// `initialize` and `server/discover` each get a process, one after the other: servers keep the era
/// of their first request, old ones crash on an unknown one, and some hold a lock.
final class ServerProbe {
  struct Profile {
    /// In the form of a result of `initialize`.
    let greeting: JSON
    let isLegacy: Bool
    /// The result of `server/discover`, if the server is modern.
    let discovery: JSON?

    var isModern: Bool { discovery != nil }
  }

  /// What a server that has started gets for a simple response.
  private static let responseTime: Duration = .seconds(2)

  private let server: Upstream
  private let began: Duration
  private var link: ServerLink
  private var legacy: Call.Outcome?
  private var discovery: JSON?
  private var listDeadline: Duration?

  init(_ server: Upstream) {
    self.server = server
    began = server.gateway.now
    link = ServerLink(server, of: nil, handshake: Translation.handshake)
    begin { [self] outcome in
      legacy = outcome
      if outcome.result != nil { listTools() }
    }
  }

  func cancel() { link.close() }

  /// Called now and then, until it returns the result.
  func advance() -> Result<Profile, Complaint>? {
    if let listDeadline, server.gateway.now > listDeadline { link.close() }
    guard link.core.phase == .closed, link.process?.hasExited != false else { return nil }
    if !link.isModern {
      if case .lost(let reason) = legacy { return .failure(Complaint(reason)) }
      discover()
      return nil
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
    link = ServerLink(server, of: nil, handshake: nil, limits: limits)
    link.onLoss = { $0.close() }
    begin { [self] outcome in
      let versions: [JSON] = outcome.result?["supportedVersions"]?.asElements ?? []
      guard versions.contains(where: { Revision.modern.contains($0.asString ?? "") }) else {
        return link.close()
      }
      discovery = outcome.result
      listTools()
    }
  }

  private func begin(_ onGreeting: @escaping (Call.Outcome) -> Void) {
    link.isProbe = true
    link.onGreeting = onGreeting
    link.begin()
  }

  private func listTools(from cursor: JSON? = nil) {
    listDeadline = listDeadline ?? server.gateway.now + Self.responseTime
    let page: JSON? = cursor.map { ["cursor": $0] }
    let params: JSON? = link.isModern ? Translation.modern(params: page) : page
    link.send(
      Call("tools/list", params) { [self] outcome in
        if let result = outcome.result { server.catalog.learn(result) }
        guard let next = outcome.result?["nextCursor"], next.asString != nil else {
          return link.close()
        }
        listTools(from: next)
      })
  }
}
