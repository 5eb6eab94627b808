import AloftTLSSession
import COpenSSL

/// Certificates and rules for encrypted connections: TLS 1.3 only, certificates of both sides that
/// one of the given authorities has issued, and the protocol "aloft/1".
///
/// Host names aren't checked: nodes move between addresses, and the handshake inside, which is
/// bound to the encrypted connection, requires the cluster's key.
@safe
package final class ClusterTLSContext {
  static let label = "EXPORTER-aloft-link"
  static let protocolName = Array("aloft/1".utf8)

  private let context: OpaquePointer
  private let room = ClusterTLSSession.Room()

  /// - Parameter asksAlways: false for the client listener, whose clients present a token instead,
  ///   and for these clients, which need no certificate of their own.
  package init(_ options: TLSOptions, asksAlways: Bool = true) throws(LinkError) {
    OpenSSLStart.once
    guard let made = unsafe SSL_CTX_new(TLS_method()) else {
      throw LinkError("TLS is not available: \(OpenSSLProblem.last())")
    }
    unsafe context = unsafe made
    guard unsafe aloft__ssl_only_1_3(unsafe made) == 1 else {
      throw LinkError(
        "OpenSSL doesn't support TLS 1.3")
    }
    unsafe aloft__ssl_modes(made)
    // No resumption: certificates are presented on each connection.
    _ = unsafe SSL_CTX_set_num_tickets(made, 0)
    let asks = asksAlways ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0
    unsafe SSL_CTX_set_verify(made, SSL_VERIFY_PEER | asks, nil)
    let wire = [UInt8(Self.protocolName.count)] + Self.protocolName
    guard unsafe SSL_CTX_set_alpn_protos(made, wire, UInt32(wire.count)) == 0 else {
      throw LinkError("no ALPN here")
    }
    unsafe SSL_CTX_set_alpn_select_cb(made, selectProtocol, nil)
    if asksAlways || !options.certificate.isEmpty { try unsafe Self.load(options, into: made) }
    try unsafe Self.loadAuthorities(options, into: made)
  }

  deinit { unsafe SSL_CTX_free(context) }

  private static func load(
    _ options: TLSOptions, into context: OpaquePointer
  ) throws(LinkError) {
    let own = try read { () throws(CertificateError) in
      try Certificate.all(in: options.certificate, "the certificate")
    }
    guard own[0].use({ unsafe SSL_CTX_use_certificate(context, $0) }) == 1 else {
      throw LinkError("the certificate can't be used: \(OpenSSLProblem.last())")
    }
    let isChained = own.dropFirst().allSatisfy {
      $0.use { unsafe aloft__ssl_add_chain(context, $0) } == 1
    }
    guard isChained else {
      throw LinkError("the certificate's chain can't be used: \(OpenSSLProblem.last())")
    }
    let key = try read { () throws(CertificateError) in
      try PrivateKey.first(in: options.privateKey)
    }
    guard key.use({ unsafe SSL_CTX_use_PrivateKey(context, $0) }) == 1,
      unsafe SSL_CTX_check_private_key(context) == 1
    else { throw LinkError("the private key doesn't match the certificate") }
  }

  private static func loadAuthorities(
    _ options: TLSOptions, into context: OpaquePointer
  ) throws(LinkError) {
    let authorities = try read { () throws(CertificateError) in
      try Certificate.all(in: options.authorities, "the authorities' file")
    }
    let store = unsafe SSL_CTX_get_cert_store(context)
    let isStored = authorities.allSatisfy {
      $0.use { unsafe X509_STORE_add_cert(store, $0) } == 1
    }
    guard isStored else {
      throw LinkError("an authority's certificate can't be used: \(OpenSSLProblem.last())")
    }
    // A configured authority is trusted even if another one that isn't configured has issued its
    // certificate.
    _ = unsafe X509_VERIFY_PARAM_set_flags(
      SSL_CTX_get0_param(context), UInt(X509_V_FLAG_PARTIAL_CHAIN))
  }

  private static func read<Value>(
    _ body: () throws(CertificateError) -> Value
  ) throws(LinkError) -> Value {
    do throws(CertificateError) {
      return try body()
    } catch {
      throw LinkError(error.description)
    }
  }

  package func makeSession(isServer: Bool) -> ClusterTLSSession? {
    let session = unsafe TLSSession(
      context, of: self, with: .node, isServer: isServer, room.output)
    return session.map { ClusterTLSSession($0, room) }
  }

  /// What both sides of an encrypted connection know, and nobody else (RFC 8446, 7.5).
  static func binding(of session: TLSSession) -> [UInt8]? {
    var binding = [UInt8](repeating: 0, count: 32)
    let made = session.use {
      unsafe SSL_export_keying_material(
        $0, &binding, binding.count, label, label.utf8.count, nil, 0, 0)
    }
    return made == 1 ? binding : nil
  }
}

/// Selects the protocol on the server's side: ours or none.
private func selectProtocol(
  _: OpaquePointer?, _ chosen: UnsafeMutablePointer<UnsafePointer<UInt8>?>?,
  _ chosenLength: UnsafeMutablePointer<UInt8>?, _ offered: UnsafePointer<UInt8>?,
  _ offeredLength: UInt32, _: UnsafeMutableRawPointer?
) -> Int32 {
  unsafe ApplicationProtocol.choose(
    [ClusterTLSContext.protocolName], chosen, chosenLength, from: offered, offeredLength)
}
