import Aloft
import AloftCluster
import AloftLinks
import AloftTLS

/// Where and how a node serves sessions over HTTP.
struct SessionHTTPOptions: Sendable {
  static let option: String = "session-http-listen"

  var address: SocketAddress
  /// Nil if the node has no certificate.
  let tls: TLSServer?

  init(_ address: SocketAddress, _ certificates: NodeOptions.TLS?) throws {
    self.address = address
    tls = try certificates.map { certificates in
      var options = TLSServer.Options()
      options.protocols = ["http/1.1", "http/1.0"]
      return try TLSServer([Self.certificate(certificates)], options)
    }
  }

  /// Each request carries its token, so no option allows plain text between machines.
  /// - Parameter address: an IP address.
  func checkEncryption(at address: SocketAddress) throws {
    guard tls == nil, !LinkTable.isLoopback(address) else { return }
    throw UserError(
      "\(Self.option): \(address) isn't on loopback, so it needs TLS, because requests carry their "
        + "tokens: give --certificate, --private-key and --authorities, or use 127.0.0.1")
  }

  /// Shows another certificate from the next handshake on.
  func replace(_ certificates: NodeOptions.TLS?) throws {
    if let certificates { try tls?.replace([Self.certificate(certificates)]) }
  }

  private static func certificate(_ certificates: NodeOptions.TLS) throws -> TLSCertificate {
    try TLSCertificate(pem: certificates.certificate, keyPEM: certificates.privateKey)
  }
}
