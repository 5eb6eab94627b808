import Aloft
import AloftHTTP
import AloftHTTPCodec
import TestSupport
import Testing

/// Whatever waits for a client ends when the client has gone.
@Suite(.timeLimit(.minutes(2))) struct DepartureStories {
  private static let get: String = "GET / HTTP/1.1|Host: x||"

  /// Waits for news that doesn't come.
  private static func wait(_ began: Signal, _ cancelled: Signal) async {
    await began.raise()
    try? await Task.sleep(for: .seconds(3_600))
    await cancelled.raise()
  }

  private final class Waiting: HTTPHandler {
    let (began, ended) = (Signal(), Signal())
    let hasContext = Guarded(false)

    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
      exchange.context = self
      Task { await began.raise() }
    }

    func closed(_ exchange: HTTPExchange) {
      hasContext.with { $0 = exchange.context === self }
      Task { await ended.raise() }
    }
  }

  @Test("A handler finds its context when the connection has ended")
  func context() async throws {
    var options = HTTPServer.Options()
    options.cancelsOnHalfClose = true
    let handler = Waiting()
    try await Place.serving(HTTPServer(options, handler: handler)) { place in
      let client = try await Client(place)
      try await client.send(Self.get)
      await handler.began.wait()
      await client.connection.close()
      await handler.ended.wait()
      #expect(handler.hasContext.now)
    }
  }

  @Test("A long poll ends after its client: at once, or in a while", arguments: [true, false])
  func longPoll(atOnce: Bool) async throws {
    var options = HTTPServer.Options()
    options.cancelsOnHalfClose = atOnce
    options.idleTimeout = .seconds(atOnce ? 3_600 : 2)
    let (began, cancelled) = (Signal(), Signal())
    let server = HTTPServer(options) { _ in
      await Self.wait(began, cancelled)
      return .text("too late")
    }
    try await Place.serving(server) { place in
      let client = try await Client(place)
      try await client.send(Self.get)
      await began.wait()
      await client.connection.close()
      await cancelled.wait()
    }
  }

  @Test("Long polls whose clients have gone give way at the limit of connections")
  func givingWay() async throws {
    var options = HTTPServer.Options()
    options.idleTimeout = .seconds(3_600)
    let polls = Guarded(0)
    let server = HTTPServer(options) { request in
      guard request.path == "/" else { return .text("served") }
      polls.with { $0 += 1 }
      try await Task.sleep(for: .seconds(3_600))
      return .text("too late")
    }
    try await Runtime.with { clients in
      try await Runtime.with(.init(eventLoops: 1, connectionsMax: 4), drain: .zero) { runtime in
        let listener = try await runtime.listen(on: .init("127.0.0.1", 0), handler: server)
        let place = Place(runtime: runtime, clients: clients, listener: listener)
        for count in 1...4 {
          let client = try await Client(place)
          try await client.send(Self.get)
          while polls.now < count { try await Task.sleep(for: .milliseconds(1)) }
          await client.connection.close()
        }
        let other: String = "GET /other HTTP/1.1|Host: x|Connection: close||"
        while (try? await Client.ask(other, place))?.hasSuffix("served") != true {
          try await Task.sleep(for: .milliseconds(10))
        }
      }
    }
  }

  @Test("A task that reads a body behind the response is told that no more comes")
  func lateReader() async throws {
    let (ended, hasThrown) = (Signal(), Guarded(false))
    let server = HTTPServer { request in
      Task {
        let body: [UInt8]? = try? await request.body.collect()
        hasThrown.with { $0 = body == nil }
        await ended.raise()
      }
      return .text("early")
    }
    try await Place.serving(server) { place in
      let client = try await Client(place)
      try await client.send("POST / HTTP/1.1|Host: x|Content-Length: 10||")
      #expect(try await client.receive("early").hasPrefix("HTTP/1.1 200"))
      await ended.wait()
      #expect(hasThrown.now)
    }
  }

  @Test("A socket's task is cancelled by its end, and gets the last messages", arguments: [0, 3])
  func socket(count: Int) async throws {
    var options = WebSocketOptions()
    options.closeTimeout = count == 0 ? .seconds(3_600) : .milliseconds(10)
    let (began, cancelled, ended) = (Signal(), Signal(), Signal())
    let messages = Guarded<[WebSocketMessage]>([])
    let server = HTTPServer { [options] _ in
      .webSocket(options) { socket in
        await Self.wait(began, cancelled)
        await #expect(throws: HTTPConnectionClosed.self) {
          for try await message in socket.messages { messages.with { $0.append(message) } }
        }
        await ended.raise()
      }
    }
    try await Place.serving(server) { place in
      let peer = try await SocketStories.Peer(place)
      await began.wait()
      for number in 0..<count { try await peer.send("\(number)") }
      await peer.client.close()
      await ended.wait()
      #expect(messages.now == (0..<count).map { .text("\($0)") })
    }
  }

  @Test("A reader that is cancelled loses no message, on any thread", arguments: [false, true])
  func cancelledReader(isOnLoop: Bool) async throws {
    let count: Int = 300
    let server = HTTPServer { _ in
      .webSocket { socket in
        let executor: (any TaskExecutor)? = isOnLoop ? socket.socket.eventLoop.executor : nil
        for turn in 0..<count {
          let reader = Task.detached(executorPreference: executor) {
            try? await socket.messages.first { _ in true }
          }
          try await socket.send("go")
          for _ in 0..<turn % 8 { await Task.yield() }
          reader.cancel()
          var message: WebSocketMessage? = await reader.value
          if message == nil { message = try await socket.messages.first { _ in true } }
          try await socket.send(message ?? .text("lost"))
        }
      }
    }
    try await Place.serving(server) { place in
      let peer = try await SocketStories.Peer(place)
      for number in 0..<count {
        try await peer.send("\(number)")
        #expect(try await peer.receive() == "go")
        #expect(try await peer.receive() == "\(number)")
      }
    }
  }

  @Test("A client that reads only when it has sent all gets its early refusal")
  func earlyRefusal() async throws {
    let server = HTTPServer { _ in throw HTTPError(.unauthorized, "no token") }
    try await Place.serving(server) { place in
      let client = try await Client(place)
      try await client.send("POST / HTTP/1.1|Host: x|Content-Length: 1000000||")
      // For longer than a silent peer is waited for.
      let end: ContinuousClock.Instant = .now + .seconds(3)
      while .now < end {
        try await client.send("x")
        try await Task.sleep(for: .milliseconds(20))
      }
      #expect(try await client.receive("no token").hasPrefix("HTTP/1.1 401"))
    }
  }
}
