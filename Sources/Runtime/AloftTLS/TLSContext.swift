internal import AloftEngine
internal import AloftTLSSession
internal import COpenSSL

/// The lowest version of TLS that is accepted. The highest is 1.3.
public enum TLSVersion: Hashable, Sendable {
  /// TLS 1.2, which RFC 9325 still allows.
  case v1_2
  /// TLS 1.3.
  case v1_3
}

/// What the connections of one server, or of one client, share in OpenSSL.
@safe
class TLSContext: @unchecked Sendable {
  // @unchecked: set up before it is used; from then on OpenSSL reads it alone, and counts
  // references by atomic operations. Subclasses prove their own.
  private let context: OpaquePointer
  private let recordsPerKey: Int

  init(
    versionMin: TLSVersion, isClient: Bool, recordsPerKey: Int
  ) throws(AloftError) {
    OpenSSLStart.once
    let least = versionMin == .v1_2 ? TLS1_2_VERSION : TLS1_3_VERSION
    let method = unsafe isClient ? TLS_client_method() : TLS_server_method()
    guard let made = unsafe SSL_CTX_new(method) else {
      throw AloftError(.system, errno: 12, "TLS isn't available: \(OpenSSLProblem.last())")
    }
    unsafe context = unsafe made
    self.recordsPerKey = recordsPerKey
    guard unsafe aloft__ssl_versions(made, least) == 1 else {
      throw AloftError(
        .invalidOption, "OpenSSL is configured not to allow TLS \(versionMin == .v1_2 ? 1.2 : 1.3)")
    }
    unsafe aloft__ssl_modes(made)
    unsafe aloft__ssl_options(made)
    unsafe aloft__ssl_sessions(made, isClient ? 1 : 0)
  }

  deinit { unsafe SSL_CTX_free(context) }

  /// The pointer is valid during the call.
  @safe
  func use<Value>(_ body: (OpaquePointer) -> Value) -> Value {
    defer { withExtendedLifetime(self) {} }
    return unsafe body(context)
  }

  func makeSession(
    with peer: TLSPeer, _ output: SecureOutput
  ) throws(AloftError) -> TLSSession {
    let session = unsafe TLSSession(
      context, of: self, with: peer, isServer: peer.name == nil, recordsPerKey: recordsPerKey,
      output)
    guard let session else { throw .noMemory }
    return session
  }

  /// Has peers verified: by these authorities, or by those that the system trusts.
  func trust(_ authorities: TLSAuthorities) throws(AloftError) {
    guard let certificates = authorities.certificates else {
      guard unsafe SSL_CTX_set_default_verify_paths(context) == 1 else {
        throw AloftError(
          .invalidOption, "the system's trusted authorities can't be read: \(OpenSSLProblem.last())"
        )
      }
      return
    }
    let store = unsafe SSL_CTX_get_cert_store(context)
    for certificate in certificates {
      guard certificate.use({ unsafe X509_STORE_add_cert(store, $0) }) == 1 else {
        throw AloftError(
          .invalidOption, "an authority's certificate can't be used: \(OpenSSLProblem.last())")
      }
    }
    // What is named as an authority is one, also below another, and also a server's own.
    _ = unsafe X509_VERIFY_PARAM_set_flags(
      SSL_CTX_get0_param(context), UInt(X509_V_FLAG_PARTIAL_CHAIN))
  }

  /// Protocols as ALPN lists them: each with its length before it.
  static func wireForm(_ protocols: [String]) throws(AloftError) -> [UInt8] {
    var wire: [UInt8] = []
    for name in protocols {
      guard 1...255 ~= name.utf8.count else {
        throw AloftError(
          .invalidOption, "a protocol's name must have 1 to 255 bytes, not \(name.utf8.count)")
      }
      wire += [UInt8(name.utf8.count)] + Array(name.utf8)
    }
    return wire
  }
}

/// Calls what reads certificates and keys, whose errors then are those of the rest.
func readingPEM<Value>(
  _ body: () throws(CertificateError) -> Value
) throws(AloftError) -> Value {
  do throws(CertificateError) {
    return try body()
  } catch {
    throw AloftError(.invalidOption, error.description)
  }
}
