import Aloft
import AloftHTTP
import TestSupport
import Testing

/// No client takes a part of a response, or messages with a gap, for all of them.
@Suite(.timeLimit(.minutes(2))) struct CutOffStories {
  private static let part: [UInt8] = Array(repeating: 0x61, count: 64 << 10)

  /// Reads to the end; false at a reset.
  private static func endsInOrder(_ connection: AsyncConnection) async -> Bool {
    do {
      for try await _ in connection.messages {}
      return true
    } catch {
      return false
    }
  }

  @Test(
    "A download without a length that is cut off is reset", arguments: SocketProfile.allCases,
    [false, true])
  func download(profile: SocketProfile, isIdle: Bool) async throws {
    var options: ConnectionOptions = ConnectionOptions()
    options.idleTimeout = isIdle ? .seconds(1) : nil
    let server: HTTPServer = HTTPServer { _ in
      .stream { body in
        try await body.write("row\n")
        try await Task.sleep(for: .seconds(600))
      }
    }
    try await Place.serving(options: options, profile: profile, server) { place in
      let client: Client = try await Client(place)
      try await client.send("GET / HTTP/1.0||")
      _ = try await client.receive("row\n")
      if !isIdle { await place.runtime.shutdown(within: .milliseconds(50)) }
      #expect(await !Self.endsInOrder(client.connection))
    }
  }

  @Test("Between two responses the runtime's end is an orderly one")
  func betweenResponses() async throws {
    try await Place.serving(HTTPServer { _ in .text("done") }) { place in
      let client: Client = try await Client(place)
      try await client.send("GET / HTTP/1.1|host: a||")
      _ = try await client.receive("done")
      await place.runtime.shutdown(within: .zero)
      #expect(await Self.endsInOrder(client.connection))
    }
  }

  /// Has no `writable`, and writes until it is refused.
  private final class Flood: HTTPHandler, WebSocketHandler {
    let results: Guarded<[Connection.WriteResult]> = Guarded([])

    private func pour(_ write: () -> Connection.WriteResult) {
      var result: Connection.WriteResult = .accepted
      for _ in 0..<2_000 where result == .accepted { result = write() }
      results.with { $0.append(result) }
    }

    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
      guard request.path == "/stream" else {
        _ = exchange.upgrade(handler: self)
        return
      }
      exchange.begin(.ok)
      let bytes: [UInt8] = part
      pour { exchange.write(bytes.span.bytes) }
      exchange.finish()
    }

    func received(_ socket: WebSocket, text: RawSpan) { pour { socket.send(part) } }
  }

  @Test(
    "Without writable, a stream or a WebSocket that finds no room is reset",
    arguments: SocketProfile.allCases)
  func refused(profile: SocketProfile) async throws {
    let flood: Flood = Flood()
    try await Place.serving(profile: profile, HTTPServer(handler: flood)) { place in
      let client: Client = try await Client(place)
      try await client.send("GET /stream HTTP/1.1|host: a||")
      let peer: SocketStories.Peer = try await SocketStories.Peer(place)
      try await peer.send("go")
      #expect(eventually { flood.results.now.count == 2 })
      #expect(flood.results.now == [.closed, .closed])
      #expect(await !Self.endsInOrder(client.connection))
      #expect(await !Self.endsInOrder(peer.client))
    }
  }

  /// Answers each text with 200 KB that begin with it, and ignores the result.
  private final class Records: HTTPHandler, WebSocketHandler {
    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
      exchange.upgrade(handler: self)
    }

    func received(_ socket: WebSocket, text: RawSpan) {
      let name: String = text.withUnsafeBytes { String(decoding: $0, as: UTF8.self) }
      socket.send(name + String(repeating: " ", count: 200_000))
    }
  }

  @Test(
    "A WebSocket's messages wait while its output is behind, and all are answered in order",
    arguments: SocketProfile.allCases)
  func pipelined(profile: SocketProfile) async throws {
    try await Place.serving(profile: profile, HTTPServer(handler: Records())) { place in
      let peer: SocketStories.Peer = try await SocketStories.Peer(place)
      let letters: [UInt8] = (0..<60).map { 0x41 + $0 }
      try await peer.client.write(letters.flatMap { [0x81, 0x81, 0, 0, 0, 0, $0] })
      for letter in letters { try #require(try await peer.receive()?.utf8.first == letter) }
    }
  }
}
