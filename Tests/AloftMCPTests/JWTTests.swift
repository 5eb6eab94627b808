// AloftJWT by its public API, with tokens that PyJWT has signed and others that are signed here.
import AloftHTTP
import AloftJWT
import AloftMCP
import COpenSSL
import Foundation
import TestSupport
import Testing

@Suite struct JWTTests {
  private let verifier: JWTVerifier

  init() throws {
    let keys = try JWTKeySet(json: JWTVectors.keySet)
    verifier = JWTVerifier(keys: keys, issuer: "issuer", audience: "tools")
  }

  /// Nil for a valid token.
  private func refusal(_ token: String, at seconds: Double = 1_000) -> JWTError.Code? {
    defer { #expect(ERR_peek_error() == 0) }
    do { _ = try verifier.verify(token, at: Date(timeIntervalSince1970: seconds)) } catch {
      return error.code
    }
    return nil
  }

  private func signed(_ members: String, header: String = #"{"alg":"EdDSA"}"#) throws -> String {
    let text: String = [header, "{\(members)}"].map { JWTVectors.encode(Array($0.utf8)) }
      .joined(separator: ".")
    let key = EVP_PKEY_new_raw_private_key(NID_ED25519, nil, JWTVectors.ed25519Seed, 32)
    defer { EVP_PKEY_free(key) }
    let context = EVP_MD_CTX_new()
    defer { EVP_MD_CTX_free(context) }
    var signature = [UInt8](repeating: 0, count: 64)
    var count: Int = signature.count
    try #require(EVP_DigestSignInit(context, nil, nil, nil, key) == 1)
    let status: Int32 = EVP_DigestSign(context, &signature, &count, text, text.utf8.count)
    try #require(status == 1)
    return "\(text).\(JWTVectors.encode(signature))"
  }

  @Test("A token that is remembered still expires, and ends with its key")
  func remembered() throws {
    let token: String = try signed(#""iss":"issuer","aud":"tools","nbf":900,"exp":2000"#)
    #expect(
      [1_000, 1_500, 2_060, 800, 1_000].map { refusal(token, at: $0) }
        == [nil, nil, .time, .time, nil])
    // Swift takes the Kelvin sign for an equal letter.
    let twin: String = token.replacingOccurrences(of: "K", with: "\u{212A}")
    #expect(twin == token && (refusal(twin) == .malformed) == token.contains("K"))
    let others: String = JWTVectors.keySet.replacingOccurrences(of: "OKP", with: "unknown")
    let rotated = JWTVerifier(
      keys: try JWTKeySet(json: others), issuer: "issuer", audience: "tools")
    #expect(throws: JWTError.self) {
      try rotated.verify(token, at: Date(timeIntervalSince1970: 1_000))
    }
  }

  @Test("The cache of tokens is bounded, and keeps those in use")
  func cacheBounds() {
    let cache = TokenCache<Int>(bytesMax: 100)
    cache.keep(0, for: "in use")
    for number in 1...1_000 {
      cache.keep(number, for: "token \(number)")
      #expect(cache.value(for: "in use") == 0)
    }
    #expect((1...1_000).count { cache.value(for: "token \($0)") != nil } < 25)
  }

  @Test("A token of each algorithm is valid, and no seeded mutation of it is", arguments: 0..<10)
  func mutations(index: Int) throws {
    let token: String = JWTVectors.tokens[index]
    #expect(try verifier.verify(token).subject == "ada")
    var random = SeededRandom(seed: UInt64(index))
    let letters = Array("AQgw09az-_.=+/ \0é".utf8)
    for round in 0..<100 {
      var bytes = Array(token.utf8)
      // The last letter has spare bits.
      let place = Int.random(in: 0..<bytes.count - 1, using: &random)
      let letter: UInt8 = letters[Int.random(in: letters.indices, using: &random)]
      switch round % 4 {
      case 0: bytes.insert(letter, at: place)
      case 1: bytes.removeSubrange(place...)
      default: bytes[place] = letter
      }
      let changed = String(decoding: bytes, as: UTF8.self)
      #expect((refusal(changed) == nil) == (changed == token), "\(changed)")
    }
  }

  @Test("An error names the claim that is wrong")
  func claims() throws {
    let cases: [(String, JWTError.Code?)] = [
      (#""iss":"issuer","aud":["a","tools"],"exp":1e300,"nbf":null,"sub":7,"x":"\ud800""#, nil),
      (#""iss":"issuer","aud":[],"exp":2000"#, .audience),
      (#""iss":"issuer","aud":"tool","exp":2000"#, .audience),
      (#""iss":"issuer","exp":2000"#, .audience),
      (#""iss":"Issuer","aud":"tools","exp":2000"#, .issuer),
      (#""iss":"issuer","aud":"tools""#, .time),
      (#""iss":"issuer","aud":"tools","exp":1e999"#, .signature),
      (#""iss":"issuer","aud":"tools","exp":2000,"nbf":"later""#, .signature),
      (#""iss":"issuer","aud":"tools","exp":2000,"exp":1"#, .signature),
      (#""iss":"issuer","aud":"tools","exp":2000,"x":"{\\","\u0065xp":1"#, .signature),
      (#""iss":"issuer","aud":"tools","x":[{"exp":1},":"],"y":"\":}","exp":2000"#, nil),
    ]
    for (members, code) in cases { #expect(refusal(try signed(members)) == code, "\(members)") }
  }

  @Test("A header can't choose another algorithm, or demand an extension")
  func headers() throws {
    let cases: [(String, JWTError.Code?)] = [
      (#"{"alg":"Ed25519","kid":"EdDSA","x":1e300}"#, nil),
      (#"{"alg":"none"}"#, .key), (#"{"alg":"HS256"}"#, .key), ("{}", .key),
      (#"{"alg":"EdDSA","kid":"ES256"}"#, .key), (#"{"alg":"ES256"}"#, .signature),
      (#"{"alg":"EdDSA","alg":"none"}"#, .malformed),
      (#"{"alg":"EdDSA","crit":[]}"#, .malformed), ("[]", .malformed), ("", .malformed),
      (#"{"\ud800":1}"#, .malformed), (String(repeating: #"{"a":"#, count: 5_000), .malformed),
    ]
    for (header, code) in cases {
      let token: String = try signed(#""iss":"issuer","aud":"tools","exp":2000"#, header: header)
      #expect(refusal(token) == code, "\(header)")
    }
  }

  @Test("A token is valid from nbf until just before exp, give or take the leeway")
  func time() throws {
    let token: String = try signed(#""iss":"issuer","aud":"tools","nbf":1000,"exp":2000"#)
    let times: [Double] = [939.5, 940, 2_059.5, 2_060]
    let found: [JWTError.Code?] = times.map { refusal(token, at: $0) }
    #expect(found == [.time, nil, nil, .time])
  }

  @Test(
    "Scopes and other claims can be read",
    arguments: [#""scope":"a  b","scp":"c""#, #""scp":"a b""#, #""scp":["a","b"]"#])
  func otherClaims(scopes: String) throws {
    struct Membership: Decodable {
      let groups: [String]
      let exp: Date
    }
    let claims: JWTClaims = try verifier.verify(
      signed(#""iss":"issuer","aud":"tools","exp":1e10,"name":"Zoë","groups":["x"],\#(scopes)"#))
    #expect(claims.scopes == ["a", "b"])
    #expect(claims.string("name") == "Zoë")
    #expect(try claims.decode(Membership.self).groups == ["x"])
    #expect(try claims.decode(Membership.self).exp == claims.expiration)
    #expect(throws: JWTError.self) { try claims.decode([String: Int].self) }
  }

  @Test("A key file is read, and a failure leaves OpenSSL's error queue as it was")
  func keyFiles() throws {
    let file: URL = FileManager.default.temporaryDirectory.appending(path: "aloft-jwks-\(UUID())")
    #expect(throws: JWTError.self) { try JWTKeySet(file: file.path) }
    try Data(JWTVectors.keySet.utf8).write(to: file)
    defer { try? FileManager.default.removeItem(at: file) }
    #expect(try JWTKeySet(file: file.path).isSuperset(of: verifier.keys))
    let renamed: String = JWTVectors.keySet.replacing(#""kid":"ES256""#, with: #""kid":"new""#)
    #expect(try !JWTKeySet(json: renamed).isSuperset(of: verifier.keys))

    _ = EVP_MD_fetch(nil, "no such digest", nil)
    defer { ERR_clear_error() }
    let earlier: UInt = ERR_peek_last_error()
    try #require(earlier != 0)
    let number: String = JWTVectors.encode([UInt8](repeating: 1, count: 32))
    let offCurve = #"{"keys":[{"kty":"EC","crv":"P-256","x":"\#(number)","y":"\#(number)"}]}"#
    #expect(throws: JWTError.self) { try JWTKeySet(json: offCurve) }
    #expect(ERR_peek_last_error() == earlier)
  }

  @Test("Tasks share a verifier from its first use on")
  func concurrentUse() async {
    await withTaskGroup(of: Void.self) { group in
      for _ in 0..<16 {
        group.addTask {
          for token in JWTVectors.tokens {
            #expect(refusal(token) == nil)
            #expect(refusal(String(token.dropLast(8)) + "AAAAAAAA") == .signature)
          }
        }
      }
    }
  }

  @Test("The guide's sample admits a valid token, and refuses an empty list of audiences")
  func sample() async throws {
    var options = ToolServer.HTTPOptions()
    options.authorization = .jwt(resource: "tools", issuer: "issuer", keys: verifier.keys)
    let server = ToolServer("shop", version: "1")
    let cases: [(String, HTTPStatus)] = [(#"["tools"]"#, .ok), ("[]", .unauthorized)]
    for (audience, status) in cases {
      let token: String = try signed(#""iss":"issuer","sub":"ada","exp":1e10,"aud":\#(audience)"#)
      let request = HTTPRequest(
        .post, "/mcp",
        fields: ["authorization": "Bearer \(token)", "content-type": "application/json"],
        body: Array(#"{"jsonrpc":"2.0","id":1,"method":"ping"}"#.utf8))
      #expect(try await server.respond(to: request, options: options).status == status)
    }
  }
}
