public import Aloft
public import AloftAtomics
internal import AloftEngine
import AloftSystem
internal import AloftTLSSession
internal import COpenSSL
import Synchronization

/// Encrypts the connections that a listener accepts.
///
/// ```swift
/// let tls = try TLSServer([TLSCertificate(file: "fullchain.pem", keyFile: "privkey.pem")])
/// var options = ConnectionOptions()
/// options.security = .tls(tls)
/// let listener = try await runtime.listen(on: address, options: options, handler: server)
/// ```
/// A handler's `opened` is called when the handshake is complete. One server may be used by any
/// number of listeners. **Threads**: any.
public final class TLSServer: Sendable {
  /// What it accepts.
  public struct Options: Sendable {
    /// The lowest version of TLS.
    public var versionMin = TLSVersion.v1_2
    /// Application protocols (ALPN), the preferred one first: `http/1.1` and, for old clients,
    /// `http/1.0`. A client that offers others alone is refused; one that offers none is not.
    /// Empty: clients' are ignored.
    public var protocols: [String] = []
    /// Authorities of clients' certificates. With them each client has to show a certificate, or
    /// may, if `allowsAnonymousClients` is set. Nil: no client is asked for one.
    public var clientAuthorities: TLSAuthorities?
    /// Whether a client that shows no certificate is accepted. One that shows a wrong one isn't.
    public var allowsAnonymousClients = false
    /// How long clients can resume a session by its ticket, from 1 second to 7 days. The key of the
    /// tickets is renewed as often, and the former one still opens them.
    public var ticketLifetime: Duration = .seconds(7_200)
    /// At least 32 random bytes, from which the keys of tickets are made. Servers with the same
    /// secret and the same options can resume each other's sessions. Nil: each server has random
    /// keys of its own.
    public var ticketSecret: [UInt8]? {
      get { hiddenTicketSecret }
      set { hiddenTicketSecret = newValue }
    }
    @Secret private var hiddenTicketSecret: [UInt8]? = nil
    /// A handshake that takes longer is ended.
    public var handshakeTimeout: Duration = .seconds(10)
    /// Handshakes that may be under way on one event loop. Further connections are reset, and the
    /// listener's handler is told by `refused`.
    public var handshakesMax = 4_096
    /// Called on an event loop for each client that was refused, with its address and the reason.
    /// Must not block.
    public var onRefused: (@Sendable (SocketAddress?, String) -> Void)?
    /// For tests of key updates.
    package var recordsPerKey = TLSSession.recordsMax
    /// For tests of the tickets' keys: seconds since the beginning of 1970.
    package var clock: @Sendable () -> Int = { time(nil) }

    public init() {}
  }

  let context: TLSServerContext
  let security: ConnectionSecurity

  /// - Parameter certificates: one or several. A client gets the one for the name that it asks for,
  ///   or else the first. Two for the same name may have keys of different kinds.
  /// - Throws: `invalidOption`.
  public init(_ certificates: [TLSCertificate], _ options: Options = .init()) throws(AloftError) {
    let timeout = try options.handshakeTimeout.checkedMilliseconds("handshakeTimeout")
    try AloftError.check(options.handshakesMax, 1...1 << 20, "handshakesMax")
    let context = try TLSServerContext(options)
    try context.replace(certificates)
    self.context = context
    security = ConnectionSecurity(
      side: .server, handshakeTimeout: timeout, handshakesMax: options.handshakesMax,
      refused: options.onRefused
    ) { (_, output) throws(AloftError) in
      try context.makeSession(with: .client, output)
    }
  }

  /// Shows other certificates from the next handshake on. Connections that are open stay, and
  /// clients can resume their sessions.
  /// - Throws: `invalidOption`; the old ones are used further then.
  public func replace(_ certificates: [TLSCertificate]) throws(AloftError) {
    try context.replace(certificates)
  }
}

extension ConnectionSecurity {
  /// TLS for a listener.
  public static func tls(_ server: TLSServer) -> Self { server.security }

  /// TLS for connections that are opened.
  public static func tls(_ client: TLSClient) -> Self { client.security }
}

extension AloftError {
  static let noMemory = AloftError(.system, errno: 12, "TLS: no memory")
}

extension Duration {
  func checkedMilliseconds(_ name: StaticString) throws(AloftError) -> UInt32 {
    try AloftError.check(self, .milliseconds(1) ... .seconds(86_400), name)
    return UInt32(milliseconds)
  }
}

/// The server's side in OpenSSL.
final class TLSServerContext: TLSContext, @unchecked Sendable {
  // @unchecked: as TLSContext; what changes has a lock.
  private let certificates = Mutex<[TLSCertificate]>([])
  fileprivate let protocols: [[UInt8]]
  fileprivate let tickets: TicketKeys
  fileprivate let clock: @Sendable () -> Int

  init(_ options: TLSServer.Options) throws(AloftError) {
    // RFC 8446, 4.6.1, has the maximum.
    try AloftError.check(
      options.ticketLifetime, .seconds(1) ... .seconds(604_800), "ticketLifetime")
    if let secret = options.ticketSecret, secret.count < 32 {
      throw AloftError(
        .invalidOption, "ticketSecret must have at least 32 random bytes, not \(secret.count)")
    }
    let lifetime = Int(options.ticketLifetime.components.seconds)
    tickets = TicketKeys(period: lifetime, secret: options.ticketSecret, clock: options.clock)
    clock = options.clock
    _ = try Self.wireForm(options.protocols)
    protocols = options.protocols.map { Array($0.utf8) }
    try super.init(
      versionMin: options.versionMin, isClient: false, recordsPerKey: options.recordsPerKey)
    let this = unsafe Unmanaged.passUnretained(self).toOpaque()
    guard use({ unsafe aloft__ssl_forward_secrecy($0) }) == 1 else { throw .noMemory }
    let demands = try Resumption.context(for: options)
    use { context in
      _ = unsafe SSL_CTX_set_session_id_context(context, demands, UInt32(demands.count))
      _ = unsafe SSL_CTX_set_session_ticket_cb(context, setDeadline, checkDeadline, this)
      _ = unsafe SSL_CTX_set_timeout(context, lifetime)
      _ = unsafe SSL_CTX_set_tlsext_ticket_key_evp_cb(context, useTicketKey)
      unsafe SSL_CTX_set_cert_cb(context, chooseCertificate, this)
      if !protocols.isEmpty { unsafe SSL_CTX_set_alpn_select_cb(context, chooseProtocol, this) }
    }
    guard let authorities = options.clientAuthorities else { return }
    try trust(authorities)
    let asks = options.allowsAnonymousClients ? 0 : SSL_VERIFY_FAIL_IF_NO_PEER_CERT
    use { context in
      unsafe SSL_CTX_set_verify(context, SSL_VERIFY_PEER | asks, nil)
      // Browsers offer what these have signed.
      for authority in authorities.certificates ?? [] {
        _ = authority.use { unsafe SSL_CTX_add_client_CA(context, $0) }
      }
    }
  }

  func replace(_ certificates: [TLSCertificate]) throws(AloftError) {
    guard !certificates.isEmpty else {
      throw AloftError(.invalidOption, "a TLS server needs at least one certificate")
    }
    // A key that is too short, for example, is to be told of now, and not to each client.
    guard let probe = use({ unsafe SSL_new($0) }) else { throw .noMemory }
    defer { unsafe SSL_free(probe) }
    for certificate in certificates {
      ERR_clear_error()
      guard unsafe certificate.show(on: probe) else {
        throw AloftError(
          .invalidOption, "the certificate can't be used: \(OpenSSLProblem.last())")
      }
    }
    self.certificates.withLock { $0 = certificates }
  }

  /// Those for the name that a client asks for, or else the first.
  fileprivate func show(on ssl: OpaquePointer) -> Bool {
    let all = certificates.withLock { $0 }
    var fitting = all.prefix(1)
    if all.count > 1, let name = unsafe SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name) {
      let named = all.filter { unsafe $0.isFor(name, exactly: false) }
      let exact = named.filter { unsafe $0.isFor(name, exactly: true) }
      if !named.isEmpty { fitting = (exact.isEmpty ? named : exact)[...] }
    }
    unsafe SSL_certs_clear(ssl)
    return fitting.allSatisfy { unsafe $0.show(on: ssl) }
  }
}

private func chooseCertificate(_ ssl: OpaquePointer?, _ server: UnsafeMutableRawPointer?) -> Int32 {
  guard let ssl = unsafe ssl, let server = unsafe server else { return 0 }
  let context = unsafe Unmanaged<TLSServerContext>.fromOpaque(server).takeUnretainedValue()
  return unsafe context.show(on: ssl) ? 1 : 0
}

private func setDeadline(_ ssl: OpaquePointer?, _ server: UnsafeMutableRawPointer?) -> Int32 {
  guard let ssl = unsafe ssl, let server = unsafe server else { return 0 }
  let context = unsafe Unmanaged<TLSServerContext>.fromOpaque(server).takeUnretainedValue()
  return unsafe Resumption.setDeadline(of: ssl, now: context.clock()) ? 1 : 0
}

private func checkDeadline(
  _: OpaquePointer?, _ session: OpaquePointer?, _: UnsafePointer<UInt8>?, _: Int,
  _ status: SSL_TICKET_STATUS, _ server: UnsafeMutableRawPointer?
) -> SSL_TICKET_RETURN {
  guard let server = unsafe server else { return SSL_TICKET_RETURN_ABORT }
  let context = unsafe Unmanaged<TLSServerContext>.fromOpaque(server).takeUnretainedValue()
  return unsafe Resumption.verdict(on: session, status: status, now: context.clock())
}

private func useTicketKey(
  _ ssl: OpaquePointer?, _ name: UnsafeMutablePointer<UInt8>?,
  _ vector: UnsafeMutablePointer<UInt8>?, _ cipher: OpaquePointer?,
  _ authentication: OpaquePointer?, _ isNew: Int32
) -> Int32 {
  guard let server = unsafe TLSSession.of(ssl)?.owner as? TLSServerContext,
    let name = unsafe name, let vector = unsafe vector, let cipher = unsafe cipher,
    let authentication = unsafe authentication
  else { return -1 }
  return unsafe server.tickets.use(
    name, vector, cipher, authentication, isNew: isNew == 1,
    isVersion13: SSL_version(ssl) == TLS1_3_VERSION)
}

/// The first of the server's protocols that the client has, too.
private func chooseProtocol(
  _: OpaquePointer?, _ chosen: UnsafeMutablePointer<UnsafePointer<UInt8>?>?,
  _ chosenLength: UnsafeMutablePointer<UInt8>?, _ offered: UnsafePointer<UInt8>?,
  _ offeredLength: UInt32, _ server: UnsafeMutableRawPointer?
) -> Int32 {
  guard let server = unsafe server else { return SSL_TLSEXT_ERR_ALERT_FATAL }
  let context = unsafe Unmanaged<TLSServerContext>.fromOpaque(server).takeUnretainedValue()
  return unsafe ApplicationProtocol.choose(
    context.protocols, chosen, chosenLength, from: offered, offeredLength)
}
