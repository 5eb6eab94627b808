// Clients need a token, learn where to get one, and find only what is their own.
import Aloft
import AloftHTTP
import AloftMCP
import Testing
import ToolWeb

@Suite(.timeLimit(.minutes(2))) struct AuthorizationTests {
  private func serving(
    callsMax: Int? = nil, sessionsMax: Int? = nil, _ body: (Web) async throws -> Void
  ) async throws {
    let server = ToolServer("vault", version: "1.0")
    server.addTool("who", "Says who calls.") { (_: NoArguments, call) in
      "you are \(call.principal ?? "nobody")"
    }
    server.addTool("wait", "Waits until it is cancelled.") { (_: NoArguments, call) in
      call.report(1)
      try await Task.sleep(for: .seconds(600))
      return ""
    }
    var options = ToolServer.HTTPOptions()
    options.sessions = ToolServer.SessionOptions()
    options.authorization = .init(
      resource: "https://tools.example.com/mcp", issuers: ["https://login.example.com"],
      scopes: ["tools"]
    ) { token, _ in
      switch token {
      case "ada", "bo": .granted(token)
      case "weak": .lacking(["tools", "more"])
      default: .refused
      }
    }
    options.authorization?.callsMax = callsMax
    // A client that has gone shows at the next comment.
    if callsMax != nil { options.keepAlive = .milliseconds(200) }
    options.authorization?.sessionsMax = sessionsMax
    try await Runtime.with { clients in
      try await Runtime.with { [options] runtime in
        let http = HTTPServer { try await server.respond(to: $0, options: options) }
        let listener = try await runtime.listen(on: .init("127.0.0.1", 0), handler: http)
        try await body(Web(runtime: clients, address: listener.address))
      }
    }
  }

  private static let call =
    #"{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"who"}}"#
  private static let document =
    #"resource_metadata="https://tools.example.com/.well-known/oauth-protected-resource/mcp""#

  @Test(
    "A request is answered by what its token is good for",
    arguments: [
      ("authorization: Bearer ada", "200", "you are ada"),
      ("authorization: bearer  bo", "200", "you are bo"),
      ("x: y", "401", #"Bearer \#(document), scope="tools""#),
      ("authorization: Basic ada", "401", #"Bearer \#(document)"#),
      ("authorization: Bearer eve", "401", #"Bearer error="invalid_token", \#(document)"#),
      ("authorization: Bearer weak", "403", #"scope="tools more""#),
    ])
  func tokens(field: String, status: String, word: String) async throws {
    try await serving { web in
      let answer = try await web.ask("POST", [field], Self.call)
      #expect(answer.hasPrefix("HTTP/1.1 \(status)") && answer.contains(word), "\(answer)")
    }
  }

  @Test("Whoever has no token learns where to get one")
  func metadata() async throws {
    try await serving { web in
      var web = web
      web.path = "/.well-known/oauth-protected-resource/mcp"
      let document = try await web.ask("GET")
      #expect(document.contains(#""resource":"https://tools.example.com/mcp""#))
      #expect(document.contains(#""authorization_servers":["https://login.example.com"]"#))
    }
  }

  @Test("A principal has as many calls and sessions as it may, and the others have theirs")
  func limits() async throws {
    try await serving(callsMax: 2, sessionsMax: 1) { web in
      let wait =
        #"{"jsonrpc":"2.0","id":1,"method":"tools/call","#
        + #""params":{"name":"wait","_meta":{"progressToken":1}}}"#
      let ada = ["authorization: Bearer ada"]
      let calls = [
        try await web.open("POST", ada, wait), try await web.open("POST", ada, wait),
      ]
      for call in calls { try await call.read(until: "progress") }
      let refused = try await web.ask("POST", ada, Self.call)
      #expect(refused.contains("2 calls of 'ada' are under way"), "\(refused)")
      let other = try await web.ask("POST", ["authorization: Bearer bo"], Self.call)
      #expect(other.contains("you are bo"))
      // When a client leaves, its call ends.
      await calls[0].close()
      var answer = ""
      for _ in 0..<6_000 where !answer.contains("you are ada") {
        try await Task.sleep(for: .milliseconds(10))
        answer = try await web.ask("POST", ada, Self.call)
      }
      #expect(answer.contains("you are ada"), "\(answer)")
      await calls[1].close()
      let begin =
        #"{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25"}}"#
      // An idle session gives way; one with a connection doesn't.
      _ = try await web.of("ada").begin()
      let session = try await web.of("ada").begin()
      let stream = try await web.of("ada").open("GET", Web.fields(session))
      try await stream.read(until: "text/event-stream")
      defer { withExtendedLifetime(stream) {} }
      for (token, status) in [("ada", "429"), ("bo", "200")] {
        let answer = try await web.ask("POST", ["authorization: Bearer \(token)"], begin)
        #expect(answer.hasPrefix("HTTP/1.1 \(status)"), "\(answer)")
      }
    }
  }

  @Test("A session is its principal's")
  func sessions() async throws {
    try await serving { web in
      let begin =
        #"{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25"}}"#
      let answer = try await web.ask("POST", ["authorization: Bearer ada"], begin)
      let field = try #require(answer.firstRange(of: "mcp-session-id: "))
      let id = String(answer[field.upperBound...].prefix { $0.isHexDigit })
      for (token, status) in [("ada", "200"), ("bo", "404")] {
        let fields = Web.fields(id) + ["authorization: Bearer \(token)"]
        let answer = try await web.ask("POST", fields, Self.call)
        #expect(answer.hasPrefix("HTTP/1.1 \(status)"))
      }
    }
  }
}
