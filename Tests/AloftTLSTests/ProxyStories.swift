import Aloft
import AloftTLS
import TestSupport
import Testing

@Suite(.timeLimit(.minutes(1))) struct ProxyStories {
  @Test("The PROXY header comes before TLS, in one piece with the client's hello")
  func headerBeforeHandshake() async throws {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      var options = try Certificates.server()
      options.trustedProxies = ["127.0.0.1"]
      let server = try await runtime.listen(on: .init("127.0.0.1", 0), options: options) { client in
        let peer = try await client.eventLoop.run { client.connection.remoteAddress }
        try await client.write(peer?.description ?? "")
      }
      let address: SocketAddress = server.address
      let proxy = try await runtime.listen(on: .init("127.0.0.1", 0)) { front in
        let back = try await runtime.connect(to: address)
        let answers = Task { for try await bytes in back.messages { try await front.write(bytes) } }
        var header: [UInt8] = Array("PROXY TCP4 192.0.2.1 192.0.2.2 5 443\r\n".utf8)
        for try await bytes in front.messages {
          try? await back.write(header + bytes)
          header = []
        }
        await back.close()
        _ = await answers.result
      }
      let client = try await runtime.connect(to: proxy.address, options: Certificates.client())
      let answer: [UInt8] = try await client.receive(11)
      #expect(String(decoding: answer, as: UTF8.self) == "192.0.2.1:5")
      await client.close()
    }
  }

  @Test("onRefused hears of a trusted peer that begins with TLS")
  func missingHeader() async throws {
    let reasons = Guarded<[String]>([])
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      var options = try Certificates.server { tls in
        tls.onRefused = { _, reason in reasons.with { $0.append(reason) } }
      }
      options.trustedProxies = ["127.0.0.1"]
      let server = try await runtime.listen(
        on: .init("127.0.0.1", 0), options: options, serve: echo)
      await #expect(throws: AloftError.self) {
        try await runtime.connect(to: server.address, options: Certificates.client())
      }
    }
    #expect(reasons.now == ["the peer is a trusted proxy, and sent no valid PROXY header"])
  }
}
