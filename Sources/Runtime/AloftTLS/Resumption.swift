internal import AloftEngine
internal import AloftTLSSession
internal import COpenSSL

/// Which sessions a server resumes. A resumed handshake checks no certificate, so it must admit
/// nobody whom a full one would refuse.
enum Resumption {
  /// How long after its full handshake a session can be resumed, however often its ticket is
  /// renewed (RFC 8446, 4.6.1).
  static let secondsMax: Int = 604_800

  /// A digest of what a server demands of clients. OpenSSL resumes only sessions that began with
  /// the same one (SSL_CTX_set_session_id_context(3)).
  static func context(for options: TLSServer.Options) throws(AloftError) -> [UInt8] {
    var demands: [UInt8] = Array("aloft".utf8)
    if let authorities = options.clientAuthorities {
      demands.append(options.allowsAnonymousClients ? 1 : 2)
      // None for the system's. The order of a file's certificates means nothing.
      let digests: [[UInt8]] = try (authorities.certificates ?? []).map(digest(of:))
      demands += Set(digests).sorted { $0.lexicographicallyPrecedes($1) }.joined()
    }
    var context = [UInt8](repeating: 0, count: 32)
    guard unsafe EVP_Digest(demands, demands.count, &context, nil, EVP_sha256(), nil) == 1 else {
      throw .noMemory
    }
    return context
  }

  private static func digest(of certificate: Certificate) throws(AloftError) -> [UInt8] {
    var digest = [UInt8](repeating: 0, count: 32)
    guard certificate.use({ unsafe X509_digest($0, EVP_sha256(), &digest, nil) }) == 1 else {
      throw .noMemory
    }
    return digest
  }

  /// Writes a deadline into a new session: `secondsMax` from `now`, or when the first certificate
  /// of the client's chain expires. A resumed session keeps its own. Returns false on failure.
  static func setDeadline(of ssl: OpaquePointer, now: Int) -> Bool {
    guard unsafe SSL_session_reused(ssl) == 0 else { return true }
    let seconds = unsafe aloft__ssl_chain_seconds_left(ssl, Int64(secondsMax))
    var deadline: Int64 = (Int64(now) + seconds).bigEndian
    return unsafe SSL_SESSION_set1_ticket_appdata(SSL_get_session(ssl), &deadline, 8) == 1
  }

  /// What becomes of a client's ticket (SSL_CTX_set_session_ticket_cb(3)). One that is ignored
  /// leads to a full handshake.
  static func verdict(
    on session: OpaquePointer?, status: SSL_TICKET_STATUS, now: Int
  ) -> SSL_TICKET_RETURN {
    var data: UnsafeMutableRawPointer?
    var length: Int = 0
    guard status == SSL_TICKET_SUCCESS || status == SSL_TICKET_SUCCESS_RENEW,
      unsafe SSL_SESSION_get0_ticket_appdata(session, &data, &length) == 1, length == 8,
      let deadline = unsafe data?.loadUnaligned(as: Int64.self), now < Int64(bigEndian: deadline)
    else { return SSL_TICKET_RETURN_IGNORE_RENEW }
    return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW
  }
}
