import Aloft
import AloftHTTP
import Dispatch
import TestSupport
import Testing

/// Any thread or task may answer a request and use a WebSocket, and its calls keep their order.
struct ForeignAnswerStories {
  /// Calls a closure for each request.
  final class Handler: HTTPHandler {
    private let answer: @Sendable (HTTPExchange) -> Void

    init(_ answer: @escaping @Sendable (HTTPExchange) -> Void) { self.answer = answer }

    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) { answer(exchange) }
  }

  /// Greets from a task, and closes.
  final class Greeter: WebSocketHandler {
    func opened(_ socket: WebSocket) {
      Task {
        socket.pauseReading()
        for word in ["one", "two"] { #expect(socket.send(word) == .accepted) }
        socket.resumeReading()
        socket.close(1000, reason: "bye")
      }
    }
  }

  /// An actor without a loop's executor.
  actor Writer {
    func write(_ text: String, to exchange: HTTPExchange) {
      exchange.write(Array(text.utf8).span.bytes)
    }
  }

  private static let lastRequest: String = "GET / HTTP/1.1|host: a|connection: close||"

  @Test("A task answers pipelined requests")
  func respondFromTask() async throws {
    let handler = Handler { exchange in
      Task { #expect(exchange.respond(.text("found"))) }
    }
    try await Place.serving(HTTPServer(handler: handler)) { place in
      let answers: String = try await Client.ask(
        "GET / HTTP/1.1|host: a||" + Self.lastRequest, place)
      #expect(answers.ranges(of: "||found").count == 2)
    }
  }

  @Test("A thread streams a body")
  func streamFromThread() async throws {
    let handler = Handler { exchange in
      DispatchQueue.global().async {
        exchange.begin(.ok)
        for part in ["ab", "c"] { exchange.write(Array(part.utf8).span.bytes) }
        exchange.finish()
      }
    }
    try await Place.serving(HTTPServer(handler: handler)) { place in
      let answer: String = try await Client.ask(Self.lastRequest, place)
      #expect(answer.hasSuffix("||2|ab|1|c|0||"))
    }
  }

  @Test("Posted parts of a body use the room that their senders were promised")
  func promisedRoom() async throws {
    let part: [UInt8] = .init(repeating: UInt8(ascii: "#"), count: 1_024)
    let (burstCount, partsPerBurst): (Int, Int) = (16, 15)
    var options = ConnectionOptions()
    options.writeQueueMax = 16 << 10
    let handler = Handler { exchange in
      Task {
        exchange.begin(.ok)
        // All bursts meet, as those of several senders can.
        for _ in 0..<burstCount {
          await withCheckedContinuation { (waiter: CheckedContinuation<Void, Never>) in
            exchange.connection.whenRoom { _ in waiter.resume() }
          }
        }
        for _ in 0..<burstCount * partsPerBurst { exchange.write(part.span.bytes) }
        exchange.finish()
      }
    }
    let server = HTTPServer(handler: handler)
    try await Place.serving(options: options, profile: .ethernet, server) { place in
      let client = try await Client(place)
      try await client.send(Self.lastRequest)
      var byteCount: Int = 0
      for try await bytes in client.connection.messages {
        byteCount += bytes.count { $0 == UInt8(ascii: "#") }
      }
      #expect(byteCount == burstCount * partsPerBurst * part.count)
    }
  }

  @Test("A task's parts keep their order between an actor and the loop")
  func orderOfTask() async throws {
    let parts: [String] = (0..<500).map { "\($0)," }
    let writer = Writer()
    let handler = Handler { exchange in
      Task(executorPreference: exchange.eventLoop.executor) {
        exchange.begin(.ok, length: parts.joined().utf8.count)
        for (index, part) in parts.enumerated() {
          if index % 3 == 0 {
            exchange.write(Array(part.utf8).span.bytes)
          } else {
            await writer.write(part, to: exchange)
          }
        }
        exchange.finish()
      }
    }
    try await Place.serving(HTTPServer(handler: handler)) { place in
      let answer: String = try await Client.ask(Self.lastRequest, place)
      #expect(answer.hasSuffix("||" + parts.joined()))
    }
  }

  @Test("Tasks upgrade a request, send on its WebSocket and close it")
  func socketFromTask() async throws {
    let handler = Handler { exchange in
      Task { #expect(exchange.upgrade(handler: Greeter())) }
    }
    try await Place.serving(HTTPServer(handler: handler)) { place in
      let client = try await Client(place)
      try await client.send(
        "GET / HTTP/1.1|host: a|upgrade: websocket|connection: upgrade|sec-websocket-version: 13|"
          + "sec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==||")
      #expect(try await client.receive("||").hasPrefix("HTTP/1.1 101"))
      let frames: String = try await client.receive("bye")
      #expect(frames.contains(/one.*two.*bye/))
      await client.connection.reset()
    }
  }
}
