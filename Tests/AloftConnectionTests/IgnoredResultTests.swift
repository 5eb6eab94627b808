import Aloft
import Glibc
import RuntimeSupport
import TestSupport
import Testing

/// Each way to write whose result a program may ignore, to a peer that doesn't read.
@Suite(.timeLimit(.minutes(1))) struct IgnoredResultTests {
  enum Way: CaseIterable { case bytes, frame, message, messageFrame, post, name }

  private class Server: @unchecked Sendable {
    // @unchecked: a subclass adds no state.
    let connection: Guarded<Connection?> = Guarded(nil)
    let reason: Guarded<CloseReason?> = Guarded(nil)

    func opened(_ connection: Connection) { self.connection.with { $0 = connection } }
    func received(_ connection: Connection, _ bytes: RawSpan) {}
    func closed(_ connection: Connection, reason: CloseReason) { self.reason.with { $0 = reason } }
  }

  private final class Careless: Server, ConnectionHandler, @unchecked Sendable {}

  private final class Careful: Server, ConnectionHandler, @unchecked Sendable {
    func writable(_ connection: Connection) {}
  }

  /// Writes 64 MiB on the connection's loop, and returns whether the connection is still open.
  private static func flood(
    _ way: Way, _ server: some Server & ConnectionHandler, _ profile: SocketProfile
  ) async throws
    -> Bool
  {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let listener: Listener = try await runtime.listen(on: .init("127.0.0.1", 0), handler: server)
      let client: PlainClient = try PlainClient(listener.address, profile: profile)
      defer { client.reset() }
      #expect(eventually { server.connection.now != nil })
      let connection: Connection = try #require(server.connection.now)
      return try await runtime.eventLoops[0].run {
        try runtime.registry.register("client", connection)
        let part: [UInt8] = Array(repeating: 1, count: 64 << 10)
        for _ in 0..<1_024 {
          switch way {
          case .bytes: connection.write(part)
          case .frame: connection.writeFrame(part.span.bytes)
          case .message: connection.write(Message(copying: part))
          case .messageFrame: connection.writeFrame(Message(copying: part))
          case .post: connection.post(part)
          case .name: runtime.registry.send(Message(copying: part), to: "client")
          }
        }
        return connection.isOpen
      }
    }
  }

  @Test(
    "A handler without writable has its connection reset", arguments: Way.allCases,
    SocketProfile.allCases)
  func careless(way: Way, profile: SocketProfile) async throws {
    let server: Careless = Careless()
    #expect(try await !Self.flood(way, server, profile))
    #expect(server.reason.now == .system(errno: ENOBUFS))
  }

  @Test(
    "With writable only what others send resets it", arguments: Way.allCases, SocketProfile.allCases
  )
  func careful(way: Way, profile: SocketProfile) async throws {
    #expect(try await Self.flood(way, Careful(), profile) == (way != .post && way != .name))
  }

  @Test("Posts that find the loop's inbox full wait behind it, in order")
  func fullInbox() async throws {
    var options: Runtime.Options = Runtime.Options(eventLoops: 1)
    options.inboxCapacity = 16
    try await Runtime.with(options) { runtime in
      let (server, isHeld) = (Careless(), Guarded<Bool>(true))
      let listener: Listener = try await runtime.listen(on: .init("127.0.0.1", 0), handler: server)
      let client: PlainClient = try PlainClient(listener.address)
      defer { client.close() }
      #expect(eventually { server.connection.now != nil })
      try runtime.eventLoops[0].execute { _ = eventually { !isHeld.now } }
      let texts: [String] = (0..<1_000).map { "\($0) " }
      for text in texts { server.connection.now?.post(text) }
      server.connection.now?.postClose()
      isHeld.with { $0 = false }
      #expect(client.receiveAll() == texts.joined())
    }
  }
}
