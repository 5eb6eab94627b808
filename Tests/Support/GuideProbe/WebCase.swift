import Aloft
import AloftHTTP
import AloftNode
import AloftTLS

/// One request or message of a client on a socket, with all that the server does for it.
enum WebCase: String {
  case frame, http, https, post, browser, cookie, notes, routed
  case routedAmongMany = "routed-1000"
  case loggedIn = "login"
  /// At a node that doesn't own the login.
  case loggedInElsewhere = "login-lent"
  case httpHandler = "http-handler"
  case webSocket = "ws"
  case webSocketHandler = "ws-handler"

  private static let shortRequest: String = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
  private static let routedRequest: String = "GET /hello HTTP/1.1\r\nHost: a\r\n\r\n"

  private final class Hello: HTTPHandler, WebSocketHandler {
    private let hello: HTTPResponse = .text("hello\n")

    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
      if request.fields["upgrade"] == nil {
        exchange.respond(hello)
      } else {
        exchange.upgrade(.init(), handler: self)
      }
    }

    func received(_ socket: WebSocket, binary: RawSpan) { socket.send(binary: binary) }
  }

  // From docs/guides/CONNECTIONS.md:
  enum ShortFrames: Framer {
    static func frameLength(of input: RawSpan) -> Int? {
      input.byteCount < 2 ? nil : 2 + Int(input.unsafeLoadUnaligned(as: UInt16.self).bigEndian)
    }
  }
  // End.

  func prepare(_ rig: Rig) async throws -> Work {
    let anywhere = SocketAddress("127.0.0.1", 0)
    if self == .frame {
      var options = ConnectionOptions()
      options.framer = ShortFrames.self
      let listener = try await rig.runtime.listen(on: anywhere, options: options) { connection in
        // From docs/guides/CONNECTIONS.md:
        for try await frame in connection.messages { try await connection.write(frame) }
        // End.
      }
      return rig.client(of: listener, [0, 64] + Rig.payload, answer: [0, 64])
    }
    if self == .https { return try await Self.secure(rig) }
    let (server, request): (HTTPServer, String) = try await server(rig)
    let listener: Listener = try await rig.runtime.listen(on: anywhere, handler: server)
    guard self == .webSocket || self == .webSocketHandler else {
      return rig.client(of: listener, Array(request.utf8), answer: Array("HTTP/1.1 200".utf8))
    }
    let frame: [UInt8] = [0x82, 0x80 | 64, 1, 2, 3, 4] + Rig.payload
    return rig.client(of: listener, greeting: request, frame, answer: [0x82, 64])
  }

  private func server(_ rig: Rig) async throws -> (HTTPServer, request: String) {
    let short: String = Self.shortRequest
    let long: String = Self.browserRequest(sid: String(repeating: "a", count: 35))
    let upgrade: String =
      "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
      + "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: 13\r\n\r\n"
    switch self {
    case .frame, .https: preconditionFailure("\(self) listens by itself")
    case .httpHandler: return (HTTPServer(handler: Hello()), short)
    case .webSocketHandler: return (HTTPServer(handler: Hello()), upgrade)
    case .webSocket: return (Self.chat(), upgrade)
    case .http: return (Self.first(), short)
    case .routed: return (Self.routes(count: 10), Self.routedRequest)
    case .routedAmongMany: return (Self.routes(count: 1_000), Self.routedRequest)
    case .browser: return (Self.first(), long)
    case .cookie: return (Self.welcome(), long)
    case .post:
      let head: String = "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 64\r\n\r\n"
      return (Self.first(), head + String(decoding: Rig.payload, as: UTF8.self))
    case .loggedIn, .loggedInElsewhere:
      let node: Node = try await rig.join()
      let sessions: Sessions = node.sessions
      let cookie: String =
        try await self == .loggedInElsewhere
        ? Self.logInElsewhere(than: node, rig) : logIn("ann", sessions)
      return (Self.account(sessions), Self.browserRequest(sid: cookie))
    case .notes:
      let sessions: Sessions = try await rig.join().sessions
      _ = try await sessions.create(name: "/hello", options: Rig.durable)
      return (Self.notes(sessions), Self.routedRequest)
    }
  }

  /// Returns the cookie of a login that a second node owns.
  private static func logInElsewhere(than node: Node, _ rig: Rig) async throws -> String {
    let owner: Node = try await rig.joinPeer(to: node)
    while await node.status()?.members.count(where: { $0.slots > 0 }) != 2 {
      try await Task.sleep(for: .milliseconds(100))
    }
    // What follows a join must not fall into the count.
    try await Task.sleep(for: .seconds(2))
    let number: Int? = await owner.status()?.node
    while true {
      let cookie: String = try await logIn("ann", owner.sessions)
      let slot = try await login(of: cookie, owner.sessions)?.session.id.slot
      if let slot, node.owners[Int(slot.rawValue)] == number { return cookie }
    }
  }

  private static func secure(_ rig: Rig) async throws -> Work {
    // From docs/guides/TLS.md:
    let tls = try TLSServer([TLSCertificate(file: "fullchain.pem", keyFile: "privkey.pem")])
    var options = ConnectionOptions()
    options.security = .tls(tls)
    let server = HTTPServer { request in .text("hello\n") }
    // End.
    let listener: Listener = try await rig.runtime.listen(
      on: .init("127.0.0.1", 0), options: options, handler: server)
    return rig.tlsClient(of: listener, Array(shortRequest.utf8), answer: Array("HTTP/1.1 200".utf8))
  }

  private static func first() -> HTTPServer {
    // From docs/guides/HTTP.md:
    let server = HTTPServer { request in
      switch (request.method, request.path) {
      case (.get, "/"): .text("hello\n")
      case (.post, "/echo"): HTTPResponse(body: try await request.body.collect())
      default: throw HTTPError(.notFound, "there are / and /echo")
      }
    }
    // End.
    return server
  }

  private static func routes(count: Int) -> HTTPServer {
    // From docs/guides/WEB.md:
    let router = HTTPRouter()
    router.get("/hello") { _ in .text("hello\n") }
    // End.
    for number in 1..<count { router.get("/page\(number)") { _ in .text("\(number)") } }
    return HTTPServer(router: router)
  }

  private static func welcome() -> HTTPServer {
    HTTPServer { request in
      // From docs/guides/HTTP.md:
      let sid = request.cookie(named: "sid")
      var response = HTTPResponse.text(sid == nil ? "welcome\n" : "welcome back\n")
      response.fields["set-cookie"] = "sid=1; HttpOnly; Secure; SameSite=Lax; Path=/"
      // End.
      return response
    }
  }

  private static func chat() -> HTTPServer {
    HTTPServer { _ in
      // From docs/guides/HTTP.md:
      .webSocket { socket in
        for try await message in socket.messages { try await socket.send(message) }
      }
      // End.
    }
  }

  private static func account(_ sessions: Sessions) -> HTTPServer {
    HTTPServer { request in
      // From docs/guides/HTTP.md:
      let sid = request.cookie(named: "sid")
      // End.
      guard let sid, try await login(of: sid, sessions) != nil else {
        throw HTTPError(.unauthorized, "log in first")
      }
      return .text("hello\n")
    }
  }

  private static func notes(_ sessions: Sessions) -> HTTPServer {
    // From docs/start/SWIFT.md:
    @Sendable func find(_ request: HTTPRequest) async throws -> (Session, state: [UInt8]) {
      let (session, contents, _) = try await sessions.findOrCreate(
        named: request.path, idleTimeout: .seconds(3_600))
      return (session, contents.state)
    }
    let router = HTTPRouter()
    router.get("/:name") { .text(String(decoding: try await find($0).state, as: UTF8.self)) }
    // End.
    return HTTPServer(router: router)
  }

  private static func browserRequest(sid: String) -> String {
    [
      "GET / HTTP/1.1", "Host: shop.example", "Connection: keep-alive",
      "Upgrade-Insecure-Requests: 1",
      "User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) "
        + "Chrome/130.0.0.0 Safari/537.36",
      "Accept: text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,"
        + "*/*;q=0.8",
      "Sec-Fetch-Site: same-origin", "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: document",
      "Referer: https://shop.example/", "Accept-Encoding: gzip, deflate, br",
      "Accept-Language: en-US,en;q=0.9",
      "Cookie: theme=dark; visitor=1.1.1234567890.1700000000; "
        + "visit=1.1.1700000000.1.1.1700000100.0.0.0; consent=statistics%3Dyes%26adverts%3Dno; "
        + "sid=\(sid)", "", "",
    ].joined(separator: "\r\n")
  }
}
