import AloftMCP

/// The signing keys of a JWKS file (RFC 7517).
struct KeySet: Sendable {
  /// A token without a key id is tried with each.
  private static let keysMax: Int = 100
  /// By `kty` and `crv`. The first is that of a key without `alg`.
  private static let algorithms: [String: [String]] = [
    "RSA": ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"],
    "EC P-256": ["ES256"], "EC P-384": ["ES384"], "EC P-521": ["ES512"], "OKP Ed25519": ["EdDSA"],
  ]

  private(set) var keys: [SigningKey] = []

  init(_ file: JSONText, from path: String) async throws(Complaint) {
    guard let list = file["keys"], list.kind == .array else {
      throw Complaint("\(path) must have an array \"keys\": save what the issuer's jwks_uri serves")
    }
    guard list.elements.count <= Self.keysMax else {
      throw Complaint("\(path) may have up to \(Self.keysMax) keys, not \(list.elements.count)")
    }
    for (index, entry) in list.elements.enumerated() {
      do throws(Complaint) { if let key = try await Self.key(entry) { keys.append(key) } } catch {
        let name: String = entry["kid"]?.string.map { "'\($0)'" } ?? "\(index + 1)"
        throw Complaint("\(path), key \(name): \(error)")
      }
    }
    guard !keys.isEmpty else {
      throw Complaint(
        "\(path) has no signing key of the types RSA, EC (P-256, P-384, P-521) or OKP (Ed25519)")
    }
  }

  /// Nil for a key that is for encryption or of an unknown type, which issuers publish, too.
  private static func key(_ entry: JSONText) async throws(Complaint) -> SigningKey? {
    guard let type = entry["kty"]?.string else {
      throw Complaint("it must be an object with a string \"kty\"")
    }
    guard entry["d"] == nil, type != "oct" else {
      throw Complaint("it is a secret key, and the file must have public keys only")
    }
    let kind: String = type == "RSA" ? type : "\(type) \(entry["crv"]?.string ?? "")"
    let given: String? = algorithm(of: entry)
    guard entry["use"]?.string ?? "sig" == "sig", let possible = algorithms[kind],
      entry["key_ops"]?.elements.contains(where: { $0.string == "verify" }) ?? true,
      !["RSA-OAEP", "RSA1_5", "ECDH-ES"].contains(where: (given ?? "").hasPrefix)
    else { return nil }
    let algorithm: String = given ?? possible[0]
    guard possible.contains(algorithm) else {
      let names: String = possible.joined(separator: ", ")
      throw Complaint("\"alg\" of a key of type \(kind) must be one of \(names), not \(algorithm)")
    }
    let numbers: [String] = type == "RSA" ? ["n", "e"] : type == "EC" ? ["x", "y"] : ["x"]
    var members: JSON = ["kty": type.json]
    for name in numbers + (type == "RSA" ? [] : ["crv"]) {
      guard let value = entry[name]?.string, !value.isEmpty else {
        throw Complaint("a key of type \(kind) must have a string \"\(name)\"")
      }
      members = members.with(name, value.json)
    }
    return try await SigningKey(id: entry["kid"]?.string, algorithm: algorithm, members: members)
  }

  /// That of a key or of a token's header. "Ed25519" is the newer name of EdDSA with that curve.
  private static func algorithm(of object: JSONText) -> String? {
    object["alg"]?.string.map { $0 == "Ed25519" ? "EdDSA" : $0 }
  }

  /// Those that may have signed a token with this header.
  func keys(for header: JSONText) -> [SigningKey] {
    let (id, algorithm): (JSONText?, String?) = (header["kid"], Self.algorithm(of: header))
    return keys.filter { $0.algorithm == algorithm && (id == nil || $0.id == id?.string) }
  }

  func includes(_ other: KeySet) -> Bool {
    Set(keys.map(\.text)).isSuperset(of: other.keys.map(\.text))
  }
}
