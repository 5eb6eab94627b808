import Aloft
import AloftHTTP
import AloftHTTPCodec
import TestSupport
import Testing

/// The access log hears of each request once, and a request knows its client on any thread.
@Suite(.timeLimit(.minutes(2))) struct AccessStories {
  private static let last: String = " HTTP/1.1|Host: x|Connection: close||"
  private static let largeBytes: Int = 32 << 20

  @Sendable private static func respond(_ request: HTTPRequest) async throws -> HTTPResponse {
    switch request.path {
    case "/": return .webSocket { socket in for try await _ in socket.messages {} }
    case "/text": return .text("hello")
    case "/stream": return .stream { body in for _ in 0..<2 { try await body.write("abc") } }
    case "/large": return HTTPResponse(body: [UInt8](repeating: 65, count: largeBytes))
    case "/poll":
      try await Task.sleep(for: .seconds(3_600))
      return .text("too late")
    default: throw HTTPError(.notFound, "not here")
    }
  }

  /// All that is logged until the runtime has ended.
  private static func log(
    _ change: (inout HTTPServer.Options) -> Void = { _ in }, _ body: (Place) async throws -> Void
  ) async throws -> [HTTPAccess] {
    let (all, first) = (Guarded<[HTTPAccess]>([]), Signal())
    var options = HTTPServer.Options()
    options.onAccess = { (access: HTTPAccess) in
      all.with { $0.append(access) }
      Task { await first.raise() }
    }
    change(&options)
    try await Place.serving(HTTPServer(options, respond: respond)) { place in
      try await body(place)
      await first.wait()
    }
    return all.now
  }

  private static func line(_ access: HTTPAccess) -> String {
    let words: [String] = [
      access.method?.name ?? "-", access.target ?? "-", "\(access.status?.code ?? 0)",
      access.isComplete ? "complete" : "cut", access.refusal ?? "\(access.bodyBytes)",
    ]
    return words.joined(separator: " ")
  }

  @Test("Responses are logged in their order, with the bytes of their bodies")
  func responses() async throws {
    let log: [HTTPAccess] = try await Self.log { place in
      let first: [String] = ["GET /text?a=b", "HEAD /text", "GET /stream"]
      let requests: String = first.map { $0 + " HTTP/1.1|Host: x||" }.joined()
      _ = try await Client.ask(requests + "GET /none" + Self.last, place)
    }
    let expected: [String] = [
      "GET /text?a=b 200 complete 5", "HEAD /text 200 complete 0", "GET /stream 200 complete 6",
      "GET /none 404 complete not here",
    ]
    #expect(log.map(Self.line) == expected)
    #expect(log.allSatisfy { $0.remoteAddress?.description.hasPrefix("127.0.0.1:") == true })
  }

  private static let refusals: [(String, String)] = [
    ("hello||", "- - 400 complete a request begins"),
    ("GET /s?q=café" + last, "GET /s?q=caf%C3%A9 400 complete bytes beyond ASCII"),
    ("GET /a HTTP/1.1|A: 1|B: 2|C: 3|D: 4|E: 5|F: 6|G: 7||", "GET /a 431 complete more than 6"),
    ("PUT /a HTTP/1.1|Host: x|Content-Length: 99999999||", "PUT /a 413 complete"),
    ("CONNECT x:1" + last, "CONNECT x:1 501 complete CONNECT is for proxies"),
    (SocketStories.Peer.request + "Origin: http://y||", "GET / 403 complete pages of http://y"),
  ]

  @Test("The server's own refusals are logged with their reasons", arguments: refusals)
  func refusal(request: String, expected: String) async throws {
    let log: [HTTPAccess] = try await Self.log {
      $0.fieldsMax = 6
    } _: { place in
      let client = try await Client(place)
      try await client.send(request)
      _ = try await client.receive("\n")
    }
    try #require(log.count == 1)
    #expect(Self.line(log[0]).hasPrefix(expected), "\(Self.line(log[0]))")
  }

  @Test("So is a head that takes too long")
  func slowHead() async throws {
    let log: [HTTPAccess] = try await Self.log {
      $0.headTimeout = .milliseconds(50)
    } _: { place in
      _ = try await Client.ask("GET /slow HTTP/1.1|Ho", place)
    }
    #expect(log.map(Self.line) == ["GET /slow 408 complete the request took too long to arrive"])
    #expect(log.allSatisfy { $0.duration > .zero })
  }

  @Test("An upgrade is logged once")
  func upgrade() async throws {
    let log: [HTTPAccess] = try await Self.log { place in
      try await SocketStories.Peer(place).client.close()
    }
    #expect(log.map(Self.line) == ["GET / 101 complete 0"])
  }

  @Test("A client that leaves before its response has no status")
  func left() async throws {
    let log: [HTTPAccess] = try await Self.log {
      $0.cancelsOnHalfClose = true
    } _: { place in
      let client = try await Client(place)
      try await client.send("GET /poll" + Self.last)
      await client.connection.close()
    }
    #expect(log.map(Self.line) == ["GET /poll 0 cut 0"])
  }

  @Test("A download that is broken off isn't complete")
  func brokenOff() async throws {
    let log: [HTTPAccess] = try await Self.log { place in
      let client: AsyncConnection = try await place.connect()
      try await client.write("GET /large HTTP/1.1\r\nHost: x\r\n\r\n")
      for try await _ in client.messages { break }
      try await client.eventLoop.run { client.connection.reset() }
    }
    try #require(log.count == 1)
    #expect(log[0].status == .ok && !log[0].isComplete && log[0].bodyBytes < Self.largeBytes)
  }

  @Test("The client's address is there on any thread", arguments: [false, true])
  func address(upgrades: Bool) async throws {
    let kept = Guarded<HTTPRequest?>(nil)
    let server = HTTPServer { request in
      kept.with { $0 = request }
      return upgrades ? .webSocket { socket in for try await _ in socket.messages {} } : .text("ok")
    }
    try await Place.serving(loops: 2, server) { place in
      let client = try await Client(place)
      try await client.send(SocketStories.Peer.request + "|")
      _ = try await client.receive("||")
      let own: Connection = client.connection.connection
      let address: SocketAddress? = try await client.connection.eventLoop.run { own.localAddress }
      let request: HTTPRequest = try #require(kept.now)
      #expect(address != nil && request.connection.remoteAddress == address)
      await client.connection.close()
      while request.connection.remoteAddress != nil { try await Task.sleep(for: .milliseconds(1)) }
      #expect(request.remoteAddress == address)
    }
  }
}
