import Aloft
import AloftTLS
import TestSupport
import Testing

/// Which certificates and ciphers a server takes, whatever their order.
@Suite(.serialized, .timeLimit(.minutes(2))) struct ChoiceStories {
  private let authority: CertificateAuthority

  init() throws {
    authority = try CertificateAuthority("root")
    try authority.make("site", hosts: ["DNS:api.site.test"])
  }

  private func certificate(_ files: [String], key: String = "site.key") throws -> TLSCertificate {
    try TLSCertificate(pem: files.flatMap(authority.read), keyPEM: authority.read(key))
  }

  /// What OpenSSL's client says of a server.
  private func visit(
    _ certificates: [TLSCertificate], trusting root: String = "ca.pem", _ more: [String] = []
  ) async throws -> String {
    var options = ConnectionOptions()
    options.security = .tls(try TLSServer(certificates))
    return try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let address: SocketAddress = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: options, serve: echo
      ).address
      return try await Command.run(
        ["openssl", "s_client", "-brief", "-connect", "\(address)", "-servername", "api.site.test"]
          + ["-CAfile", authority.path(root)] + more
      ).output
    }
  }

  @Test("A renewed certificate is shown, not the expired one", arguments: [false, true])
  func renewed(isReversed: Bool) async throws {
    try authority.run([
      "x509", "-req", "-in", "site.csr", "-CA", "ca.pem", "-CAkey", "ca.key", "-days", "-1",
      "-out", "old.pem",
    ])
    let files: [String] = ["old.pem", "site.pem"]
    let said = try await visit([certificate(isReversed ? files.reversed() : files)])
    #expect(said.contains("Verification: OK"), "\(said)")
  }

  @Test("A cross-signed root is sent, for clients of either root", arguments: [false, true])
  func crossSigned(isReversed: Bool) async throws {
    let older = try CertificateAuthority("older")
    try authority.write(older.read("ca.pem"), to: "older.pem")
    try authority.run([
      "req", "-x509", "-key", "ca.key", "-subj", "/CN=root", "-CA", "older.pem", "-CAkey",
      older.path("ca.key"), "-days", "1", "-out", "cross.pem",
    ])
    let files: [String] = ["site.pem", "ca.pem", "cross.pem"]
    for root in ["older.pem", "ca.pem"] {
      let said = try await visit(
        [certificate(isReversed ? files.reversed() : files)], trusting: root)
      #expect(said.contains("Verification: OK"), "\(root): \(said)")
    }
    withExtendedLifetime(older) {}
  }

  @Test("An exact name goes before a wildcard", arguments: [false, true])
  func exactName(isReversed: Bool) async throws {
    try authority.make("wildcard", hosts: ["DNS:*.site.test"])
    let both: [TLSCertificate] = try [
      certificate(["site.pem"]), certificate(["wildcard.pem"], key: "wildcard.key"),
    ]
    let said = try await visit(isReversed ? both.reversed() : both)
    #expect(said.contains(/Peer certificate: CN ?= ?site\n/), "\(said)")
  }

  @Test("TLS 1.2 has forward secrecy, whatever the client prefers")
  func forwardSecrecy() async throws {
    try authority.run([
      "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=rsa", "-keyout", "rsa.key",
      "-out", "rsa.pem",
    ])
    let said = try await visit(
      [certificate(["rsa.pem"], key: "rsa.key")],
      ["-tls1_2", "-cipher", "AES128-SHA:ECDHE-RSA-AES128-GCM-SHA256"])
    #expect(said.contains("Ciphersuite: ECDHE-RSA-AES128-GCM-SHA256"), "\(said)")
  }

  @Test("Files that OpenSSL has written are read", arguments: ["FRONTEND web-01", "FRONT-END 1-"])
  func written(name: String) throws {
    try authority.run([
      "pkcs12", "-export", "-in", "site.pem", "-inkey", "site.key", "-name", name, "-passout",
      "pass:x", "-out", "site.p12",
    ])
    try authority.run(["pkcs12", "-in", "site.p12", "-passin", "pass:x", "-noenc", "-out", "both"])
    try authority.run(["x509", "-in", "ca.pem", "-addtrust", "clientAuth", "-out", "trusted"])
    #expect(throws: Never.self) { try TLSCertificate(file: authority.path("both")) }
    #expect(throws: Never.self) { try TLSAuthorities(file: authority.path("trusted")) }
  }
}
