import COpenSSL

/// One public key with one algorithm, in OpenSSL. Each call leaves the thread's error queue as it
/// was, because a TLS connection on that thread would take a leftover for its own failure.
///
/// Threads may share it: the key never changes, and each verification has a context of its own
/// (openssl-threads(7)).
@safe final class VerificationKey: Equatable, @unchecked Sendable {
  /// Keeps `exit` from cleaning OpenSSL up under other threads. Only the first call can ask for it.
  private static let initialization: Void = {
    _ = OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil)
  }()

  /// From the minimum of RFC 7518 to the maximum of OpenSSL.
  private static let modulusBits: ClosedRange<Int> = 2_048...16_384
  /// OpenSSL's limit beside a large modulus.
  private static let exponentBytesMax: Int = 8

  let id: String?
  let algorithm: SignatureAlgorithm
  private let key: OpaquePointer
  /// The length of each of its signatures in a token.
  private let signatureBytes: Int

  /// Nil if the numbers can't be a key's, such as a point that is not on its curve.
  /// - Parameter numbers: `n` and `e`, or `x` and `y`, or `x` alone.
  init?(id: String?, algorithm: SignatureAlgorithm, numbers: [[UInt8]]) {
    Self.initialization
    ERR_set_mark()
    defer { ERR_pop_to_mark() }
    let made: OpaquePointer?
    let bytes: Int
    switch algorithm.keyType {
    case .rsa:
      let digits: [[UInt8]] = numbers.map { Array($0.drop { $0 == 0 }) }
      unsafe (made, bytes) = (Self.rsa(modulus: digits[0], exponent: digits[1]), digits[0].count)
    case .p256: unsafe (made, bytes) = (Self.ec("P-256", numbers, bytes: 32), 64)
    case .p384: unsafe (made, bytes) = (Self.ec("P-384", numbers, bytes: 48), 96)
    case .p521: unsafe (made, bytes) = (Self.ec("P-521", numbers, bytes: 66), 132)
    case .ed25519:
      unsafe made = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nil, numbers[0], numbers[0].count)
      bytes = 64
    }
    guard let key = unsafe made else { return nil }
    self.id = id
    self.algorithm = algorithm
    signatureBytes = bytes
    unsafe self.key = key
  }

  private static func rsa(modulus: [UInt8], exponent: [UInt8]) -> OpaquePointer? {
    let bits: Int = modulus.count * 8 - (modulus.first?.leadingZeroBitCount ?? 0)
    // OpenSSL takes the exponent 1, with which anybody can sign.
    guard modulusBits.contains(bits), exponent.count <= exponentBytesMax, exponent != [1],
      modulus.last?.isMultiple(of: 2) == false, exponent.last?.isMultiple(of: 2) == false
    else { return nil }
    return unsafe aloft__rsa_key(modulus, Int32(modulus.count), exponent, Int32(exponent.count))
  }

  private static func ec(_ curve: String, _ coordinates: [[UInt8]], bytes: Int) -> OpaquePointer? {
    var point: [UInt8] = [UInt8(POINT_CONVERSION_UNCOMPRESSED.rawValue)]
    for coordinate in coordinates {
      guard coordinate.count <= bytes else { return nil }
      // Some issuers leave out the leading zeros that RFC 7518 demands.
      point += [UInt8](repeating: 0, count: bytes - coordinate.count) + coordinate
    }
    return unsafe aloft__ec_key(curve, point, point.count)
  }

  deinit { unsafe EVP_PKEY_free(key) }

  static func == (left: VerificationKey, right: VerificationKey) -> Bool {
    guard left.id == right.id, left.algorithm == right.algorithm else { return false }
    ERR_set_mark()
    defer { ERR_pop_to_mark() }
    return unsafe EVP_PKEY_eq(left.key, right.key) == 1
  }

  func isValid(_ signature: [UInt8], for message: [UInt8]) -> Bool {
    guard signature.count == signatureBytes else { return false }
    ERR_set_mark()
    defer { ERR_pop_to_mark() }
    guard let context = unsafe EVP_MD_CTX_new() else { return false }
    defer { unsafe EVP_MD_CTX_free(context) }
    // It belongs to `context`.
    var options: OpaquePointer?
    guard unsafe EVP_DigestVerifyInit(context, &options, digest, nil, key) == 1 else {
      return false
    }
    if algorithm.isPSS {
      guard unsafe EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) > 0,
        unsafe EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST) > 0
      else { return false }
    }
    if algorithm.isECDSA {
      // A token has R and S side by side (RFC 7518, section 3.4).
      let half = Int32(signature.count / 2)
      return unsafe aloft__ecdsa_verify(context, signature, half, message, message.count) == 1
    }
    return unsafe EVP_DigestVerify(context, signature, signature.count, message, message.count) == 1
  }

  private var digest: OpaquePointer? {
    switch algorithm {
    case .rs256, .ps256, .es256: unsafe EVP_sha256()
    case .rs384, .ps384, .es384: unsafe EVP_sha384()
    case .rs512, .ps512, .es512: unsafe EVP_sha512()
    case .edDSA: nil
    }
  }
}
