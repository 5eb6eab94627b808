/// The asymmetric algorithms of RFC 7518, section 3.1, and RFC 8037.
enum SignatureAlgorithm: String, CaseIterable {
  case rs256 = "RS256"
  case rs384 = "RS384"
  case rs512 = "RS512"
  case ps256 = "PS256"
  case ps384 = "PS384"
  case ps512 = "PS512"
  case es256 = "ES256"
  case es384 = "ES384"
  case es512 = "ES512"
  case edDSA = "EdDSA"

  /// A key's `kty` and `crv`.
  enum KeyType: String {
    case rsa = "RSA"
    case p256 = "EC P-256"
    case p384 = "EC P-384"
    case p521 = "EC P-521"
    case ed25519 = "OKP Ed25519"
  }

  /// "Ed25519" is the newer name of EdDSA with that curve.
  init?(name: String) { self.init(rawValue: name == "Ed25519" ? "EdDSA" : name) }

  var keyType: KeyType {
    switch self {
    case .rs256, .rs384, .rs512, .ps256, .ps384, .ps512: .rsa
    case .es256: .p256
    case .es384: .p384
    case .es512: .p521
    case .edDSA: .ed25519
    }
  }

  var isPSS: Bool { self == .ps256 || self == .ps384 || self == .ps512 }
  var isECDSA: Bool { keyType != .rsa && keyType != .ed25519 }
}
