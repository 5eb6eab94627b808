import AloftJWT
import FoundationEssentials

private let keySet: String = """
  {"keys":[{"kty":"OKP","crv":"Ed25519","x":"satrV6KL6Yqr6Lr4i_AIVbZl7PuWkkh4CYm9NLGU-P0"}]}
  """
/// Valid from second 1,000 to second 2,000 of 1970.
private let token: String = """
  eyJhbGciOiJFZERTQSJ9.eyJpc3MiOiJpc3N1ZXIiLCJhdWQiOiJrZXB0Iiwic3ViIjoiYW5uIiwic2NvcGUiOiJyZWFkIHdy\
  aXRlIiwibmJmIjoxMDAwLCJleHAiOjIwMDB9.8TRtiLss2O_sLChGFpA2Fx-Wsn0OdkFmMWYeJ_SQv5aRmaWZi5pnonIkdUXy\
  puvwHjE96mk6CjaX1AaJt7FZCQ
  """

private struct Subject: Decodable {
  let sub: String
}

func tokens(in folder: String) throws {
  try keySet.write(toFile: "\(folder)/keys.json", atomically: false, encoding: .utf8)
  let keys = try JWTKeySet(json: keySet)
  check(try JWTKeySet(file: "\(folder)/keys.json").isSuperset(of: keys), "keys from a file")
  let verifier = JWTVerifier(keys: keys, issuer: "issuer", audience: "kept", leeway: .zero)
  let claims: JWTClaims = try verifier.verify(token, at: Date(timeIntervalSince1970: 1_500))
  check(claims.issuer == verifier.issuer && claims.audiences == [verifier.audience], "its parties")
  check(claims.subject == "ann" && claims.string("sub") == "ann", "its subject")
  check(claims.scopes == ["read", "write"], "its scopes")
  check(claims.notBefore?.timeIntervalSince1970 == 1_000, "its beginning")
  check(claims.expiration?.timeIntervalSince1970 == 2_000, "its end")
  check(try claims.decode(Subject.self).sub == "ann", "its claims as a value")
  for (text, code) in [(token, JWTError.Code.time), ("no token", .malformed)] {
    do {
      _ = try verifier.verify(text)
      check(false, "a token is refused")
    } catch {
      check(error.code == code && !error.description.isEmpty, "the reason: \(error)")
    }
  }
}
