import Aloft
import AloftHTTP
import AloftHTTPCodec
import TestSupport
import Testing

/// Neither side takes a part of a stream, or of a WebSocket's messages, for all of it.
@Suite(.timeLimit(.minutes(2))) struct TruncationStories {
  private typealias Peer = SocketStories.Peer

  private static let post: String = "POST / HTTP/1.1|Host: x|Content-Length: 0||"

  @Test("A shutdown waits for the events that answer a POST", arguments: SocketProfile.allCases)
  func eventsOfPost(profile: SocketProfile) async throws {
    let server = HTTPServer { _ in
      .events { events in
        for word in 1...20 {
          try await events.send("word \(word)")
          try await Task.sleep(for: .milliseconds(20))
        }
      }
    }
    try await Place.serving(profile: profile, server) { place in
      let client: Client = try await Client(place)
      try await client.send(Self.post)
      _ = try await client.receive("word 1\n")
      await place.runtime.shutdown(within: .seconds(3_600))
      #expect(try await client.receive().hasSuffix("data: word 20\n\n|0||"))
      #expect(place.runtime.shutdownReport?.isClean == true)
    }
  }

  @Test(
    "Events that a shutdown interrupts get no last chunk, and are counted",
    arguments: SocketProfile.allCases, [false, true])
  func interruptedEvents(profile: SocketProfile, throwsAtShutdown: Bool) async throws {
    let runtime: Guarded<Runtime?> = Guarded(nil)
    let server = HTTPServer { _ in
      .events { events in
        try await events.send("word")
        // This returns normally when the task is cancelled, as a loop over an AsyncStream does.
        while !Task.isCancelled {
          if throwsAtShutdown, runtime.now?.isShuttingDown == true { throw CancellationError() }
          try? await Task.sleep(for: .milliseconds(10))
        }
      }
    }
    try await Place.serving(profile: profile, server) { place in
      runtime.with { $0 = place.runtime }
      let client: Client = try await Client(place)
      try await client.send(Self.post)
      _ = try await client.receive("word\n\n|")
      await place.runtime.shutdown(within: throwsAtShutdown ? .seconds(3_600) : .milliseconds(100))
      await #expect(throws: AloftError.self) {
        try await client.connection.messages.first { _ in true }
      }
      #expect(place.runtime.shutdownReport?.connections == 1)
    }
  }

  /// How a client ends its upload after two whole messages.
  enum UploadEnd: CaseIterable {
    case closeFrame, programCloses
    case finish, reset, withinFrame, closeFrameWithinMessage, protocolError

    var isOrderly: Bool { self == .closeFrame || self == .programCloses }
  }

  @Test("`messages` ends normally only after an orderly close", arguments: UploadEnd.allCases)
  func upload(end: UploadEnd) async throws {
    let (outcome, isOver) = (Guarded<String>(""), Signal())
    let server = HTTPServer { _ in
      .webSocket { socket in
        defer { Task { await isOver.raise() } }
        for try await message in socket.messages {
          outcome.with { $0 += "part, " }
          if message == .text("last") { try await socket.send("got") }
          if message == .text("last"), end == .programCloses { await socket.close() }
        }
        outcome.with { $0 += "stored" }
      }
    }
    try await Place.serving(profile: .ethernet, server) { place in
      let peer: Peer = try await Peer(place)
      try await peer.send("first")
      try await peer.send("last")
      #expect(try await peer.receive() == "got")
      switch end {
      case .closeFrame: try await peer.send(.close, WebSocketFrame.closing(1000, ""))
      case .finish, .programCloses: break
      case .reset: await peer.client.reset()
      case .withinFrame: try await peer.client.write([0x81, 0x84, 0, 0, 0, 0, 0x61])
      case .protocolError: try await peer.send(.text, [0xFF])
      case .closeFrameWithinMessage:
        try await peer.send(.text, [0x61], isFinal: false)
        try await peer.send(.close, WebSocketFrame.closing(1000, ""))
      }
      await peer.client.close()
      await isOver.wait()
      #expect(outcome.now == "part, part, " + (end.isOrderly ? "stored" : ""))
      await place.runtime.shutdown(within: .seconds(60))
      #expect(place.uncaught.now.isEmpty)
    }
  }

  @Test("`messages` throws in a cancelled task")
  func cancelledReader() async throws {
    let server = HTTPServer { _ in
      .webSocket { socket in
        let reader: Task<Void, any Error> = Task { for try await _ in socket.messages {} }
        reader.cancel()
        await #expect(throws: CancellationError.self) { try await reader.value }
      }
    }
    try await Place.serving(server) { place in
      let peer: Peer = try await Peer(place)
      #expect(try await peer.receive() == "close 1000 ")
    }
  }
}
