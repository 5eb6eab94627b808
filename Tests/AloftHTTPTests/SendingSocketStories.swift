import Aloft
import AloftHTTP
import AloftHTTPCodec
import TestSupport
import Testing

/// WebSockets whose tasks only send, and a room whose members read slower than one of them talks.
@Suite(.timeLimit(.minutes(2))) struct SendingSocketStories {
  private typealias Peer = SocketStories.Peer

  @Test(
    "A socket that unread heartbeats have paused ends when its client has gone",
    arguments: [(SocketProfile.loopback, true), (.ethernet, true), (.ethernet, false)])
  func goneClient(profile: SocketProfile, keepsSending: Bool) async throws {
    var options: WebSocketOptions = WebSocketOptions()
    // The client's socket lingers after its close, until it has received nothing for two seconds.
    options.pingInterval = keepsSending ? nil : .seconds(3)
    options.closeTimeout = keepsSending ? .seconds(3_600) : .milliseconds(10)
    let (failure, isOver) = (Guarded<(any Error)?>(nil), Signal())
    let server = HTTPServer { [options] _ in
      .webSocket(options) { socket in
        do {
          while !socket.connection.isReadingPaused { try await Task.sleep(for: .milliseconds(5)) }
          try await socket.send("paused")
          while true {
            try await Task.sleep(for: keepsSending ? .milliseconds(10) : .seconds(3_600))
            try await socket.send("tick")
          }
        } catch {
          failure.with { $0 = error }
          await isOver.raise()
        }
      }
    }
    try await Place.serving(profile: profile, server) { place in
      let peer: Peer = try await Peer(place)
      try await peer.send(String(repeating: "x", count: 70_000))
      #expect(try await peer.receive() == "paused")
      // The kernel keeps this one, so the server's connection doesn't close at its failure.
      try await peer.send("heartbeat")
      if keepsSending { await peer.client.reset() } else { await peer.client.close() }
      await isOver.wait()
      #expect(keepsSending ? failure.now is HTTPConnectionClosed : failure.now is CancellationError)
      try await eventually("the connection's end") { place.runtime.statistics.open == 0 }
    }
  }

  @Test("A socket isn't pinged while it talks, and is pinged once it is silent")
  func pings() async throws {
    var options: WebSocketOptions = WebSocketOptions()
    let interval: Duration = .milliseconds(400)
    options.pingInterval = interval
    try await Place.serving(SocketStories.echo(options)) { place in
      var sentAt: ContinuousClock.Instant = .now
      let peer: Peer = try await Peer(place)
      for _ in 0..<50 {
        let previous: ContinuousClock.Instant = exchange(&sentAt, with: .now)
        try await peer.send("talk")
        // A stalled machine may have caused a real silence.
        let answer: String? = try await peer.receive()
        guard previous.duration(to: .now) < interval * 0.9 else { return }
        #expect(answer == "talk" && peer.keepAlivePings == 0)
        try await Task.sleep(for: .milliseconds(20))
      }
      #expect(try await peer.client.messages.first { _ in true } == [0x89, 0])
    }
  }

  @Test("With `broadcast(_:within:)`, one who talks fast costs no reader its connection")
  func fastTalker() async throws {
    let room: Guarded<Registry.Group?> = Guarded(nil)
    let server = HTTPServer { _ in
      .webSocket(.ofChat) { socket in
        let room: Registry.Group = try #require(room.now)
        try room.join(socket.connection)
        try await socket.send("in")
        for try await case .text(let text) in socket.messages {
          try await room.broadcast(WebSocket.frame(text), within: .seconds(60))
        }
      }
    }
    let (text, count) = (String(repeating: "x", count: 500_000), 5)
    try await Place.serving(profile: .ethernet, server) { place in
      let group: Registry.Group = try place.runtime.registry.group("room")
      room.with { $0 = group }
      var members: [Peer] = []
      for _ in 0..<4 {
        members.append(try await Peer(place))
        #expect(try await members.last?.receive() == "in")
      }
      try await withThrowingDiscardingTaskGroup { readers in
        for member in members {
          readers.addTask { [client = member.client] in
            var left: Int = count * (text.utf8.count + 10)
            while left > 0 {
              left -= try #require(try await client.messages.first { _ in true }).count
              try await Task.sleep(for: .milliseconds(1))
            }
          }
        }
        for _ in 0..<count { try await members[0].send(text) }
      }
      #expect(place.limits.now.isEmpty)
      for member in members { await member.client.close() }
    }
  }
}
