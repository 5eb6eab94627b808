import Aloft
import AloftC
import AloftEngine
import AloftTLS
public import CAloft

// `aloft_tls.h` is the manual of all of these.

@c @implementation
public func aloft_tls_server(
  _ options: UnsafePointer<aloft_tls_server_options>!, _ tls: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  completing {
    guard let tls = unsafe tls else { throw AloftError.null("tls") }
    let given = unsafe try read(required: options, "options", or: aloft_tls_server_options())
    let certificates = unsafe try readCertificates(given.certificates, given.certificates_count)
    let server = unsafe try TLSServer(certificates, TLSServer.Options(given))
    unsafe tls.pointee = SecurityHandle(.tls(server), server: server).handOut()
  }
}

extension TLSServer.Options {
  fileprivate init(_ given: aloft_tls_server_options) throws(AloftError) {
    self.init()
    let flags = unsafe given.flags
    guard flags & ~UInt32(ALOFT_TLS_ANONYMOUS_CLIENTS) == 0 else {
      throw AloftError(
        ALOFT_EINVAL, "flags must be 0 or ALOFT_TLS_ANONYMOUS_CLIENTS, not \(flags)")
    }
    allowsAnonymousClients = flags != 0
    versionMin = unsafe try given.version_min.version()
    protocols = unsafe try readTexts(given.protocols, given.protocols_count, "protocols")
    clientAuthorities = unsafe try readAuthorities(
      given.client_authorities_file, "client_authorities_file")
    let (timeout, most) = unsafe (given.handshake_timeout_ms, given.handshakes_max)
    if timeout != 0 { handshakeTimeout = .milliseconds(timeout) }
    if most != 0 { handshakesMax = Int(most) }
    ticketSecret = unsafe try readMemory(
      given.ticket_secret, given.ticket_secret_length, "ticket_secret")
    let lifetime = unsafe given.ticket_lifetime_s
    if lifetime != 0 { ticketLifetime = .seconds(lifetime) }
    guard unsafe given.on_refused != nil else { return }
    let refused = unsafe try Callback(given.on_refused, given.context, "on_refused")
    onRefused = { address, reason in
      unsafe refused.function(address?.description ?? "", reason, refused.context)
    }
  }
}

@c @implementation
public func aloft_tls_client(
  _ options: UnsafePointer<aloft_tls_client_options>!, _ tls: UnsafeMutablePointer<OpaquePointer?>!
) -> Int32 {
  completing {
    guard let tls = unsafe tls else { throw AloftError.null("tls") }
    let given = unsafe try read(options, or: aloft_tls_client_options())
    var options = TLSClient.Options()
    if let authorities = unsafe try readAuthorities(given.authorities_file, "authorities_file") {
      options.authorities = authorities
    }
    if let certificate = unsafe given.certificate {
      options.certificate = unsafe try readCertificate(certificate)
    }
    options.serverName = unsafe try text(given.server_name, "server_name")
    options.protocols = unsafe try readTexts(given.protocols, given.protocols_count, "protocols")
    options.versionMin = unsafe try given.version_min.version()
    unsafe tls.pointee = SecurityHandle(.tls(try TLSClient(options))).handOut()
  }
}

@c @implementation
public func aloft_tls_replace(
  _ tls: OpaquePointer!, _ certificates: UnsafePointer<aloft_tls_certificate>!, _ count: UInt32
) -> Int32 {
  unsafe SecurityHandle.with(tls) { tls in
    guard let server = tls.server as? TLSServer else {
      throw AloftError(ALOFT_EINVAL, "tls is a client's: make a new one by aloft_tls_client")
    }
    try server.replace(unsafe readCertificates(certificates, count))
  }
}

@c @implementation
public func aloft_tls_destroy(_ tls: OpaquePointer!) -> Int32 {
  unsafe SecurityHandle.destroy(tls)
}

// MARK: Connections

@c @implementation
public func aloft_tls_details_get(
  _ connection: aloft_connection, _ details: UnsafeMutablePointer<aloft_tls_details>!
) -> Int32 {
  onLoop(of: connection, isQuery: true) { _, id in
    let agreed = try TLSDetails.of(id)
    var found = aloft_tls_details()
    found.is_resumed = agreed.isResumed ? 1 : 0
    copy(agreed.version, to: &found.version)
    copy(agreed.cipher, to: &found.cipher)
    copy(agreed.applicationProtocol, to: &found.protocol)
    copy(agreed.serverName, to: &found.server_name)
    copy(agreed.peerCertificate?.subject, to: &found.peer_subject)
    unsafe try write(found, to: details, "details")
    return ALOFT_OK
  }
}

@c @implementation
public func aloft_tls_peer_certificate(
  _ connection: aloft_connection, _ der: UnsafeMutableRawPointer!, _ size: Int
) -> Int64 {
  onLoop(of: connection, isQuery: true) { _, id in
    let bytes = try TLSDetails.of(id).peerCertificate?.der ?? []
    guard size > 0, bytes.count <= size else { return bytes.count }
    guard let der = unsafe der else { throw AloftError.null("der") }
    unsafe bytes.withUnsafeBytes { source in
      if let start = source.baseAddress {
        unsafe der.copyMemory(from: start, byteCount: source.count)
      }
    }
    return bytes.count
  }
}

extension TLSDetails {
  fileprivate static func of(_ id: ConnectionID) throws(AloftError) -> TLSDetails {
    guard let details = Connection(id).tls else {
      throw AloftError(ALOFT_ENOENT, "the connection is not encrypted")
    }
    return details
  }
}

/// Fills an array of C with as much of a text as it has room for, and zeroes.
private func copy<Characters: BitwiseCopyable>(_ text: String?, to array: inout Characters) {
  unsafe withUnsafeMutableBytes(of: &array) { target in
    unsafe target.initializeMemory(as: UInt8.self, repeating: 0)
    unsafe target.dropLast().copyBytes(from: (text ?? "").utf8.prefix(target.count - 1))
  }
}
