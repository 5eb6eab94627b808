import AloftMCP
import AloftMCPHTTPTypes
import HTTPTypes
import Testing

/// A server as a route of another framework, without a runtime.
@Suite(.timeLimit(.minutes(5))) struct RouteTests {
  private struct Gone: Error {}

  private let server: ToolServer = ToolServer("test", version: "1")
  private var options: ToolServer.HTTPOptions = .init()

  private func send(
    _ method: String?, token: String = "", session: HTTPField? = nil, host: String = "localhost"
  ) async throws -> ToolServer.RouteResponse {
    var request: HTTPRequest = HTTPRequest(
      method: method == nil ? .get : .post, scheme: "http", authority: host, path: "/mcp?a")
    request.headerFields[.authorization] = "Bearer \(token)"
    if let session { request.headerFields.append(session) }
    let id: String = method == "notifications/initialized" ? "" : #""id":1,"#
    let body: String = """
      {"jsonrpc":"2.0",\(id)"method":"\(method ?? "")","params":{"name":"t",
      "protocolVersion":"2025-11-25","_meta":{"progressToken":1}}}
      """
    return try await server.respond(to: request, options: options) { _ in Array(body.utf8) }
  }

  private func text(_ response: ToolServer.RouteResponse) async throws -> String {
    var bytes: [UInt8] = []
    try await response.writeBody { bytes += $0 }
    return String(decoding: bytes, as: UTF8.self)
  }

  private func handshake(token: String = "") async throws -> HTTPField? {
    try await send("initialize", token: token).head.headerFields.first {
      $0.name.canonicalName == "mcp-session-id"
    }
  }

  @Test mutating func streamsAndLimits() async throws {
    server.addTool("t", "") { (_: NoArguments, call) in
      call.report(1)
      return "done"
    }
    let events: String = try await text(send("tools/call"))
    #expect(events.contains("notifications/progress") && events.contains("done"))
    (options.hosts, options.messageBytesMax) = ([], 10)
    #expect(try await send("ping", host: "other.example").head.status == .forbidden)
    #expect(try await send("ping").head.status == .contentTooLarge)
  }

  @Test func failedWriteCancelsTheCall() async throws {
    let notes: Notes = Notes()
    server.addTool("t", "") { (_: NoArguments, call) -> Void in
      defer { notes.add("ended") }
      call.report(1)
      try await Task.sleep(for: .seconds(3_600))
    }
    await #expect(throws: Gone.self) {
      try await send("tools/call").writeBody { _ in throw Gone() }
    }
    try await notes.wait(for: 1)
  }

  @Test func droppedResponseCancelsTheCall() async throws {
    let notes: Notes = Notes()
    server.addTool("t", "") { (_: NoArguments, call) -> Void in
      defer { notes.add("ended") }
      call.report(1)
      try await Task.sleep(for: .seconds(3_600))
    }
    #expect(try await send("tools/call").contentLength == nil)
    try await notes.wait(for: 1)
  }

  @Test mutating func sessionHearsOfChanges() async throws {
    options.sessions = .init()
    let session: HTTPField? = try await handshake()
    _ = try await send("notifications/initialized", session: session)
    let stream: ToolServer.RouteResponse = try await send(nil, session: session)
    let notes: Notes = Notes()
    let reader = Task {
      try await stream.writeBody { notes.add(String(decoding: $0, as: UTF8.self)) }
    }
    try await notes.wait(for: 1)
    server.resourceListChanged()
    try await notes.wait(for: 2)
    reader.cancel()
    try await reader.value
    #expect(notes.all[1].contains("resources/list_changed"))
  }

  @Test mutating func eachRequestHasItsTokensScopes() async throws {
    server.addTool("t", "", options: .init(scopes: ["pay"])) { (_: NoArguments, _) in "paid" }
    options.sessions = .init()
    options.authorization = .bearer(resource: "http://localhost/mcp", issuers: []) {
      $0 == "old" ? nil : .init("ada", scopes: [$0])
    }
    let session: HTTPField? = try await handshake(token: "pay")
    let weak: HTTPResponse = try await send("tools/call", token: "read", session: session).head
    #expect(weak.status == .forbidden)
    #expect(weak.headerFields[.wwwAuthenticate]?.hasSuffix(#"scope="pay""#) == true)
    #expect(try await text(send("tools/list", token: "read")).contains(#""tools":[]"#))
    #expect(try await text(send("tools/call", token: "pay", session: session)).contains("paid"))
    #expect(try await send("ping", token: "old").head.status == .unauthorized)
  }

  @Test mutating func tokenCheckReadsTheBody() async throws {
    server.addTool("t", "") { (_: NoArguments, call) in "for \(call.principal ?? "")" }
    options.authorization = .init(resource: "http://localhost/mcp", issuers: []) { _, request in
      let body: String = String(decoding: try await request.body.collect(), as: UTF8.self)
      return .granted(try JSONText(parsing: body)["params"]?["name"]?.string ?? "")
    }
    #expect(try await text(send("tools/call", token: "a")).contains("for t"))
  }
}
