/// The types by which tokens declare their purpose. A private issuer may call its access tokens
/// anything, so only the types that are known to mean something else are told apart.
enum TokenKind {
  /// Words that say so wherever they stand, as in `Serialized-ID` or `vnd.example.refresh+jwt`.
  private static let words: Set<String> = [
    "id", "idtoken", "refresh", "refreshtoken", "offline", "logout", "logouttoken", "dpop",
    "secevent", "introspection", "reset", "verify", "registrationaccesstoken", "initialaccesstoken",
  ]
  /// Registered media types without `+jwt`, and Keycloak's tokens for actions.
  private static let types: Set<String> = [
    "rt", "kb", "sd-jwt", "dc+sd-jwt", "vc+sd-jwt", "vc", "vp", "oauth-authz-req",
    "client-authentication", "entity-statement", "trust-mark", "resolve-response", "jwk-set",
    "statuslist", "openid4vci-proof", "oauth-client-attestation", "oauth-client-attestation-pop",
    "passport", "eat", "execute-actions", "update-email",
  ]

  static func isNotForAccess(_ declared: String) -> Bool {
    var type: Substring = declared.lowercased().trimmingPrefix("application/")
    if type == "at+jwt" || type.hasSuffix("-at+jwt") { return false }
    if type.hasSuffix("+jwt") { type = type.dropLast(4) }
    if types.contains(String(type)) { return true }
    let parts: [String] = type.split { !$0.isLetter && !$0.isNumber }.map { String($0) }
    return !parts.contains("access") && !words.isDisjoint(with: parts)
  }
}
