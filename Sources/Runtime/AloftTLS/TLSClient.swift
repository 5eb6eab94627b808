public import Aloft
internal import AloftEngine
import AloftSystem
internal import AloftTLSSession
internal import COpenSSL
import Synchronization

/// Encrypts the connections that a program opens, and verifies whom they reach.
///
/// ```swift
/// var options = ConnectionOptions()
/// options.security = .tls(try TLSClient())
/// let address = SocketAddress("example.org", 443)
/// try await runtime.withConnection(to: address, options: options) { connection in ... }
/// ```
/// A server has to show a certificate that is valid now, that a trusted authority has signed, and
/// that is for the host that was connected to. If it doesn't, `connect` throws, and the message
/// names the reason. Later connections to the same name resume the session of an earlier one, which
/// saves most of a handshake. **Threads**: any.
public final class TLSClient: Sendable {
  /// What it asks of servers.
  public struct Options: Sendable {
    /// The lowest version of TLS.
    public var versionMin = TLSVersion.v1_2
    /// Application protocols (ALPN) that are offered, the preferred one first.
    public var protocols: [String] = []
    /// The authorities that may have signed a server's certificate.
    public var authorities = TLSAuthorities.system
    /// Shown to servers that ask for one.
    public var certificate: TLSCertificate?
    /// The name or IP address that a server's certificate must have. Nil for the host that is
    /// connected to; a connection to a Unix-domain socket needs one.
    public var serverName: String?
    /// For a handshake, if `ConnectionOptions.connectTimeout`, which includes it, is nil.
    public var handshakeTimeout: Duration = .seconds(10)
    /// For tests of key updates.
    package var recordsPerKey = TLSSession.recordsMax

    public init() {}
  }

  let security: ConnectionSecurity

  /// - Throws: `invalidOption`.
  public init(_ options: Options = .init()) throws(AloftError) {
    let timeout = try options.handshakeTimeout.checkedMilliseconds("handshakeTimeout")
    let context = try TLSClientContext(options)
    let given = options.serverName
    security = ConnectionSecurity(side: .client, handshakeTimeout: timeout, handshakesMax: .max) {
      (host, output) throws(AloftError) in
      guard let name = given ?? host else {
        throw AloftError(
          .invalidOption,
          "TLS to a Unix-domain socket needs TLSClient.Options.serverName, the name in the "
            + "server's certificate")
      }
      let session = try context.makeSession(with: .server(name), output)
      try context.expect(name, session)
      return session
    }
  }
}

/// The client's side in OpenSSL, and the sessions that can be resumed.
final class TLSClientContext: TLSContext, @unchecked Sendable {
  // @unchecked: as TLSContext; what changes has a lock.
  /// By the server's name; the newest last.
  private let sessions = Mutex<[String: [Session]]>([:])
  private static let namesMax = 256
  private static let sessionsPerName = 4

  @safe
  private final class Session: @unchecked Sendable {
    // @unchecked: OpenSSL counts references by atomic operations.
    let pointer: OpaquePointer
    init(_ pointer: OpaquePointer) { unsafe self.pointer = unsafe pointer }
    deinit { unsafe SSL_SESSION_free(pointer) }
  }

  init(_ options: TLSClient.Options) throws(AloftError) {
    let protocols = try Self.wireForm(options.protocols)
    try super.init(
      versionMin: options.versionMin, isClient: true, recordsPerKey: options.recordsPerKey)
    try trust(options.authorities)
    use { context in
      unsafe SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nil)
      unsafe SSL_CTX_sess_set_new_cb(context, keepSession)
      if !protocols.isEmpty {
        _ = unsafe SSL_CTX_set_alpn_protos(context, protocols, UInt32(protocols.count))
      }
    }
    certificate = options.certificate
  }

  private var certificate: TLSCertificate?

  /// Has a connection accept this server alone, by the session of an earlier one if there is any.
  func expect(_ name: String, _ session: TLSSession) throws(AloftError) {
    // A scope is no part of an address in a certificate, and a dot at the end none of a name.
    let literal = String(name.prefix { $0 != "%" })
    let host = name.hasSuffix(".") ? String(name.dropLast()) : name
    let isGood = session.use { ssl in
      if isAddress(literal) {
        return unsafe X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), literal) == 1
      }
      unsafe SSL_set_hostflags(ssl, UInt32(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS))
      return unsafe SSL_set1_host(ssl, host) == 1 && aloft__ssl_tell_name(ssl, host) == 1
    }
    guard isGood else {
      throw AloftError(.invalidOption, "\(name) can't be the name in a server's certificate")
    }
    if let certificate, !session.use({ unsafe certificate.show(on: $0) }) {
      throw AloftError(
        .invalidOption, "the client's certificate can't be used: \(OpenSSLProblem.last())")
    }
    guard let earlier = takeSession(name) else { return }
    _ = session.use { unsafe SSL_set_session($0, earlier.pointer) }
    withExtendedLifetime(earlier) {}
  }

  private func isAddress(_ text: String) -> Bool {
    var bytes = in6_addr()
    return unsafe inet_pton(AF_INET, text, &bytes) == 1 || inet_pton(AF_INET6, text, &bytes) == 1
  }

  /// A ticket of TLS 1.3 is for one use, so that nobody on the way sees two connections to belong
  /// together (RFC 8446, C.4).
  private func takeSession(_ name: String) -> Session? {
    sessions.withLock { sessions in
      guard let last = sessions[name]?.last else { return nil }
      if unsafe SSL_SESSION_get_protocol_version(last.pointer) == TLS1_3_VERSION {
        sessions[name]?.removeLast()
      }
      return last
    }
  }

  fileprivate func keep(_ pointer: OpaquePointer, for name: String) {
    let session = unsafe Session(pointer)
    sessions.withLock { sessions in
      if sessions[name] == nil, sessions.count >= Self.namesMax, let any = sessions.keys.first {
        sessions[any] = nil
      }
      var own = sessions[name] ?? []
      if own.count == Self.sessionsPerName { own.removeFirst() }
      sessions[name] = own + [session]
    }
  }
}

/// Takes the reference over if it answers 1.
private func keepSession(_ ssl: OpaquePointer?, _ kept: OpaquePointer?) -> Int32 {
  guard let kept = unsafe kept, let session = unsafe TLSSession.of(ssl),
    let name = session.peer.name, let context = session.owner as? TLSClientContext
  else { return 0 }
  unsafe context.keep(kept, for: name)
  return 1
}
