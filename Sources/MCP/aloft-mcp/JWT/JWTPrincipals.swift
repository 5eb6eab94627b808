import AloftHTTPCodec
import AloftJWT
import AloftMCP
import AloftSystem

/// Finds the principal of a JWT (RFC 7519), on any thread. A reload makes a new one, so its cache
/// doesn't outlive a key.
final class JWTPrincipals: Sendable {
  struct Rules: Sendable {
    /// A file's path, or a URL.
    let keySet: String
    let refresh: Duration
    let resource: ProtectedResource
    let claim: String
    /// By the prefix of the policy's entries that they are compared with.
    let membershipClaims: [String: [String]]
    let leeway: Duration
    /// Their tokens need no audience.
    let clients: [String]
    /// Each stands in for the scopes in an application's own token, which has none.
    let appRoles: [String]

    var keyURL: RemoteURL? { try? RemoteURL(keySet, name: "--jwks") }
    var keyFile: String? { RemoteURL.isMeant(keySet) ? nil : keySet }
  }

  private struct Grant {
    let access: ToolServer.Authorization.Access
    /// Nil for a token that is admitted for its client.
    let audiences: [String]?
    let validity: JWTVerifier.Validity
  }

  /// Keeps the principals of JWTs apart from those of the token file.
  static let prefix: String = "jwt:"
  /// The labels of the metric of refused tokens.
  static let refusals: [JWTError.Code] = [
    .malformed, .key, .signature, .issuer, .audience, .time, .claim,
  ]
  /// The limit of OpenID Connect for a subject.
  private static let nameBytesMax: Int = 255

  private let verifier: JWTVerifier
  private let rules: Rules
  private let policy: Policy?
  private let groupEntries: Set<String>
  private let cache: TokenCache<Grant> = .init()

  init(_ rules: Rules, _ keys: JWTKeySet, policy: Policy?) {
    self.policy = policy
    groupEntries = policy?.groupEntries ?? []
    self.rules = rules
    verifier = JWTVerifier(
      keys: keys, issuer: rules.resource.issuer, audience: rules.resource.audiences.first ?? "",
      leeway: rules.leeway)
  }

  var keys: JWTKeySet { verifier.keys }

  /// - Parameter verified: called if the token is new, and its signature right.
  func access(of token: String, audiences: [String], verified: () -> Void) async throws(JWTError)
    -> ToolServer.Authorization.Access
  {
    let known: Grant
    if let cached = cache.value(for: token) {
      known = cached
    } else {
      // Not on the loop, where all other clients would wait for the arithmetic.
      let claims: JWTClaims = try await withTaskExecutorPreference(globalConcurrentExecutor) {
        () async throws(JWTError) in try await signedClaims(of: token)
      }
      verified()
      known = try grant(claims)
      cache.keep(known, for: token)
    }
    if let named = known.audiences { try JWTVerifier.check(audiences: named, against: audiences) }
    try known.validity.check(secondsSince1970: Double(WallClock.milliseconds) / 1_000)
    return known.access
  }

  @concurrent private func signedClaims(of token: String) async throws(JWTError) -> JWTClaims {
    try verifier.signedClaims(of: token)
  }

  private func grant(_ claims: JWTClaims) throws(JWTError) -> Grant {
    let validity: JWTVerifier.Validity = try verifier.validity(of: claims, checksAudience: false)
    guard let name = claims.string(rules.claim), 1...Self.nameBytesMax ~= name.utf8.count else {
      let wanted: String = "a string of 1 to \(Self.nameBytesMax) bytes"
      throw JWTError(.claim, "its claim '\(rules.claim)' must be \(wanted): see --jwt-claim")
    }
    if let kind = claims.otherKind {
      throw JWTError(.claim, "its type is '\(kind)': send an access token")
    }
    guard !claims.isUnverified(rules.claim) else {
      throw JWTError(.claim, "the issuer says that it hasn't verified '\(rules.claim)'")
    }
    let member: String = Memberships.principal(
      Self.prefix + Self.escaped(name.utf8), holding: try memberships(claims), among: groupEntries)
    let principal: String = CarriedClaims.principal(
      member, carrying: policy?.rules(of: member).credentials.claims ?? [], of: claims)
    let client: String? = claims.string("client_id") ?? claims.string("azp")
    let isOfClient: Bool = claims.audiences.isEmpty && rules.clients.contains { $0 == client }
    return Grant(
      access: hasScopes(claims) ? .granted(principal) : .lacking(rules.resource.advertisedScopes),
      audiences: isOfClient ? nil : claims.audiences, validity: validity)
  }

  private func hasScopes(_ claims: JWTClaims) -> Bool {
    if rules.resource.isSatisfied(by: claims.scopes) { return true }
    let paths: [String] = rules.membershipClaims[Memberships.rolePrefix] ?? []
    return claims.scopes.isEmpty
      && paths.flatMap { claims.names(at: $0) ?? [] }.contains { rules.appRoles.contains($0.text) }
  }

  /// Refuses a token whose groups can't be told, because its bearer would escape what one denies.
  private func memberships(_ claims: JWTClaims) throws(JWTError) -> [String] {
    var held: [String] = []
    for (prefix, paths) in rules.membershipClaims {
      for path in paths where groupEntries.contains(where: { $0.hasPrefix(prefix) }) {
        guard !claims.isDistributed(path) else {
          throw JWTError(.claim, "the issuer has left out '\(path)': have it send fewer of them")
        }
        guard let names = claims.names(at: path) else {
          throw JWTError(.claim, "its claim '\(path)' can't be read: have the issuer send strings")
        }
        for name in names where !groupEntries.contains(prefix + name.text) {
          guard let meant = entry(forAliasOf: name, prefix) else { continue }
          throw JWTError(
            .claim,
            "its claim '\(path)' has '\(name.text)', which may mean '\(meant)': "
              + "name it so in the policy, or have the issuer send a list of names")
        }
        held += names.map { prefix + $0.text }
      }
    }
    return held
  }

  /// An entry that restricts, and matches another reading of a name, but not the name itself.
  private func entry(forAliasOf name: ClaimValue.Name, _ prefix: String) -> String? {
    groupEntries.first { entry in
      name.aliases.contains { Policy.matches(entry, prefix + $0) }
        && !Policy.matches(entry, prefix + name.text)
        && policy?.principals[entry].map { !$0.deny.isEmpty || $0.rate != nil } != false
    }
  }

  /// A principal as a policy may spell it, in the form that tokens get: `jwt:Jos%C3%A9` for
  /// `jwt:José`. A `%` stands for itself unless it begins the escape of a byte that needs one.
  static func canonical(_ written: String) -> String {
    guard written.hasPrefix(prefix) else { return written }
    return escaped(URLEncoding.decode(ArraySlice(written.utf8)) { !isPlain($0) })
  }

  static func isPlain(_ byte: UInt8) -> Bool {
    byte >= 0x20 && byte <= 0x7E && byte != UInt8(ascii: "%")
  }

  /// As ASCII, because Swift takes different spellings of one character for equal.
  static func escaped(_ name: some Sequence<UInt8>) -> String {
    name.percentEncoded(keeping: isPlain)
  }
}
