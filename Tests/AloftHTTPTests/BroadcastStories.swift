import Aloft
import AloftHTTP
import AloftHTTPCodec
import TestSupport
import Testing

/// Broadcasts respect the state of a WebSocket that is a member.
@Suite(.timeLimit(.minutes(2))) struct BroadcastStories {
  /// Broadcasts a text, and returns how many members it has reached.
  private typealias Broadcast = (String) async -> Int

  /// One member, which echoes, and closes when it is told "close".
  private static func withMember(
    _ profile: SocketProfile = .loopback, skips: Bool = false,
    _ body: (SocketStories.Peer, Broadcast) async throws -> Void
  ) async throws {
    let member = Guarded<Connection?>(nil)
    let server = HTTPServer { _ in
      .webSocket(.ofChat) { socket in
        member.with { $0 = socket.connection }
        try await socket.send("in")
        for try await message in socket.messages {
          if message == .text("close") { await socket.close(4_001) }
          try? await socket.send(message)
        }
      }
    }
    var options = ConnectionOptions()
    options.skipsWhenFull = skips
    try await Place.serving(options: options, profile: profile, server) { place in
      let peer = try await SocketStories.Peer(place)
      #expect(try await peer.receive() == "in")
      let room = try place.runtime.registry.group("room")
      let connection: Connection = try #require(member.now)
      try await place.runtime.eventLoops[0].run { try room.join(connection) }
      try await body(peer) { (text: String) in
        await withCheckedContinuation { (result: CheckedContinuation<Int, Never>) in
          room.broadcast(WebSocket.frame(text)) { reached, _ in result.resume(returning: reached) }
        }
      }
    }
  }

  private static func text(_ number: Int) -> String {
    "\(number) " + String(repeating: "x", count: 32 << 10)
  }

  /// Returns how many messages were taken before the first that wasn't.
  private static func fill(_ broadcast: Broadcast) async -> Int {
    var count: Int = 0
    while await broadcast(text(count)) == 1 { count += 1 }
    return count
  }

  @Test("Nothing follows a close frame")
  func afterClose() async throws {
    try await Self.withMember { peer, broadcast in
      try await peer.send("close")
      #expect(try await peer.receive() == "close 4001 ")
      let reached: Int = await broadcast("late")
      #expect(reached == 0)
      try await peer.send(.close, WebSocketFrame.closing(4_001, ""))
      #expect(try await peer.receive() == nil)
    }
  }

  @Test("A member that reads nothing is closed, and sees no gap", arguments: SocketProfile.allCases)
  func slowMember(profile: SocketProfile) async throws {
    try await Self.withMember(profile) { peer, broadcast in
      let count: Int = await Self.fill(broadcast)
      _ = await broadcast("behind the gap")
      var next: Int = 0
      while let message = try await peer.receive() {
        let isNext: Bool = message == Self.text(next)
        try #require(isNext, "message \(next)")
        next += 1
      }
      #expect(next <= count)
    }
  }

  @Test("With skipsWhenFull it misses messages, and stays", arguments: SocketProfile.allCases)
  func skipping(profile: SocketProfile) async throws {
    try await Self.withMember(profile, skips: true) { peer, broadcast in
      let count: Int = await Self.fill(broadcast)
      for number in 0..<count {
        let isNext: Bool = try await peer.receive() == Self.text(number)
        try #require(isNext, "message \(number)")
      }
      let reached: Int = await broadcast("later")
      #expect(reached == 1)
      #expect(try await peer.receive() == "later")
    }
  }
}
