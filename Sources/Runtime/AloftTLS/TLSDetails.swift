public import Aloft
internal import AloftEngine
package import AloftTLSSession
internal import COpenSSL

/// What the two ends of an encrypted connection have agreed upon.
public struct TLSDetails: Hashable, Sendable {
  /// `TLSv1.3` or `TLSv1.2`.
  public let version: String
  /// For example `TLS_AES_256_GCM_SHA384`.
  public let cipher: String
  /// The application protocol (ALPN); nil if none was agreed upon.
  public let applicationProtocol: String?
  /// The name for which the client has asked the server; nil if it named none.
  public let serverName: String?
  /// Whether an earlier session was resumed.
  public let isResumed: Bool
  /// The peer's certificate, which was verified; nil for a client that has shown none.
  public let peerCertificate: PeerCertificate?

  /// A certificate that the other side has shown.
  public struct PeerCertificate: Hashable, Sendable {
    /// To whom it was issued, as RFC 2253 writes it: `CN=alice,O=Example`.
    public let subject: String
    /// The certificate itself.
    public let der: [UInt8]
  }
}

extension Connection {
  /// The details of its encryption, from `opened` until `closed` returns; nil for a plain
  /// connection. On other threads than its loop's, see `remoteAddress`.
  public var tls: TLSDetails? {
    let id = ConnectionID(rawValue: rawValue)
    guard case .here(let loop) = LoopTable.whereabouts(of: id) else {
      return ConnectionPeer.find(self)?.tls
    }
    return (loop.records.channel(of: id) as? TLSSession)?.details as? TLSDetails
  }
}

extension AsyncConnection {
  /// The details of its encryption; nil for a plain connection, and once it has ended.
  public var tls: TLSDetails? {
    get async { await inspect { $0.tls } }
  }
}

extension ConnectionPeer {
  /// The details of the connection's encryption; nil for a plain connection.
  public var tls: TLSDetails? { security as? TLSDetails }
}

extension TLSSession: DescribedSecurity {
  package var details: any Sendable {
    let name: [UInt8] = applicationProtocol
    let agreed: TLSDetails = use { unsafe TLSDetails($0, name) }
    return agreed
  }
}

extension TLSDetails {
  fileprivate init(_ ssl: OpaquePointer, _ name: [UInt8]) {
    version = unsafe String(cString: SSL_get_version(ssl))
    let cipher = unsafe SSL_CIPHER_get_name(SSL_get_current_cipher(ssl))
    self.cipher = unsafe cipher.map { unsafe String(cString: $0) } ?? ""
    applicationProtocol = name.isEmpty ? nil : String(decoding: name, as: UTF8.self)
    serverName = unsafe SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name).map {
      unsafe String(cString: $0)
    }
    isResumed = unsafe SSL_session_reused(ssl) == 1
    peerCertificate = unsafe SSL_get0_peer_certificate(ssl).map { unsafe PeerCertificate($0) }
  }
}

extension TLSDetails.PeerCertificate {
  fileprivate init(_ certificate: OpaquePointer) {
    subject = unsafe Self.text { bio in
      _ = unsafe aloft__x509_subject(bio, certificate)
    }
    let count = unsafe i2d_X509(certificate, nil)
    var bytes = [UInt8](repeating: 0, count: max(0, Int(count)))
    _ = unsafe bytes.withUnsafeMutableBufferPointer { memory in
      var end = memory.baseAddress
      return unsafe i2d_X509(certificate, &end)
    }
    der = bytes
  }

  private static func text(_ write: (OpaquePointer) -> Void) -> String {
    guard let bio = unsafe BIO_new(BIO_s_mem()) else { return "" }
    defer { unsafe BIO_free(bio) }
    unsafe write(bio)
    var start: UnsafeMutablePointer<CChar>?
    let count = unsafe aloft__bio_contents(bio, &start)
    let bytes = unsafe UnsafeRawBufferPointer(start: start, count: max(0, count))
    return unsafe String(decoding: bytes, as: UTF8.self)
  }
}
