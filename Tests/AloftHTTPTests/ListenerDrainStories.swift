import Aloft
import AloftHTTP
import AloftHTTPCodec
import TestSupport
import Testing

/// An HTTP listener drains by itself, with the rules and the advice of a shutdown.
@Suite(.timeLimit(.minutes(2)))
struct ListenerDrainStories {
  private typealias Peer = SocketStories.Peer

  /// Reads until the socket is closed, and answers the server's close frame.
  private func lastWords(of peer: Peer) async throws -> [String] {
    var heard: [String] = []
    while let message: String = try await peer.receive() {
      heard.append(message)
      try await peer.send(.close, WebSocketFrame.closing(1001, ""))
    }
    return heard
  }

  @Test("A request in flight is answered before the drain returns")
  func request() async throws {
    let (arrived, journal): (Signal, Guarded<[String]>) = (Signal(), .init([]))
    let server = HTTPServer { _ in
      await arrived.raise()
      try await Task.sleep(for: .milliseconds(300))
      journal.with { $0.append("answered") }
      return .text("42")
    }
    try await Place.serving(loops: 2, server) { place in
      let client: Client = try await Client(place)
      try await client.send("GET / HTTP/1.1|Host: x||")
      await arrived.wait()
      let listener: Listener = place.listener
      let report: ShutdownReport = await listener.drain(within: .seconds(60))
      #expect(report.isClean && journal.now == ["answered"] && !place.runtime.isShuttingDown)
      let answer: String = try await client.receive()
      #expect(answer.hasPrefix("HTTP/1.1 200") && answer.hasSuffix("42"))
    }
  }

  @Test("A WebSocket that reads is told that the server goes away")
  func readingSocket() async throws {
    let server = HTTPServer { _ in .webSocket { for try await _ in $0.messages {} } }
    try await Place.serving(server) { place in
      let peer: Peer = try await Peer(place)
      async let report: ShutdownReport = place.listener.drain(within: .seconds(3_600))
      #expect(try await lastWords(of: peer).map { $0.hasPrefix("close 1001") } == [true])
      #expect(await report.isClean)
    }
  }

  @Test("The advice for a task that only sends names what a task can do", arguments: [false, true])
  func advice(isDrain: Bool) async throws {
    let server = HTTPServer { _ in
      .webSocket { _ in try await Task.sleep(for: .seconds(3_600)) }
    }
    try await Place.serving(server) { place in
      let (peer, lines): (Peer, Guarded<[String]>) = (try await Peer(place), .init([]))
      place.runtime.logShutdown { line in lines.with { $0.append(line) } }
      let ending: Task<ShutdownReport?, Never> = Task {
        if isDrain { return await place.listener.drain(within: .seconds(4)) }
        await place.runtime.shutdown(within: .seconds(4))
        return place.runtime.shutdownReport
      }
      _ = try? await lastWords(of: peer)
      #expect(await ending.value?.connections == 1)
      let line: String = try #require(lines.now.first)
      // That flag stays false during a listener's drain.
      #expect(line.contains("isShuttingDown") != isDrain && line.contains(".endlessWebSocket"))
      #expect(!line.contains("draining"))
    }
  }
}
