import Aloft
import AloftHTTP
import AloftHTTPCodec
import TestSupport
import Testing

extension WebSocketOptions {
  /// For a socket whose other writers owe it no answer.
  static var ofChat: WebSocketOptions {
    var options: WebSocketOptions = .init()
    options.awaitsOtherWriters = false
    return options
  }
}

/// A shutdown closes no WebSocket that may be owed an answer. Its limit is an hour unless a story
/// is about the wait for half of it.
@Suite(.timeLimit(.minutes(2)))
struct SocketShutdownStories {
  private typealias Peer = SocketStories.Peer

  private static let goodbye: String = "close 1001 the server is being shut down"
  private static let cutOff: String =
    "close 1012 the server was shut down before its answer was complete"

  /// Upgrades each request, and leaves the socket to a handler.
  private final class Upgrade<Handler: WebSocketHandler>: HTTPHandler {
    private let handler: Handler

    init(_ handler: Handler) { self.handler = handler }

    func received(_ request: HTTPRequestHead, _ exchange: HTTPExchange) {
      _ = exchange.upgrade(handler: handler)
    }
  }

  /// It has no `draining` of its own.
  private final class Silent: WebSocketHandler {}

  private final class Polite: WebSocketHandler {
    func draining(_ socket: WebSocket) {
      socket.send("bye")
      socket.close(1001, reason: "the server is being shut down")
    }
  }

  /// Shuts down, and returns what the peer gets until the socket is closed.
  private func shutDown(_ place: Place, within limit: Duration, _ peer: Peer) async throws
    -> [String]
  {
    async let end: Void = place.runtime.shutdown(within: limit)
    var heard: [String] = []
    while let message: String = try await peer.receive() {
      heard.append(message)
      if message == Self.goodbye { try await peer.send(.close, WebSocketFrame.closing(1001, "")) }
    }
    await end
    return heard
  }

  @Test(
    "A task answers the messages that it has got, also by children",
    arguments: SocketProfile.allCases, [false, true])
  func task(profile: SocketProfile, inChildren: Bool) async throws {
    let server = HTTPServer { _ in
      .webSocket { socket in
        // Without optimisation, a strong capture here would count as another holder of the socket.
        try await withThrowingDiscardingTaskGroup { [unowned socket] group in
          for try await message in socket.messages {
            let answer: @Sendable () async throws -> Void = {
              try await Task.sleep(for: .milliseconds(500))
              try await socket.send(message)
            }
            try await socket.send("begun")
            if inChildren { group.addTask(operation: answer) } else { try await answer() }
          }
        }
      }
    }
    try await Place.serving(profile: profile, server) { place in
      let peer: Peer = try await Peer(place)
      try await peer.send("order")
      #expect(try await peer.receive() == "begun")
      #expect(try await shutDown(place, within: .seconds(3_600), peer) == ["order", Self.goodbye])
      #expect(place.runtime.shutdownReport?.isClean == true)
    }
  }

  @Test("A handler closes its socket in `draining`")
  func ownDraining() async throws {
    try await Place.serving(HTTPServer(handler: Upgrade(Polite()))) { place in
      let heard: [String] = try await shutDown(place, within: .seconds(3_600), Peer(place))
      #expect(heard == ["bye", Self.goodbye])
    }
  }

  @Test(
    "Without that, or a task that reads, it has half of the limit, and is then cut off",
    arguments: zip(SocketProfile.allCases, [false, true]))
  func defaultDraining(profile: SocketProfile, isTask: Bool) async throws {
    let byTask = HTTPServer { _ in .webSocket { _ in try await Task.sleep(for: .seconds(3_600)) } }
    let server: HTTPServer = isTask ? byTask : HTTPServer(handler: Upgrade(Silent()))
    try await Place.serving(profile: profile, server) { place in
      let peer: Peer = try await Peer(place)
      let began: ContinuousClock.Instant = .now
      #expect(try await shutDown(place, within: .seconds(6), peer) == [Self.cutOff])
      #expect(began.duration(to: .now) > .milliseconds(2_900))
      #expect(place.runtime.shutdownReport?.connections == 1)
    }
  }

  @Test("An export that finishes in time arrives whole", arguments: SocketProfile.allCases)
  func export(profile: SocketProfile) async throws {
    let row: String = String(repeating: "x", count: 100_000)
    let server = HTTPServer { _ in
      .webSocket { socket in
        for _ in 0..<20 {
          try await socket.send(row)
          try await Task.sleep(for: .milliseconds(10))
        }
      }
    }
    try await Place.serving(profile: profile, server) { place in
      let heard: [String] = try await shutDown(place, within: .seconds(3_600), Peer(place))
      #expect(heard.count { $0 == row } == 20 && heard.count == 21)
      #expect(place.runtime.shutdownReport?.isClean == true)
    }
  }

  /// How a socket's task leaves the answer to another task.
  enum Relay: CaseIterable {
    case asyncLet, group, cancelledTask, detachedTask, handle, acknowledgedTask, frames
  }

  /// Sends "begun" at once, and "done" after `pause`.
  private static func relay(_ form: Relay, pause: Duration) -> HTTPServer {
    HTTPServer { _ in
      .webSocket { socket in
        let answer: @Sendable (AsyncWebSocket) async throws -> Void = { socket in
          try await socket.send("begun")
          try await Task.sleep(for: pause)
          try await socket.send("done")
        }
        switch form {
        case .asyncLet:
          async let _ = answer(socket)
          for try await _ in socket.messages {}
        case .group:
          try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { for try await _ in socket.messages {} }
            group.addTask { try await answer(socket) }
            try await group.next()
            group.cancelAll()
          }
        case .cancelledTask:
          let task: Task<Void, any Error> = Task { try await answer(socket) }
          defer { task.cancel() }
          for try await _ in socket.messages {}
        case .detachedTask:
          Task.detached { try await answer(socket) }
          for try await _ in socket.messages {}
        case .handle:
          let handle: WebSocket = socket.socket
          Task.detached {
            handle.send("begun")
            try await Task.sleep(for: pause)
            handle.send("done")
          }
          for try await _ in socket.messages {}
        case .acknowledgedTask:
          let task: Task<Void, any Error> = Task.detached {
            try await Task.sleep(for: pause)
            try await socket.send("done")
          }
          defer { task.cancel() }
          try await socket.send("begun")
          for try await _ in socket.messages {}
        case .frames:
          Task.detached { [connection = socket.connection] in
            try await Task.sleep(for: pause)
            connection.post(WebSocket.frame("done"))
          }
          try await socket.send("begun")
          for try await _ in socket.messages {}
        }
      }
    }
  }

  @Test("A relay that a shutdown interrupts is cut off and counted", arguments: Relay.allCases)
  func interruptedRelay(form: Relay) async throws {
    try await Place.serving(profile: .ethernet, Self.relay(form, pause: .seconds(60))) { place in
      let peer: Peer = try await Peer(place)
      #expect(try await peer.receive() == "begun")
      // On a stalled machine the timeout may come first, which resets without a close frame.
      let heard: [String] = try await shutDown(place, within: .seconds(2), peer)
      #expect(heard.allSatisfy { $0 == Self.cutOff })
      #expect(place.runtime.shutdownReport?.connections == 1)
    }
  }

  @Test(
    "A relay that finishes in time is complete, and the shutdown goes on",
    arguments: [Relay.group, .cancelledTask, .detachedTask, .acknowledgedTask])
  func finishedRelay(form: Relay) async throws {
    let server: HTTPServer = Self.relay(form, pause: .milliseconds(300))
    try await Place.serving(profile: .ethernet, server) { place in
      let peer: Peer = try await Peer(place)
      let heard: [String] = try await shutDown(place, within: .seconds(3_600), peer)
      #expect(heard.dropLast() == ["begun", "done"] && heard.last != Self.cutOff)
      #expect(place.runtime.shutdownReport?.isClean == true)
    }
  }

  /// What the task of an endless socket does.
  enum Feed: CaseIterable { case waits, ticks, reads }

  @Test(
    "An endless socket is closed at once, also if its peer doesn't answer",
    arguments: SocketProfile.allCases, Feed.allCases)
  func endless(profile: SocketProfile, feed: Feed) async throws {
    var options: WebSocketOptions = WebSocketOptions()
    options.closeTimeout = .seconds(3_600)
    let server = HTTPServer { [options] _ in
      .endlessWebSocket(options) { socket in
        if feed == .reads { for try await _ in socket.messages {} }
        while true {
          try await Task.sleep(for: feed == .ticks ? .milliseconds(1) : .seconds(3_600))
          try await socket.send("tick")
        }
      }
    }
    try await Place.serving(profile: profile, server) { place in
      let peer: Peer = try await Peer(place)
      async let end: Void = place.runtime.shutdown(within: .seconds(3_600))
      var last: String?
      while let message: String = try await peer.receive() { last = message }
      await end
      #expect(last == Self.goodbye)
      #expect(place.runtime.shutdownReport?.isClean == true && place.uncaught.now.isEmpty)
    }
  }
}
