import Aloft
import AloftHTTP
import AloftHTTPCodec
import TestSupport
import Testing

/// The program learns of each error that it hasn't caught, and of each limit that is enforced.
@Suite(.timeLimit(.minutes(2))) struct ReportStories {
  private typealias Peer = SocketStories.Peer

  private struct NoTable: Error {}

  private static func failing(_ options: HTTPServer.Options = .init()) -> HTTPServer {
    HTTPServer(options) { request in
      switch request.path {
      case "/stream": return .stream { _ in throw NoTable() }
      case "/socket": return .webSocket { _ in throw NoTable() }
      default: throw NoTable()
      }
    }
  }

  private static func provokeFailures(_ place: Place) async throws {
    _ = try await Client.ask("DELETE /orders?key=1 HTTP/1.1|Host: x|Connection: close||", place)
    _ = try await Client.ask("GET /stream?key=1 HTTP/1.1|Host: x||", place)
    let peer: Peer = try await Peer(place.connect(), "/socket?key=1")
    #expect(try await peer.receive() == "close 1011 the server has failed")
  }

  @Test("Errors go to the runtime's hook, with the method and the path but without the query")
  func runtimeHook() async throws {
    try await Place.serving(Self.failing()) { place in
      try await Self.provokeFailures(place)
      let errors: [UncaughtError] = place.uncaught.now
      #expect(
        errors.map(\.description) == [
          #"request "DELETE /orders" has failed: NoTable()"#,
          #"request "GET /stream" has failed: NoTable()"#,
          #"WebSocket "GET /socket" has failed: NoTable()"#,
        ])
      #expect(errors.allSatisfy { if case .connection = $0.source { true } else { false } })
    }
  }

  @Test("A server's own hook takes them instead")
  func serverHook() async throws {
    let count: Guarded<Int> = Guarded(0)
    var options: HTTPServer.Options = HTTPServer.Options()
    options.onUncaughtError = { error in count.with { $0 += error is NoTable ? 1 : 0 } }
    try await Place.serving(Self.failing(options)) { place in
      try await Self.provokeFailures(place)
      #expect(count.now == 3 && place.uncaught.now.isEmpty)
    }
  }

  /// Announces `length` bytes and writes four, either within `received` or later.
  private final class WrongLength: HTTPHandler {
    private let length: Int
    private let isLate: Bool

    init(_ length: Int, isLate: Bool) { (self.length, self.isLate) = (length, isLate) }

    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
      let answer: @Sendable () -> Void = { [length] in
        let bytes: [UInt8] = Array("Zoë".utf8)
        exchange.begin(.ok, length: length)
        exchange.write(bytes.span.bytes)
        exchange.finish()
      }
      if isLate { try? exchange.eventLoop.execute(answer) } else { answer() }
    }
  }

  enum Writer: CaseIterable { case task, callback, laterCallback }

  @Test("A wrong length is reported once, with both lengths", arguments: Writer.allCases, [3, 5])
  func wrongLength(writer: Writer, length: Int) async throws {
    let server: HTTPServer =
      writer == .task
      ? HTTPServer { _ in .stream(length: length) { try await $0.write("Zoë") } }
      : HTTPServer(handler: WrongLength(length, isLate: writer == .laterCallback))
    try await Place.serving(server) { place in
      _ = try await Client.ask("GET /name HTTP/1.1|Host: x||", place)
      await place.runtime.shutdown(within: .seconds(60))
      let errors: [UncaughtError] = place.uncaught.now
      #expect(errors.map(\.name) == ["GET /name"])
      let text: String = errors.first?.description ?? ""
      #expect(text.contains("length of \(length) bytes") && text.contains(" 4 bytes"), "\(text)")
    }
  }

  private static let limited: [(limit: String, request: String)] = [
    ("headBytesMax", "GET /" + String(repeating: "a", count: 400) + " HTTP/1.1|Host: x||"),
    ("headBytesMax", "GET / HTTP/1.1|Host: " + String(repeating: "a", count: 400) + "||"),
    ("fieldsMax", "GET / HTTP/1.1|Host: x|" + String(repeating: "a: b|", count: 9) + "|"),
    ("bodyBytesMax", "POST / HTTP/1.1|Host: x|Content-Length: 11||"),
    ("collect(upTo:)", "POST / HTTP/1.1|Host: x|Connection: close|Content-Length: 4||abcd"),
    ("headTimeout", "GET / HT"),
    ("bodyTimeout", "POST / HTTP/1.1|Host: x|Content-Length: 2||a"),
    ("origins", Peer.request + "Origin: https://y|Connection: close||"),
    ("pingInterval", Peer.request + "|"),
    ("closeTimeout", Peer.request.replacing("GET /", with: "GET /close") + "|"),
  ]

  private static func limitedServer(_ limit: String) -> HTTPServer {
    let short: Duration = .milliseconds(50)
    var (options, socket) = (HTTPServer.Options(), WebSocketOptions())
    (options.headBytesMax, options.fieldsMax, options.bodyBytesMax) = (300, 8, 10)
    socket.messageBytesMax = 3
    if limit == "headTimeout" { options.headTimeout = short }
    if limit == "bodyTimeout" { options.bodyTimeout = short }
    if limit == "idleTimeout" { options.idleTimeout = .seconds(1) }
    if limit == "pingInterval" { socket.pingInterval = short }
    if limit == "closeTimeout" { socket.closeTimeout = short }
    return HTTPServer(options) { [socket] request in
      if request.method == .post { return .init(body: try await request.body.collect(upTo: 3)) }
      if request.path == "/poll" { try await Task.sleep(for: .seconds(3_600)) }
      return .webSocket(socket) { socket in
        if request.path != "/close" { for try await _ in socket.messages {} }
      }
    }
  }

  private static func expectLine(about limit: String, _ place: Place) {
    let lines: [String] = place.limits.now
    #expect(lines.count == 1 && lines[0].hasPrefix("the limit \(limit) was reached"), "\(lines)")
    #expect(place.uncaught.now.isEmpty)
  }

  @Test("Each limit is logged by its name, and is no uncaught error", arguments: limited)
  func limit(_ limit: String, request: String) async throws {
    try await Place.serving(Self.limitedServer(limit)) { place in
      _ = try await Client.ask(request, place)
      Self.expectLine(about: limit, place)
    }
  }

  @Test("A message that is too large is logged")
  func largeMessage() async throws {
    try await Place.serving(Self.limitedServer("messageBytesMax")) { place in
      let peer: Peer = try await Peer(place)
      try await peer.send("four")
      #expect(try await peer.receive()?.hasPrefix("close 1009") == true)
      Self.expectLine(about: "messageBytesMax", place)
    }
  }

  @Test("The idle timeout is logged only if it cuts a request off")
  func idleTimeout() async throws {
    try await Place.serving(Self.limitedServer("idleTimeout")) { place in
      _ = try await Client.ask("", place)
      #expect(place.limits.now.isEmpty)
      let client: Client = try await Client(place)
      try await client.send("GET /poll HTTP/1.1|Host: x||")
      await client.connection.finishWriting()
      _ = try await client.receive()
      Self.expectLine(about: "idleTimeout", place)
    }
  }
}
