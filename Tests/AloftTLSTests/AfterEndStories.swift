import Aloft
import AloftHTTP
import AloftTLS
import TestSupport
import Testing

/// What is kept of requests and WebSockets, here over TLS, reports their end after the runtime's.
@Suite(.timeLimit(.minutes(2))) struct AfterEndStories {
  private struct Kept {
    var exchange: HTTPExchange?
    var request: HTTPRequest?
    var writer: HTTPBodyWriter?
    var events: HTTPEventWriter?
    var socket: AsyncWebSocket?

    var isComplete: Bool {
      exchange != nil && request != nil && writer != nil && events != nil && socket != nil
    }
  }

  private final class Keeper: HTTPHandler, WebSocketHandler {
    let kept: Guarded<Kept> = .init(Kept())

    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
      kept.with { $0.exchange = exchange }
    }

    func keep(_ change: (inout Kept) -> Void) async throws {
      kept.with(change)
      try await Task.sleep(for: .seconds(600))
    }

    func respond(to request: HTTPRequest) async throws -> HTTPResponse {
      switch request.path {
      case "/stream": return .stream { writer in try await self.keep { $0.writer = writer } }
      case "/events": return .events { events in try await self.keep { $0.events = events } }
      case "/socket": return .webSocket { socket in try await self.keep { $0.socket = socket } }
      default:
        try await keep { $0.request = request }
        return HTTPResponse()
      }
    }
  }

  private static let upgrade: String =
    "connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n"
    + "sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"

  private static func live(on runtime: Runtime, _ keeper: Keeper) async throws {
    let (local, options) = (SocketAddress("127.0.0.1", 0), try Certificates.server())
    let plain: Listener = try await runtime.listen(
      on: local, options: options, handler: HTTPServer(handler: keeper))
    let tasks: Listener = try await runtime.listen(
      on: local, options: options, handler: HTTPServer { try await keeper.respond(to: $0) })
    var clients: [AsyncConnection] = []
    for (listener, line, fields) in [
      (plain, "GET /", ""), (tasks, "POST /", "content-length: 9\r\n"), (tasks, "GET /stream", ""),
      (tasks, "GET /events", ""), (tasks, "GET /socket", upgrade),
    ] {
      clients.append(
        try await runtime.connect(to: listener.address, options: Certificates.client()))
      try await clients.last?.write("\(line) HTTP/1.1\r\nhost: a\r\n\(fields)\r\n")
    }
    while !keeper.kept.now.isComplete { try await Task.sleep(for: .milliseconds(1)) }
    await runtime.shutdown(within: .zero)
    withExtendedLifetime(clients) {}
  }

  private static func use(_ exchange: HTTPExchange, _ socket: WebSocket, _ keeper: Keeper) {
    let bytes: [UInt8] = [1]
    let answers: [Bool] = [
      exchange.respond(.text("late")), exchange.begin(.ok), exchange.upgrade(handler: keeper),
    ]
    #expect(answers == [false, false, false])
    let writes: [Connection.WriteResult] = [
      exchange.write(bytes.span.bytes), socket.send("late"), socket.send(bytes), socket.ping(),
    ]
    #expect(writes.allSatisfy { $0 == .closed })
    exchange.context = keeper
    #expect(exchange.context == nil && exchange.connection.tls == nil)
    _ = (exchange.peer.tls, exchange.trailers)
    exchange.pauseBody()
    exchange.resumeBody()
    exchange.finish()
    exchange.abort()
    socket.pauseReading()
    socket.resumeReading()
    socket.close()
  }

  @Test("No call traps or waits", arguments: [false, true])
  func calls(prefersLoop: Bool) async throws {
    let (runtime, keeper) = (try Runtime(), Keeper())
    try await Self.live(on: runtime, keeper)
    try await withTaskExecutorPreference(prefersLoop ? runtime.eventLoops[0].executor : nil) {
      let kept: Kept = keeper.kept.now
      let socket: AsyncWebSocket = try #require(kept.socket)
      Self.use(try #require(kept.exchange), socket.socket, keeper)
      #expect(kept.request?.peer.tls != nil)
      await #expect(throws: AloftError.self) { try await kept.request?.body.collect() }
      await #expect(throws: AloftError.self) { try await kept.writer?.write("late") }
      await #expect(throws: AloftError.self) { try await kept.events?.send("late") }
      await #expect(throws: AloftError.self) { try await socket.send("late") }
      await #expect(throws: AloftError.self) { try await socket.ping() }
      await #expect(throws: AloftError.self) { try await socket.messages.first { _ in true } }
      await socket.close()
      _ = await socket.closeCode
    }
  }
}
