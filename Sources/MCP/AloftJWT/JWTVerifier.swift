public import FoundationEssentials

/// Verifies the JSON Web Tokens (RFC 7519) that one issuer has signed for one audience.
///
/// ```swift
/// let verifier = JWTVerifier(
///   keys: try JWTKeySet(file: "jwks.json"), issuer: "https://login.example.com",
///   audience: "https://tools.example.com/mcp")
/// let user = try verifier.verify(token).subject
/// ```
/// Any number of threads may use a verifier at once. It fetches nothing, and ignores keys that a
/// token carries or points to. When the issuer rotates its keys, make a new one.
///
/// Keep a verifier, because it remembers the claims of the last 8 to 16 MiB of tokens that it has
/// accepted. Their time of validity is checked at each use, and a new verifier knows none of them.
public struct JWTVerifier: Sendable {
  /// The issuer's public keys.
  public let keys: JWTKeySet
  /// What a token's `iss` must be, byte for byte.
  public let issuer: String
  /// What a token's `aud` must be or contain, byte for byte.
  public let audience: String
  /// How long a token is accepted before its `nbf` and after its `exp`, because clocks differ.
  public let leeway: Duration
  private let accepted: TokenCache<(claims: JWTClaims, validity: Validity)> = .init()

  /// Makes a verifier for the tokens that `issuer` signs with `keys` for `audience`.
  public init(keys: JWTKeySet, issuer: String, audience: String, leeway: Duration = .seconds(60)) {
    self.keys = keys
    self.issuer = issuer
    self.audience = audience
    self.leeway = leeway
  }

  /// Checks a token's signature, issuer, audience and time of validity. It must have an `exp`.
  ///
  /// For a new token, the calling thread does one public-key operation. Without `kid`, it does up
  /// to one for each key with the token's algorithm.
  /// - Parameters:
  ///   - token: the compact form, as it follows `Bearer` in a request.
  ///   - now: the time at which the token must be valid.
  /// - Returns: the token's claims.
  /// - Throws: an error whose ``JWTError/code`` names the first check that has failed.
  public func verify(_ token: String, at now: Date = Date()) throws(JWTError) -> JWTClaims {
    if let (claims, validity) = accepted.value(for: token) {
      try validity.check(secondsSince1970: now.timeIntervalSince1970)
      return claims
    }
    let claims: JWTClaims = try signedClaims(of: token)
    let validity: Validity = try validity(of: claims)
    try validity.check(secondsSince1970: now.timeIntervalSince1970)
    accepted.keep((claims, validity), for: token)
    return claims
  }

  /// Checks the signature alone (RFC 7515, section 5.2). The claims are parsed only after that.
  package func signedClaims(of token: String) throws(JWTError) -> JWTClaims {
    let bytes = Array(token.utf8)
    let parts: [ArraySlice<UInt8>] = bytes.split(
      separator: UInt8(ascii: "."), maxSplits: 2, omittingEmptySubsequences: false)
    guard parts.count == 3, parts.joined().allSatisfy(Base64URL.isLetter),
      let json = Base64URL.decode(parts[0]), String(validating: json, as: UTF8.self) != nil,
      let header = JOSEObject(uniqueNamesIn: json), !header.has("crit")
    else { throw JWTError(.malformed, "it is no signed JWT, or needs an extension (crit)") }
    let algorithm: SignatureAlgorithm? = header.string("alg").flatMap { .init(name: $0) }
    let id: String? = header.string("kid")
    var candidates: [VerificationKey] = keys.keys.filter { $0.algorithm == algorithm }
    if header.has("kid") { candidates.removeAll { $0.id != id } }
    guard !candidates.isEmpty else {
      throw JWTError(.key, "\(keys.name) has no key with its kid and alg: is it current?")
    }
    let message = Array(bytes[..<parts[1].endIndex])
    guard let signature = Base64URL.decode(parts[2]),
      candidates.contains(where: { $0.isValid(signature, for: message) }),
      let payload = Base64URL.decode(parts[1]),
      let claims = JWTClaims(json: payload, headerType: header.string("typ"))
    else {
      throw JWTError(.signature, "its signature or a claim's type is wrong, or a claim is repeated")
    }
    return claims
  }

  /// Checks all claims but the time, which a cache has to check at each use.
  package func validity(of claims: JWTClaims, checksAudience: Bool = true) throws(JWTError)
    -> Validity
  {
    guard claims.issuer?.utf8.elementsEqual(issuer.utf8) == true else {
      throw JWTError(.issuer, "its issuer is '\(claims.issuer ?? "")', not '\(issuer)'")
    }
    if checksAudience { try Self.check(audiences: claims.audiences, against: [audience]) }
    guard let end = claims.expiration?.timeIntervalSince1970 else {
      throw JWTError(.time, "it has no expiry (exp)")
    }
    let start: Double = claims.notBefore?.timeIntervalSince1970 ?? -.infinity
    let leewaySeconds: Double = leeway / .seconds(1)
    return Validity(startSeconds: start - leewaySeconds, endSeconds: end + leewaySeconds)
  }

  /// A token must name one of the accepted audiences, byte for byte.
  package static func check(audiences: [String], against accepted: [String]) throws(JWTError) {
    for one in accepted where audiences.contains(where: { $0.utf8.elementsEqual(one.utf8) }) {
      return
    }
    let wanted: String = accepted.map { "'\($0)'" }.joined(separator: " or ")
    throw JWTError(.audience, "its audience is \(audiences), not \(wanted)")
  }

  /// When a token is accepted, counted from 1970.
  package struct Validity: Sendable {
    let startSeconds: Double
    let endSeconds: Double

    package func check(secondsSince1970 now: Double) throws(JWTError) {
      guard now < endSeconds else { throw JWTError(.time, "it has expired") }
      guard startSeconds <= now else {
        throw JWTError(.time, "it isn't valid yet: compare the clocks, or raise the leeway")
      }
    }
  }
}
