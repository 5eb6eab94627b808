import AsyncHTTPClient
import HummingbirdTesting
import NIOCore
import NIOSSL

/// `swift-clients PORT TLS-PORT AUTHORITY` has both clients use web-probe.
@main
enum Clients {
  private static let large = ByteBuffer(bytes: (0..<3 << 20).map { UInt8($0 % 251) })
  private static let lines = ByteBuffer(string: (0..<10_000).map { "\($0)\n" }.joined())

  static func main() async throws {
    let words = CommandLine.arguments
    var tls = TLSConfiguration.makeClientConfiguration()
    tls.trustRoots = .file(words[3])
    for (port, tls) in [(Int(words[1])!, nil), (Int(words[2])!, tls)] {
      try await useAsyncHTTPClient(port, tls)
      try await useHummingbird(port, tls)
    }
  }

  /// - Parameter ask: gets a path, or posts to it.
  private static func check(
    _ name: String, _ ask: (String, ByteBuffer?) async throws -> ByteBuffer?
  ) async throws {
    let first = try await ask("/connection", nil)
    guard try await ask("/echo", large) == large else { fatalError("\(name): a large body") }
    guard try await ask("/lines", nil) == lines else { fatalError("\(name): chunks") }
    guard try await ask("/connection", nil) == first else { fatalError("\(name): keep-alive") }
  }

  private static func useAsyncHTTPClient(_ port: Int, _ tls: TLSConfiguration?) async throws {
    var configuration = HTTPClient.Configuration(tlsConfiguration: tls)
    configuration.connectionPool.concurrentHTTP1ConnectionsPerHostSoftLimit = 1
    let client = HTTPClient(configuration: configuration)
    try await check("AsyncHTTPClient") { path, body in
      let scheme = tls == nil ? "http" : "https"
      var request = HTTPClientRequest(url: "\(scheme)://localhost:\(port)\(path)")
      if let body {
        request.method = .POST
        request.body = .bytes(body.readableBytesView, length: .unknown)
      }
      return try await client.execute(request, timeout: .seconds(60)).body.collect(upTo: 8 << 20)
    }
    try await client.shutdown()
  }

  private static func useHummingbird(_ port: Int, _ tls: TLSConfiguration?) async throws {
    let client = TestClient(
      host: "localhost", port: port,
      configuration: .init(tlsConfiguration: tls, timeout: .seconds(60), serverName: "localhost"))
    client.connect()
    try await check("Hummingbird") { path, body in
      // Its `get` and `post` name no host, which RFC 9112 has a server refuse.
      let request = TestClient.Request(
        path, method: body == nil ? .get : .post, authority: "localhost", body: body)
      return try await client.execute(request).body
    }
    try await client.shutdown()
  }
}
