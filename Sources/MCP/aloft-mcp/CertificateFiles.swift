import AloftTLS

/// The certificate of the gateway's listener, which is renewed in place.
struct CertificateFiles: Sendable {
  let server: TLSServer
  private let file: String
  private let keyFile: String?

  init(_ file: String, key keyFile: String?) throws {
    self.file = file
    self.keyFile = keyFile
    server = try TLSServer([TLSCertificate(file: file, keyFile: keyFile)])
  }

  func reload() {
    do {
      try server.replace([TLSCertificate(file: file, keyFile: keyFile)])
      say("the certificate has been read again")
    } catch {
      say("the former certificate stays in use: \(error)")
    }
  }
}
