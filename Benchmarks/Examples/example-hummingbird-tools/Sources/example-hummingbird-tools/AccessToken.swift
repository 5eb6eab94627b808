import AloftMCP
import JWTKit

/// The claims of an OAuth access token (RFC 9068).
struct AccessToken: JWTPayload {
  let iss: IssuerClaim
  let sub: SubjectClaim
  let aud: AudienceClaim
  let exp: ExpirationClaim
  let nbf: NotBeforeClaim?
  /// Scopes, separated by spaces.
  let scope: String?

  func verify(using _: some JWTAlgorithm) throws {
    try exp.verifyNotExpired()
    try nbf?.verifyNotBefore()
  }
}

extension ToolServer.Authorization {
  /// Admits tokens that `issuer` has signed for `resource`. Their subject is the principal.
  static func jwt(resource: String, issuer: String, keys: JWTKeyCollection) -> Self {
    .bearer(resource: resource, issuers: [issuer]) { token in
      guard let claims: AccessToken = try? await keys.verify(token),
        claims.iss.value == issuer, claims.aud.value.contains(resource)
      else { return nil }
      let scopes: [String] = claims.scope?.split(separator: " ").map(String.init) ?? []
      return ToolServer.Caller(claims.sub.value, scopes: Set(scopes))
    }
  }
}
