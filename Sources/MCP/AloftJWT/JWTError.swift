/// Why a token or a key set is invalid.
public struct JWTError: Error, Hashable, CustomStringConvertible {
  /// The check that has failed. Later versions may add codes.
  public struct Code: Hashable, Sendable, CustomStringConvertible {
    /// The code's name, which suits the label of a metric.
    public let description: String

    /// The key set can't be read, has an invalid or secret key, or has no signing key.
    public static let keySet = Code(description: "keySet")
    /// The text is no signed JWT, or its header demands an extension (`crit`).
    public static let malformed = Code(description: "malformed")
    /// No key has the token's `kid` and `alg`. The issuer may have rotated its keys.
    public static let key = Code(description: "key")
    /// The signature is wrong, or the claims lack the unique names and the types of RFC 7519.
    public static let signature = Code(description: "signature")
    /// The token names another issuer, or none.
    public static let issuer = Code(description: "issuer")
    /// The token was not issued for this audience.
    public static let audience = Code(description: "audience")
    /// The token has expired, is not valid yet, or has no expiration time.
    public static let time = Code(description: "time")
    /// A claim that the program needs is missing, or has another type.
    public static let claim = Code(description: "claim")
  }

  /// The check that has failed.
  public let code: Code
  /// The reason, for a log. Of a token it quotes only claims that a trusted key has signed.
  public let description: String

  package init(_ code: Code, _ description: String) {
    self.code = code
    self.description = description
  }
}
