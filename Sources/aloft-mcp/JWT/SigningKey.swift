import AloftMCP

#if Integrations && !ALOFT_WITHOUT_JWT
  import JWTKit
#endif

/// The claims of a JWT whose signature is right.
struct SignedClaims: Sendable {
  var issuer: String?
  var audiences: [String] = []
  /// In seconds since 1970.
  var expiry: Double?
  var notBefore: Double?
  /// All claims that are strings.
  var texts: [String: String] = [:]
}

/// One public key with one algorithm, in jwt-kit.
///
/// Each has a collection of its own. A collection falls back to its first key for an unknown key
/// id, and lets the first token choose the algorithm of a key that names none.
struct SigningKey: Sendable {
  let id: String?
  let algorithm: String
  /// Its members that matter, as JSON.
  let text: String

  #if !Integrations || ALOFT_WITHOUT_JWT
    init(id: String?, algorithm: String, members: JSON) async throws(Complaint) {
      throw Complaint(
        "this aloft-mcp was built without JWTs: build it again with the trait Integrations, and "
          + "without ALOFT_JWT=0")
    }

    func claims(of token: String) async -> SignedClaims? { nil }
  #else
    private let collection = JWTKeyCollection()

    init(id: String?, algorithm: String, members: JSON) async throws(Complaint) {
      self.id = id
      self.algorithm = algorithm
      text = members.with("alg", algorithm.json).with("kid", (id ?? "").json).text
      do { try await collection.add(jwk: JWK(json: text), isDefault: true) } catch {
        let size: String = members["n"] == nil ? "" : " of 2048 bits or more"
        throw Complaint("it is no valid public key\(size) for \(algorithm)")
      }
    }

    /// Nil unless this key has signed the token, and its claims have the types of RFC 7519.
    func claims(of token: String) async -> SignedClaims? {
      try? await collection.verify(token, as: Payload.self).claims
    }
  #endif
}

#if Integrations && !ALOFT_WITHOUT_JWT
  private struct Payload: JWTPayload {
    private struct Name: CodingKey {
      let stringValue: String
      var intValue: Int? { nil }

      init(_ name: String) { stringValue = name }
      init(stringValue: String) { self.init(stringValue) }
      init?(intValue: Int) { nil }
    }

    var claims = SignedClaims()

    init(from decoder: any Decoder) throws {
      let all: KeyedDecodingContainer<Name> = try decoder.container(keyedBy: Name.self)
      claims.issuer = try all.decodeIfPresent(IssuerClaim.self, forKey: Name("iss"))?.value
      claims.expiry = try all.decodeIfPresent(Double.self, forKey: Name("exp"))
      claims.notBefore = try all.decodeIfPresent(Double.self, forKey: Name("nbf"))
      for name in all.allKeys {
        claims.texts[name.stringValue] = try? all.decode(String.self, forKey: name)
      }
      // Not as `AudienceClaim`, which traps on an empty list.
      claims.audiences =
        try claims.texts["aud"].map { [$0] }
        ?? all.decodeIfPresent([String].self, forKey: Name("aud")) ?? []
    }

    func encode(to encoder: any Encoder) throws { try claims.texts.encode(to: encoder) }

    /// ``JWTVerifier`` compares the claims, because it repeats that for a cached token.
    func verify(using algorithm: some JWTAlgorithm) {}
  }
#endif
