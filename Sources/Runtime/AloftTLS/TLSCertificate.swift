public import AloftAtomics
internal import AloftSystem
internal import AloftTLSSession
internal import COpenSSL

/// A certificate with its private key, and the certificates between it and an authority.
///
/// Files are read as people save them: in PEM, with any line ends, the chain in any order, and the
/// key in a file of its own or in the same. Anything else is refused with the reason.
public struct TLSCertificate: Sendable {
  let certificate: Certificate
  let chain: [Certificate]
  let key: PrivateKey

  /// Reads files, now: `fullchain.pem` and `privkey.pem`, as ACME clients write them.
  ///
  /// - Parameters:
  ///   - file: the certificate, and the chain if it has one.
  ///   - keyFile: the private key; nil if it is in `file`, too.
  ///   - passphrase: of an encrypted key.
  /// - Throws: `invalidOption`, whose message names the file and what is wrong with it.
  public init(
    file: String, keyFile: String? = nil, passphrase: String? = nil
  ) throws(AloftError) {
    let pem = try TLSAuthorities.read(file)
    let keyPEM = try keyFile.map { path throws(AloftError) in try TLSAuthorities.read(path) }
    try self.init(pem, file, key: keyPEM ?? pem, keyFile ?? file, passphrase)
  }

  /// The same from memory.
  public init(
    pem: [UInt8], keyPEM: [UInt8]? = nil, passphrase: String? = nil
  ) throws(AloftError) {
    try self.init(
      pem, "the certificate", key: keyPEM ?? pem, "the private key", passphrase)
  }

  private init(
    _ pem: [UInt8], _ name: String, key keyPEM: [UInt8], _ keyName: String, _ passphrase: String?
  ) throws(AloftError) {
    let found = try readingPEM { () throws(CertificateError) in
      try Certificate.all(in: pem, name)
    }
    let key = try readingPEM { () throws(CertificateError) in
      try PrivateKey.first(
        in: keyPEM, keyName, file: keyName, passphrase: passphrase,
        remedy: ": give its passphrase, or decrypt it")
    }
    defer { ERR_clear_error() }
    let matching = found.filter { certificate in
      certificate.use { x in key.use { unsafe X509_check_private_key(x, $0) } } == 1
    }
    guard let own = Self.best(of: matching) else {
      throw AloftError(
        .invalidOption,
        "the private key in \(keyName) doesn't match \(found.count == 1 ? "the" : "any") "
          + "certificate in \(name)")
    }
    certificate = own
    chain = Self.chain(from: own, in: found)
    self.key = key
  }

  /// In the order in which TLS wants them, without the last, which the peer has to have.
  private static func chain(from own: Certificate, in found: [Certificate]) -> [Certificate] {
    var (chain, last, rest) = ([Certificate](), own, found)
    while !isIssued(last, by: last) {
      rest.removeAll { $0 === last }
      guard let next = best(of: rest.filter { isIssued(last, by: $0) }) else { break }
      if !isIssued(next, by: next) { chain.append(next) }
      last = next
    }
    return chain
  }

  /// Of certificates for one key, whatever their order: one that is valid now; then a cross-signed
  /// one, which leads on to another root; then the one that lasts longest.
  private static func best(of certificates: [Certificate]) -> Certificate? {
    func rank(_ certificate: Certificate) -> (Int, Int, Int64) {
      let left = certificate.use { unsafe aloft__x509_seconds_left($0) }
      let hasBegun = certificate.use { unsafe X509_cmp_current_time(X509_get0_notBefore($0)) } < 0
      return (hasBegun && left > 0 ? 1 : 0, isIssued(certificate, by: certificate) ? 0 : 1, left)
    }
    return certificates.max { rank($0) < rank($1) }
  }

  private static func isIssued(_ certificate: Certificate, by issuer: Certificate) -> Bool {
    issuer.use { above in certificate.use { unsafe X509_check_issued(above, $0) } } == X509_V_OK
  }

  /// Whether it is for a host: by that very name, or also by a wildcard.
  func isFor(_ host: UnsafePointer<CChar>, exactly: Bool) -> Bool {
    let flags = UInt32(exactly ? X509_CHECK_FLAG_NO_WILDCARDS : 0)
    return certificate.use { unsafe X509_check_host($0, host, 0, flags, nil) } == 1
  }

  /// Has a connection show it; false if OpenSSL refuses it.
  func show(on ssl: OpaquePointer) -> Bool {
    certificate.use { own in
      key.use { key in
        unsafe Self.withPointers(chain[...], []) { above in
          var above = unsafe above
          return unsafe aloft__ssl_use(ssl, own, key, &above, Int32(above.count)) == 1
        }
      }
    }
  }

  @safe
  private static func withPointers<Value>(
    _ rest: ArraySlice<Certificate>, _ pointers: [OpaquePointer?],
    _ body: ([OpaquePointer?]) -> Value
  ) -> Value {
    guard let first = rest.first else { return unsafe body(pointers) }
    return first.use { unsafe withPointers(rest.dropFirst(), pointers + [$0], body) }
  }
}

/// The authorities whose certificates are trusted.
public struct TLSAuthorities: Sendable {
  /// Nil for the system's.
  let certificates: [Certificate]?

  /// Those that the system trusts. OpenSSL finds them; the environment variables `SSL_CERT_FILE`
  /// and `SSL_CERT_DIR` name others.
  public static let system = TLSAuthorities(certificates: nil)

  private init(certificates: [Certificate]?) { self.certificates = certificates }

  /// Those of a PEM file, alone. A server's own certificate may be one of them.
  /// - Throws: `invalidOption`, whose message names the file and what is wrong with it.
  public init(file: String) throws(AloftError) {
    let pem = try Self.read(file)
    certificates = try readingPEM { () throws(CertificateError) in
      try Certificate.all(in: pem, file)
    }
  }

  /// The same from memory.
  public init(pem: [UInt8]) throws(AloftError) {
    certificates = try readingPEM { () throws(CertificateError) in
      try Certificate.all(in: pem, "the authorities' file")
    }
  }

  static func read(_ path: String) throws(AloftError) -> [UInt8] {
    do throws(TextFile.Problem) {
      return try TextFile.bytes(path)
    } catch {
      throw AloftError(.invalidOption, error.description)
    }
  }
}
