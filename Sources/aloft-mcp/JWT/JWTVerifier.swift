import AloftMCP
import Synchronization

/// Finds the principal of a JWT (RFC 7519), on any thread. A reload makes a new one, so its cache
/// doesn't outlive a key.
final class JWTVerifier: Sendable {
  struct Rules: Sendable {
    /// The file's path.
    let keySet: String
    let issuer: String
    let audience: String
    let claim: String
    let leeway: Duration
  }

  /// Why a token isn't valid.
  struct Refusal: Error {
    /// The label of a metric.
    enum Kind: String, CaseIterable {
      case malformed, key, signature, issuer, audience, time, claim
    }

    let kind: Kind
    /// For the log. It quotes only what a trusted key has signed.
    let reason: String

    init(_ kind: Kind, _ reason: String) { (self.kind, self.reason) = (kind, reason) }
  }

  private struct Grant {
    let principal: String
    /// In seconds since 1970, with the leeway.
    let start: Double
    let end: Double
  }

  /// Keeps the principals of JWTs apart from those of the token file.
  static let prefix: String = "jwt:"
  /// Some 10,000 usual tokens.
  private static let cacheBytesMax: Int = 16 << 20
  /// The limit of OpenID Connect for a subject.
  private static let nameBytesMax: Int = 255

  let keys: KeySet
  private let rules: Rules
  private let cache = Mutex<(grants: [String: Grant], bytes: Int)>(([:], 0))

  init(_ rules: Rules, _ keys: KeySet) {
    self.rules = rules
    self.keys = keys
  }

  /// - Parameter verified: called if the token is new, and its signature right.
  func principal(of token: String, verified: () -> Void) async throws(Refusal) -> String {
    var known: Grant? = cache.withLock { $0.grants[token] }
    if known == nil {
      let claims: SignedClaims = try await claims(of: token)
      verified()
      known = keep(try grant(claims), for: token)
    }
    let now: Double = Double(WallClock.milliseconds) / 1_000
    guard let known, now < known.end else { throw Refusal(.time, "it has expired") }
    guard known.start <= now else {
      throw Refusal(.time, "it isn't valid yet: compare the clocks, or raise --jwt-leeway")
    }
    return known.principal
  }

  private func claims(of token: String) async throws(Refusal) -> SignedClaims {
    let parts: [Substring] = token.split(separator: ".", omittingEmptySubsequences: false)
    guard parts.count == 3, token.utf8.allSatisfy(Self.isOfTokens),
      let text = String(base64: parts[0]), let header = try? JSONScanner.check(Array(text.utf8)),
      header.kind == .object, header["crit"] == nil
    else { throw Refusal(.malformed, "it is no signed JWT, or needs an extension (crit)") }
    let candidates: [SigningKey] = keys.keys(for: header)
    guard !candidates.isEmpty else {
      throw Refusal(.key, "\(rules.keySet) has no key with its kid and alg: is the file current?")
    }
    // Not on the loop, where all other clients would wait for the arithmetic.
    let found: SignedClaims? = await withTaskExecutorPreference(globalConcurrentExecutor) {
      for key in candidates { if let claims = await key.claims(of: token) { return claims } }
      return nil
    }
    guard let found else { throw Refusal(.signature, "its signature, or a claim's type, is wrong") }
    return found
  }

  /// Base64url, and the separator.
  private static func isOfTokens(_ byte: UInt8) -> Bool {
    0x61...0x7A ~= byte | 0x20 || 0x30...0x39 ~= byte || "-_.".utf8.contains(byte)
  }

  private func grant(_ claims: SignedClaims) throws(Refusal) -> Grant {
    guard claims.issuer?.utf8.elementsEqual(rules.issuer.utf8) == true else {
      throw Refusal(.issuer, "its issuer is '\(claims.issuer ?? "")', not '\(rules.issuer)'")
    }
    guard claims.audiences.contains(where: { $0.utf8.elementsEqual(rules.audience.utf8) }) else {
      throw Refusal(.audience, "its audience is \(claims.audiences), not '\(rules.audience)'")
    }
    guard let expiry = claims.expiry else { throw Refusal(.time, "it has no expiry (exp)") }
    guard let name = claims.texts[rules.claim], 1...Self.nameBytesMax ~= name.utf8.count else {
      let wanted: String = "a string of 1 to \(Self.nameBytesMax) bytes"
      throw Refusal(.claim, "its claim '\(rules.claim)' must be \(wanted): see --jwt-claim")
    }
    let leeway: Double = rules.leeway / .seconds(1)
    return Grant(
      principal: Self.prefix + Self.escaped(name), start: (claims.notBefore ?? 0) - leeway,
      end: expiry + leeway)
  }

  /// As ASCII, because Swift takes different spellings of one character for equal.
  private static func escaped(_ name: String) -> String {
    name.utf8.map { byte in
      0x20...0x7E ~= byte && byte != UInt8(ascii: "%")
        ? String(UnicodeScalar(byte))
        : (byte < 0x10 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
    }.joined()
  }

  private func keep(_ grant: Grant, for token: String) -> Grant {
    cache.withLock { cache in
      if cache.bytes > Self.cacheBytesMax { cache = ([:], 0) }
      cache.grants[token] = grant
      cache.bytes += token.utf8.count
    }
    return grant
  }
}
