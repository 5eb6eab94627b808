import Aloft
import AloftTLS
import TestSupport
import Testing

/// Our client against other programs' servers, and against wrong ones.
@Suite(.serialized, .timeLimit(.minutes(2))) struct ClientStories {
  /// openssl's server, which sends each line back in reverse, until this is released.
  final class PlainServer {
    private let program: Dialogue
    let address: SocketAddress

    init(_ certificate: String, _ more: [String] = []) throws {
      program = try Dialogue(
        [
          "openssl", "s_server", "-accept", "127.0.0.1:0", "-rev",
          "-cert", "\(certificate).pem", "-key", "\(certificate).key",
        ] + more, in: Certificates.authority.folder)
      let port = try #require(program.hears(/ACCEPT .*:(\d+)\n/)?.1)
      address = .init("127.0.0.1", try #require(UInt16(port)))
    }
  }

  private func refusal(_ address: SocketAddress, _ options: ConnectionOptions) async -> String {
    do {
      try await Runtime.with { runtime in
        _ = try await runtime.withConnection(to: address, options: options) { _ in }
      }
      return "connected"
    } catch {
      return "\(error)"
    }
  }

  @Test(
    "A line goes to openssl's server and comes back, by either version", arguments: [true, false])
  func line(isNew: Bool) async throws {
    let server = try PlainServer("site", isNew ? [] : ["-tls1_2"])
    try await Runtime.with { runtime in
      let options = try Certificates.client()
      for round in 0..<3 {
        let said = try await runtime.withConnection(to: server.address, options: options) {
          connection in
          try await connection.write("hello\n")
          let answer = try await connection.receive(6)
          let details = await connection.tls
          return (answer, details)
        }
        #expect(said.0 == Array("olleh\n".utf8))
        #expect(said.1?.version == (isNew ? "TLSv1.3" : "TLSv1.2"))
        #expect(said.1?.isResumed == (round > 0))
        #expect(said.1?.peerCertificate?.subject == "CN=site")
      }
    }
  }

  @Test("A server that isn't the one that was meant is refused, and the error names the reason")
  func wrongServers() async throws {
    let server = try PlainServer("site")
    let named = try Certificates.client { $0.serverName = "www.site.test" }
    #expect(await refusal(server.address, named) == "connected")
    let elsewhere = try Certificates.client { $0.serverName = "bank.test" }
    #expect(await refusal(server.address, elsewhere).contains("it is not for bank.test"))
    let trusting = try Certificates.client { $0.authorities = .system }
    #expect(await refusal(server.address, trusting).contains("authority isn't among the trusted"))
    try Certificates.authority.make("old", hosts: ["IP:127.0.0.1"], days: -1)
    let old = try PlainServer("old")
    // Or the clock is wrong, so the error has its date.
    #expect(
      await refusal(old.address, try Certificates.client())
        .contains(/has expired; by this machine's clock it is 2\d{3}-\d{2}-\d{2}$/))
  }

  @Test("A server without TLS, and one that says nothing, are refused in time")
  func strangers() async throws {
    try await Runtime.with { runtime in
      let talker = try await runtime.listen(on: .init("127.0.0.1", 0)) { connection in
        try await connection.write("220 ready\r\n")
        for try await _ in connection.messages {}
      }
      #expect(
        await refusal(talker.address, try Certificates.client()).contains("doesn't speak TLS"))
      let mute = try await runtime.listen(on: .init("127.0.0.1", 0)) { connection in
        for try await _ in connection.messages {}
      }
      var options = try Certificates.client()
      options.connectTimeout = .milliseconds(200)
      #expect(await refusal(mute.address, options).contains("no answer for 200 ms"))
      let gone = try await runtime.listen(on: .init("127.0.0.1", 0)) { _ in }
      #expect(
        await refusal(gone.address, try Certificates.client()).contains("during the handshake"))
    }
  }

  @Test("What can't work is refused before anything is sent")
  func options() async throws {
    let path = SocketAddress(unixPath: Certificates.authority.path("socket"))
    #expect(
      await refusal(path, try Certificates.client()).contains("needs TLSClient.Options.serverN"))
    #expect(await refusal(path, try Certificates.server()).contains("use a TLSClient"))
    await #expect(throws: AloftError.self) {
      try await Runtime.with { runtime in
        _ = try await runtime.listen(on: path, options: Certificates.client(), serve: echo)
      }
    }
  }
}
