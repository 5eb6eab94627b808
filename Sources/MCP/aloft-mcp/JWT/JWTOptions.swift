import AloftSystem
import ArgumentParser

/// The command line's part about JWTs.
struct JWTOptions: ParsableArguments {
  private enum Defaults {
    static let refresh: String = "5min"
    static let leeway: String = "60s"
    static let claim: String = "sub"
    static let groups: String = "groups"
    static let roles: [String] = ["roles", "realm_access.roles"]
    static let rolesText: String = roles.joined(separator: " and ")
  }

  @Option(help: "Admits clients whose JWT is signed by a key in this JWKS, a URL or a file.")
  var jwks: String?
  @Option(
    help: "Fetches the URL of --jwks at this interval, 1s to 24h. Default: \(Defaults.refresh).")
  var jwksRefresh: String?
  @Option(help: "Requires this issuer in the iss claim.") var jwtIssuer: String?
  @Option(help: "Accepts this audience in the aud claim (repeatable).")
  var jwtAudience: [String] = []
  @Option(help: "Accepts tokens without an audience that were issued to this client (repeatable).")
  var jwtClient: [String] = []
  @Option(help: "Requires this scope, and tells clients to request it (repeatable).")
  var jwtScope: [String] = []
  @Option(help: "Tells clients to request this scope instead of those of --jwt-scope (repeatable).")
  var jwtAdvertisedScope: [String] = []
  @Option(help: "Accepts this role instead of --jwt-scope in a token without scopes (repeatable).")
  var jwtAppRole: [String] = []
  @Option(help: "Tells clients to sign in at this URL. Default: --jwt-issuer.")
  var jwtAuthorizationServer: String?
  @Option(help: "Reads groups from this claim (repeatable). Default: \(Defaults.groups).")
  var jwtGroupsClaim: [String] = []
  @Option(help: "Reads roles from this claim (repeatable). Default: \(Defaults.rolesText).")
  var jwtRolesClaim: [String] = []
  @Option(
    help: "Reads the NAME of the principal jwt:NAME from this claim. Default: \(Defaults.claim).")
  var jwtClaim: String?
  @Option(help: "Tolerates this much clock skew, 0 to 10min. Default: \(Defaults.leeway).")
  var jwtLeeway: String?
  @Option(
    help: """
      Sets the endpoint's public URL for OAuth discovery. Default: the last audience that is an \
      HTTP URL.
      """)
  var jwtResource: String?

  func validate() throws {
    guard jwks != nil else {
      let others: [String?] = [
        jwtIssuer, jwtAudience.first, jwtClaim, jwtLeeway, jwtResource, jwksRefresh,
        jwtScope.first, jwtGroupsClaim.first, jwtRolesClaim.first, jwtClient.first,
        jwtAdvertisedScope.first, jwtAppRole.first, jwtAuthorizationServer,
      ]
      if others.allSatisfy({ $0 == nil }) { return }
      throw ValidationError("the --jwt options need --jwks, the URL or file of the issuer's keys")
    }
    guard jwtIssuer?.isEmpty == false, (jwtAudience.last ?? jwtClient.last)?.isEmpty == false else {
      throw ValidationError(
        "--jwks needs --jwt-issuer and --jwt-audience (or --jwt-client), "
          + "or tokens for other services would be valid")
    }
    guard !(jwtClient + jwtAppRole).contains("") else {
      throw ValidationError("--jwt-client or --jwt-app-role is empty: give a name, or leave it out")
    }
    if let server = jwtAuthorizationServer, !Self.isURL(server) {
      throw ValidationError(
        "--jwt-authorization-server must be a URL without a query, not '\(server)'")
    }
    guard jwtClaim?.isEmpty != true else {
      throw ValidationError("--jwt-claim is empty: name a claim, such as sub or email")
    }
    guard leeway != nil else {
      throw ValidationError("--jwt-leeway must be a time from 0 to 10min, not '\(jwtLeeway ?? "")'")
    }
    if let jwtResource, !Self.isURL(jwtResource) {
      throw ValidationError(
        "--jwt-resource must be a URL such as https://example.com/mcp, not '\(jwtResource)'")
    }
    try validateKeySource()
    // RFC 6749, section 3.3.
    for scope in jwtScope + jwtAdvertisedScope
    where scope.allSatisfy(\.isWhitespace)
      || scope.utf8.contains(where: { $0 < 0x20 || $0 > 0x7E || "\"\\".utf8.contains($0) })
    {
      throw ValidationError("--jwt-scope must be printable ASCII without quotes, not '\(scope)'")
    }
    guard !(jwtGroupsClaim + jwtRolesClaim).contains("") else {
      throw ValidationError("--jwt-groups-claim and --jwt-roles-claim must name a claim")
    }
  }

  private func validateKeySource() throws {
    var url: RemoteURL?
    if let jwks, RemoteURL.isMeant(jwks) {
      do { url = try RemoteURL(jwks, name: "--jwks") } catch { throw ValidationError("\(error)") }
    }
    if let url, !url.isSecure, !url.isLoopback {
      throw ValidationError(
        "--jwks must be an https URL, or others could replace the keys: not \(url.origin)")
    }
    if let jwksRefresh, refresh == nil || url == nil {
      throw ValidationError(
        "--jwks-refresh needs a URL in --jwks, and a time from 1s to 24h: not '\(jwksRefresh)'")
    }
  }

  /// Nil without `--jwks`.
  var rules: JWTPrincipals.Rules? {
    guard let jwks, let jwtIssuer, let leeway, let refresh else { return nil }
    func words(_ options: [String]) -> [String] {
      options.flatMap { $0.split(separator: " ").map(String.init) }
    }
    // Microsoft Entra's `.default` is requested, and is in no token.
    let protected = ProtectedResource(
      url: resource, issuer: jwtIssuer, authorizationServer: jwtAuthorizationServer ?? jwtIssuer,
      audiences: jwtAudience.filter { !$0.isEmpty },
      scopes: words(jwtScope).filter { !$0.hasSuffix("/.default") },
      advertisedScopes: words(jwtAdvertisedScope.isEmpty ? jwtScope : jwtAdvertisedScope))
    let groups: [String] = jwtGroupsClaim.isEmpty ? [Defaults.groups] : jwtGroupsClaim
    let roles: [String] = jwtRolesClaim.isEmpty ? Defaults.roles : jwtRolesClaim
    return JWTPrincipals.Rules(
      keySet: jwks, refresh: refresh, resource: protected, claim: jwtClaim ?? Defaults.claim,
      membershipClaims: [Memberships.groupPrefix: groups, Memberships.rolePrefix: roles],
      leeway: leeway, clients: jwtClient, appRoles: jwtAppRole)
  }

  /// What RFC 9728 calls the resource identifier.
  var resource: String? { jwtResource ?? jwtAudience.last(where: Self.isURL) }

  private var refresh: Duration? {
    Written.duration(jwksRefresh ?? Defaults.refresh, unit: .seconds(1)).flatMap {
      $0 >= .seconds(1) && $0 <= .seconds(86_400) ? $0 : nil
    }
  }

  private var leeway: Duration? {
    Written.duration(jwtLeeway ?? Defaults.leeway, unit: .seconds(1)).flatMap {
      .zero ... .seconds(600) ~= $0 ? $0 : nil
    }
  }

  /// Without a query or a fragment, and fit for a quoted string in a header field.
  private static func isURL(_ text: String) -> Bool {
    let parts: [Substring] = text.split(separator: "://")
    return parts.count == 2 && ["http", "https"].contains(parts[0]) && parts[1].first != "/"
      && text.utf8.allSatisfy { 0x21...0x7E ~= $0 && !"\"\\?#".utf8.contains($0) }
  }
}
