public import FoundationEssentials

/// What a verified token says (RFC 7519, section 4).
public struct JWTClaims: Sendable {
  /// `iss`: who has issued the token.
  public let issuer: String?
  /// `aud`: the services that the token is for.
  public let audiences: [String]
  /// `exp`: the end of the token's validity.
  public let expiration: Date?
  /// `nbf`: the start of the token's validity.
  public let notBefore: Date?
  /// The OAuth scopes in `scope` (RFC 9068), or else in `scp`. Either may be a list, or a string
  /// with spaces between the scopes.
  public let scopes: Set<String>

  private var strings: [String: String] = [:]
  private let json: [UInt8]
  /// The header's `typ`.
  private let headerType: String?

  /// Nil unless names are unique, and the claims that a verifier compares have the right types.
  init?(json: [UInt8], headerType: String? = nil) {
    guard let object = JOSEObject(uniqueNamesIn: json) else { return nil }
    do {
      issuer = try object.value("iss", as: String.self)
      expiration = try object.value("exp", as: Double.self).map(Date.init(timeIntervalSince1970:))
      notBefore = try object.value("nbf", as: Double.self).map(Date.init(timeIntervalSince1970:))
      let single: [String]? = object.string("aud").map { [$0] }
      audiences = try single ?? object.value("aud", as: [String].self) ?? []
    } catch { return nil }
    let scopeClaim: String = object.has("scope") ? "scope" : "scp"
    let words: [Substring]? = object.string(scopeClaim)?.split(separator: " ")
    scopes = Set(words?.map { String($0) } ?? object.strings(scopeClaim))
    self.json = json
    self.headerType = headerType
    for name in object.names { strings[name] = object.string(name) }
  }

  /// `sub`: the user or program that the token stands for.
  public var subject: String? { string("sub") }

  /// The claim of this name, such as `email`, if it is a string.
  public func string(_ name: String) -> String? { strings[name] }

  /// The names in a claim that is one or a list; nil if it has a form that can't be read. A dot in
  /// `path` leads into an object, or is a part of a member's name.
  package func names(at path: String) -> [ClaimValue.Name]? {
    guard let values = JOSEObject(json: json)?.values(at: path),
      values.allSatisfy({ $0.names != nil })
    else { return nil }
    return values.flatMap { $0.names ?? [] }
  }

  /// Whether the token has a claim that says that the issuer hasn't verified this one, as
  /// `email_verified` does (OpenID Connect Core, section 5.1) and Microsoft Entra's `xms_edov`.
  package func isUnverified(_ name: String) -> Bool {
    JOSEObject(json: json).map { Self.isUnverified(name, in: $0) } ?? true
  }

  /// The mark of a nested claim stands beside it.
  private static func isUnverified(_ name: String, in object: JOSEObject) -> Bool {
    for dot in name.indices where name[dot] == "." {
      guard let inner = try? object.value(String(name[..<dot]), as: JOSEObject.self) else {
        continue
      }
      if isUnverified(String(name[dot...].dropFirst()), in: inner) { return true }
    }
    return ([name + "_verified"] + (name == "email" ? ["xms_edov"] : [])).contains { mark in
      object.has(mark) && (try? object.value(mark, as: Bool.self)) != true
        && !["true", "1"].contains(object.string(mark)?.lowercased())
    }
  }

  /// The kind that the token declares itself to be, if that is known to be no access token (RFC
  /// 8725, section 3.11). Keycloak says so in the claim `typ`, and Amazon Cognito in `token_use`.
  package var otherKind: String? {
    [headerType, string("typ"), string("token_use")].compactMap { $0 }
      .first(where: TokenKind.isNotForAccess)
  }

  /// The issuer has left the claim out, and refers to a service for it (OpenID Connect Core,
  /// section 5.6.2). Microsoft Entra does so for a member of many groups.
  package func isDistributed(_ name: String) -> Bool {
    guard let object = JOSEObject(json: json), !object.has(name) else { return false }
    return object.values(at: "_claim_names.\(name)")?.isEmpty == false
      || name == "groups" && object.has("hasgroups")
  }

  /// Decodes the claims as a type of your own, with dates in seconds since 1970.
  ///
  /// ```swift
  /// struct Membership: Decodable { let groups: [String] }
  /// let groups = try claims.decode(Membership.self).groups
  /// ```
  /// - Throws: ``JWTError/Code/claim`` if the claims don't fit the type.
  public func decode<Value: Decodable>(_ type: Value.Type) throws(JWTError) -> Value {
    let decoder = JSONDecoder()
    decoder.dateDecodingStrategy = .secondsSince1970
    do { return try decoder.decode(type, from: Data(json)) } catch {
      throw JWTError(.claim, "its claims don't fit \(type): \(error)")
    }
  }
}
