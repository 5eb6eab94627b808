import AloftFigures
import AloftHTTP
import AloftJWT
import AloftMCP
import Synchronization

/// Finds the principal of a bearer token, on any thread: in the token file, or else in a JWT.
final class BearerTokens: Sendable {
  private struct State {
    var tokens: [String: String] = [:]
    var rules: JWTPrincipals.Rules?
    var policy: Policy?
    /// Nil until there are keys.
    var verifier: JWTPrincipals?
    var fetcher: KeyFetcher?
    var verified: UInt64 = 0
    var refused: [String: UInt64] = [:]

    /// Returns whether a former key is gone.
    mutating func use(_ keys: JWTKeySet?) -> Bool {
      guard let rules, let keys else { return false }
      defer { verifier = JWTPrincipals(rules, keys, policy: policy) }
      return verifier.map { keys.isSuperset(of: $0.keys) } == false
    }
  }

  /// What a reload has taken away.
  struct Loss {
    /// Those that have lost their last token.
    let principals: Set<String>
    /// A key is gone, or other groups count.
    let concernsJWTs: Bool

    /// Whether a token that the principal has shown may be invalid now.
    func concerns(_ principal: String) -> Bool {
      principals.contains(principal) || concernsJWTs && principal.hasPrefix(JWTPrincipals.prefix)
    }
  }

  private let state = Mutex(State())

  var tokenCount: Int { state.withLock { $0.tokens.count } }

  func apply(_ configuration: Configuration) -> Loss {
    state.withLock { state in
      let former: State = state
      state.tokens = configuration.tokens
      state.rules = configuration.sources.jwt
      state.policy = configuration.policy
      let hasLostKey: Bool = state.use(configuration.keys ?? former.verifier?.keys)
      let hasOtherGroups: Bool = state.policy?.groupEntries != former.policy?.groupEntries
      return Loss(
        principals: Set(former.tokens.values).subtracting(state.tokens.values),
        concernsJWTs: hasLostKey || hasOtherGroups)
    }
  }

  /// Nil unless the keys come from a URL.
  var fetcher: KeyFetcher? {
    get { state.withLock { $0.fetcher } }
    set { state.withLock { $0.fetcher = newValue } }
  }

  /// Takes the keys that have been fetched.
  func replace(_ keys: JWTKeySet) -> Loss {
    Loss(principals: [], concernsJWTs: state.withLock { $0.use(keys) })
  }

  /// The principal of a token that is valid at the main endpoint.
  func principal(of token: String) async -> String? {
    let audiences: [String] = state.withLock { $0.rules?.resource.audiences(at: nil) ?? [] }
    guard case .granted(let name) = try? await access(of: token, audiences: audiences) else {
      return nil
    }
    return name
  }

  /// A token that isn't may be valid at one path, so this counts no refusal.
  func isValidAtAllPaths(_ token: String) async -> Bool {
    let audiences: [String] = state.withLock { $0.rules?.resource.audiences(at: nil) ?? [] }
    let found = try? await access(of: token, audiences: audiences, reports: false)
    return if case .granted = found { true } else { false }
  }

  /// Whose token it is now. This neither fetches keys nor counts a refusal.
  func holder(of token: String, audiences: [String]) async -> String? {
    let found = try? await access(of: token, audiences: audiences, mayFetch: false, reports: false)
    return if case .granted(let principal) = found { principal } else { nil }
  }

  /// - Throws: status 503 while the issuer's keys are unknown, so that a client keeps its token.
  func access(of token: String, audiences: [String], mayFetch: Bool = true, reports: Bool = true)
    async throws -> ToolServer.Authorization.Access
  {
    let (listed, verifier) = state.withLock { ($0.tokens[token], $0.verifier) }
    if let listed { return .granted(listed) }
    do {
      let access = try await verifier?.access(of: token, audiences: audiences) {
        state.withLock { $0.verified += 1 }
      }
      if reports, case .lacking = access {
        let scopes: [String] = state.withLock { $0.rules?.resource.scopes ?? [] }
        refuse("scope", "it lacks one of \(scopes)")
      }
      if let access { return access }
    } catch {
      // An issuer may also replace a key that has no id, or keep the id.
      guard mayFetch, fetcher != nil, error.code == .key || error.code == .signature else {
        if reports { refuse(error.code.description, error.description) }
        return .refused
      }
    }
    guard let fetcher, token.contains(".") else { return .refused }
    guard mayFetch else {
      throw HTTPError(.serviceUnavailable, "the issuer's keys can't be fetched: try again later")
    }
    await fetcher.demand()
    return try await access(of: token, audiences: audiences, mayFetch: false, reports: reports)
  }

  private func refuse(_ kind: String, _ reason: String) {
    let count: UInt64 = state.withLock { state in
      state.refused[kind, default: 0] += 1
      return state.refused[kind, default: 0]
    }
    // At each power of two, so that strangers can't fill the log.
    if count.nonzeroBitCount == 1 { say("a token is refused, \(count) so far: \(reason)") }
  }

  var readings: [Reading] {
    let state: State = state.withLock { $0 }
    guard state.rules != nil else { return [] }
    return [.total("mcp_jwts_verified", state.verified, "Uncached JWTs with a valid signature.")]
      + (JWTPrincipals.refusals.map(\.description) + ["scope"]).map { kind in
        .total(
          "mcp_jwts_refused", state.refused[kind] ?? 0, "Requests with an invalid token.",
          [("reason", kind)])
      }
  }
}
