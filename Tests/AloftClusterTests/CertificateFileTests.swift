import AloftLinks
import Foundation
import TestSupport
import Testing

/// Files of certificates and keys as they are passed on: read as meant, or refused with the reason,
/// and never by half.
@Suite(.serialized)
struct CertificateFileTests {
  typealias Authority = TLSStories.Authority

  /// What is said when a node is given these; nil when it takes them.
  private func refusal(_ options: TLSOptions) throws -> String? {
    do {
      try Node("a") { $0.tls = options }.stop()
      return nil
    } catch let error as LinkError {
      return error.description
    }
  }

  private func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

  @Test("Marks, line ends, indents, notes between the blocks and joined lines make no difference")
  func forms() throws {
    let good = try Authority().issue("one")
    let forms: [(String) -> [UInt8]] = [
      { [0xEF, 0xBB, 0xBF] + Array($0.utf8) }, { Array($0.replacing("\n", with: "\r\n").utf8) },
      { [0x66, 0xFC, 0x72, 0x0A] + Array($0.utf8) },
      { Array($0.split(separator: "\n").map { "    \($0)  \n" }.joined().utf8) },
      { Array("subject=CN = one\n# a note\n---\n\($0)\n\n".utf8) },
      { text in
        let lines = text.split(separator: "\n")
        let body = lines.dropFirst().dropLast().joined()
        return Array("\(lines.first!)\n\(body)\n\(lines.last!)".utf8)
      },
    ]
    for (index, form) in forms.enumerated() {
      let options = TLSOptions(
        certificate: form(text(good.certificate)), privateKey: form(text(good.privateKey)),
        authorities: form(text(good.authorities)))
      #expect(try refusal(options) == nil, "\(index)")
    }
  }

  @Test("Half a bundle, a certificate in place of a key, or DER is refused with the reason")
  func damaged() throws {
    let authority = try Authority()
    let good = try authority.issue("one")
    let second = try Authority("another").issue("two").authorities
    let whole = text(good.authorities + second)
    try authority.run(["x509", "-in", "one.pem", "-outform", "DER", "-out", "one.der"])
    func authorities(_ text: String) -> TLSOptions {
      TLSOptions(
        certificate: good.certificate, privateKey: good.privateKey, authorities: Array(text.utf8))
    }
    #expect(try refusal(authorities(whole)) == nil)
    let marker = "-----END CERTIFICATE-----\n"
    let cases = [
      (authorities(String(whole.dropLast(60))), "has no end"),
      (authorities(String(whole.dropLast(marker.count))), "has no end"),
      (authorities(whole.replacing("-----BEGIN", with: "----BEGIN")), "damaged at line 1"),
      (authorities(whole.replacing("MII", with: "M#I")), "can't be read"),
      (authorities(whole.map { "\($0)\0" }.joined()), "If it is UTF-16, save it as UTF-8"),
      (authorities(text(good.privateKey)), "the authorities' file contains no certificate"),
      (
        TLSOptions(
          certificate: try authority.read("one.der"), privateKey: good.privateKey,
          authorities: good.authorities), "DER"
      ),
      (
        TLSOptions(
          certificate: good.certificate, privateKey: good.certificate,
          authorities: good.authorities), "contains no private key"
      ),
    ]
    for (options, reason) in cases {
      let said = try refusal(options)
      #expect(said?.contains(reason) == true, "\(said ?? "taken, not: \(reason)")")
      #expect(said?.contains("MII") != true, "what is in it isn't shown")
    }
  }

  @Test("An encrypted key is an error, and nobody is asked for its passphrase")
  func encrypted() throws {
    let authority = try Authority()
    var options = try authority.issue("one")
    for arguments in [["ec"], ["pkcs8", "-topk8"]] {
      try authority.run(
        arguments + ["-in", "one.key", "-out", "locked.key", "-passout", "pass:hello"]
          + (arguments == ["ec"] ? ["-aes256"] : []))
      options.privateKey = try authority.read("locked.key")
      #expect(try refusal(options)?.contains("encrypted") == true, "\(arguments)")
    }
  }

  @Test("An authority below another one is enough")
  func between() throws {
    let authority = try Authority()
    _ = try authority.issue("middle")
    let extensions = authority.folder.appendingPathComponent("middle.ext")
    try Data("basicConstraints=critical,CA:TRUE".utf8).write(to: extensions)
    try authority.run([
      "x509", "-req", "-in", "middle.csr", "-CA", "ca.pem", "-CAkey", "ca.key", "-CAcreateserial",
      "-extfile", "middle.ext", "-out", "middle.pem", "-days", "2",
    ])
    let leaves = try ["one", "two"].map { name in
      _ = try authority.issue(name)
      try authority.run([
        "x509", "-req", "-in", "\(name).csr", "-CA", "middle.pem", "-CAkey", "middle.key",
        "-CAcreateserial", "-out", "\(name).pem", "-days", "2",
      ])
      return try TLSOptions(
        certificate: authority.read("\(name).pem"), privateKey: authority.read("\(name).key"),
        authorities: authority.read("middle.pem"))
    }
    let a = try Node("a", id: 1) { $0.tls = leaves[0] }
    let b = try Node("b", id: 2) { $0.tls = leaves[1] }
    defer { [a, b].forEach { $0.stop() } }
    try a.connect(to: b)
    #expect(eventually { a.told.now.up == ["b"] && b.told.now.up == ["a"] })
  }

  @Test("Whose certificate is refused is told why, and so is who refuses")
  func reasons() throws {
    let authority = try Authority()
    let (good, bad) = (try authority.issue("good"), try authority.issue("bad", days: -1))
    let a = try Node("a", id: 1) { $0.tls = good }
    let b = try Node("b", id: 2) { $0.tls = bad }
    defer { [a, b].forEach { $0.stop() } }
    try b.connect(to: a)
    #expect(eventually { a.told.now.reasons.contains { $0.contains("has expired") } })
    #expect(eventually { b.told.now.reasons.contains { $0.contains("expired") } })
  }

  @Test("A program that exits while encrypted links live ends as it wants to")
  func exits() async {
    await #expect(processExitsWith: .exitCode(7)) {
      let authority = try Authority()
      let (one, two) = (try authority.issue("one"), try authority.issue("two"))
      let a = try Node("a", id: 1) { $0.tls = one }
      let b = try Node("b", id: 2) { $0.tls = two }
      try a.connect(to: b)
      #expect(eventually { b.told.now.up == ["a"] })
      // The loops encrypt and decrypt all the while.
      Thread.detachNewThread {
        while true { _ = try? a.send(to: "b", [UInt8](repeating: 1, count: 60_000)) }
      }
      #expect(eventually { b.told.now.messages.count > 20 })
      try? FileManager.default.removeItem(at: authority.folder)
      exit(7)
    }
  }
}
