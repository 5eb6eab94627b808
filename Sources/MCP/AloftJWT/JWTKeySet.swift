import FoundationEssentials

/// An issuer's public signing keys: the JSON Web Key Set (RFC 7517) that its `jwks_uri` serves.
///
/// | key | algorithm without `alg` | others |
/// |---|---|---|
/// | RSA, 2,048 bits or more | RS256 | RS384, RS512, PS256, PS384, PS512 |
/// | EC: P-256, P-384, P-521 | ES256, ES384, ES512 | |
/// | OKP: Ed25519 | EdDSA, also written `Ed25519` | |
///
/// Each key has one algorithm, so a token can't choose another. Keys for encryption and keys of
/// other types are ignored.
public struct JWTKeySet: Sendable {
  /// A token without a key id is tried with each.
  private static let keysMax: Int = 100

  private(set) var keys: [VerificationKey] = []
  /// A sentence for each key that was skipped as unusable, and one if no key is left.
  package private(set) var faults: [String] = []
  /// What errors call it.
  let name: String

  /// Reads a key set from its text.
  /// - Throws: ``JWTError/Code/keySet`` if a key is invalid, private or symmetric, if there are
  ///   more than 100, or if none is a signing key.
  public init(json: String) throws(JWTError) {
    try self.init(json: Array(json.utf8), name: "the key set")
  }

  /// Reads a key set from a file, and blocks meanwhile.
  /// - Throws: ``JWTError/Code/keySet`` if the file can't be read, or as ``init(json:)`` does.
  public init(file path: String) throws(JWTError) {
    let contents: Data
    do { contents = try Data(contentsOf: URL(filePath: path)) } catch {
      throw JWTError(.keySet, "\(path) can't be read: \(error)")
    }
    try self.init(json: Array(contents), name: path)
  }

  package init(json: [UInt8], name: String) throws(JWTError) {
    try self.init(usableKeysIn: json, name: name)
    if let fault = faults.first { throw JWTError(.keySet, fault) }
  }

  /// For a set that replaces another, where a refusal would keep removed keys valid.
  package init(usableKeysIn json: [UInt8], name: String) throws(JWTError) {
    self.name = name
    guard let entries = try? JOSEObject(json: json)?.value("keys", as: [JOSEObject].self) else {
      throw JWTError(
        .keySet, "\(name) must have an array \"keys\": save what the issuer's jwks_uri serves")
    }
    guard entries.count <= Self.keysMax else {
      throw JWTError(.keySet, "\(name) may have up to \(Self.keysMax) keys, not \(entries.count)")
    }
    for (index, entry) in entries.enumerated() {
      do throws(JWTError) { if let key = try Self.key(entry) { keys.append(key) } } catch {
        let label: String = entry.string("kid").map { "'\($0)'" } ?? "\(index + 1)"
        faults.append("\(name), key \(label): \(error)")
      }
    }
    if keys.isEmpty {
      let types: String = "RSA, EC (P-256, P-384, P-521) or OKP (Ed25519)"
      faults.append("\(name) has no signing key of the types \(types)")
    }
  }

  /// Whether it has each key of another set, so that the other's tokens stay valid.
  public func isSuperset(of other: JWTKeySet) -> Bool {
    other.keys.allSatisfy { keys.contains($0) }
  }

  /// Nil for a key that is for encryption or of an unknown type.
  private static func key(_ entry: JOSEObject) throws(JWTError) -> VerificationKey? {
    guard let family = entry.string("kty") else {
      throw JWTError(.keySet, "it must be an object with a string \"kty\"")
    }
    guard !entry.has("d"), family != "oct" else {
      throw JWTError(.keySet, "it is a secret key, and the file must have public keys only")
    }
    let kind: String = family == "RSA" ? family : "\(family) \(entry.string("crv") ?? "")"
    guard isForSignatures(entry), let type = SignatureAlgorithm.KeyType(rawValue: kind) else {
      return nil
    }
    let possible: [SignatureAlgorithm] = SignatureAlgorithm.allCases.filter { $0.keyType == type }
    let given: String = entry.string("alg") ?? possible[0].rawValue
    guard let algorithm = SignatureAlgorithm(name: given), algorithm.keyType == type else {
      let names: String = possible.map(\.rawValue).joined(separator: ", ")
      throw JWTError(
        .keySet, "\"alg\" of a key of type \(kind) must be one of \(names), not \(given)")
    }
    let members: [String] = type == .rsa ? ["n", "e"] : type == .ed25519 ? ["x"] : ["x", "y"]
    var numbers: [[UInt8]] = []
    for member in members {
      guard let text = entry.string(member), !text.isEmpty else {
        throw JWTError(.keySet, "a key of type \(kind) must have a string \"\(member)\"")
      }
      if let number = Base64URL.decode(text.utf8) { numbers.append(number) }
    }
    guard numbers.count == members.count,
      let key = VerificationKey(id: entry.string("kid"), algorithm: algorithm, numbers: numbers)
    else {
      let size: String = type == .rsa ? " of 2048 bits or more" : ""
      throw JWTError(.keySet, "it is no valid public key\(size) for \(algorithm.rawValue)")
    }
    return key
  }

  private static func isForSignatures(_ entry: JOSEObject) -> Bool {
    if let use = entry.string("use"), use != "sig" { return false }
    if entry.has("key_ops"), !entry.strings("key_ops").contains("verify") { return false }
    let algorithm: String = entry.string("alg") ?? ""
    return !["RSA-OAEP", "RSA1_5", "ECDH-ES"].contains { algorithm.hasPrefix($0) }
  }
}
