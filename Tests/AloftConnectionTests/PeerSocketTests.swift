import Aloft
import Glibc
import RuntimeSupport
import TestSupport
import Testing

/// What the engine learns of a peer from a real socket.
@Suite(.timeLimit(.minutes(1))) struct PeerSocketTests {
  private final class Naming: ConnectionHandler {
    func received(_ connection: Connection, _ bytes: RawSpan) {
      connection.write("\(connection.remoteAddress?.description ?? "") \(bytes.byteCount)")
    }
  }

  @Test("A proxy is trusted by its address, or on a Unix-domain socket", arguments: [false, true])
  func proxied(isUnix: Bool) async throws {
    let path: String = "/tmp/aloft-proxied-\(UInt64.random(in: 0...(.max)))"
    var options = ConnectionOptions()
    options.trustedProxies = isUnix ? ["unix"] : ["127.0.0.0/8"]
    try await Runtime.with { [options] runtime in
      let address: SocketAddress = isUnix ? .unix(path: path) : SocketAddress("127.0.0.1", 0)
      let listener = try await runtime.listen(on: address, options: options, handler: Naming())
      let client = try isUnix ? PlainClient(unixPath: path) : PlainClient(listener.address)
      defer { client.close() }
      #expect(client.send("PROXY TCP4 192.0.2.1 192.0.2.2 5 443\r\nabc"))
      #expect(client.receive() == "192.0.2.1:5 3")
      await listener.close()
    }
  }

  @Test("A peer is held up by what the system has yet to send to it", .timeLimit(.minutes(2)))
  func heldUp() async throws {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let accepted = Guarded<Connection?>(nil)
      let listener = try await runtime.listen(
        on: SocketAddress("127.0.0.1", 0),
        handlerForEach: { (connection: Connection) -> Naming in
          accepted.with { $0 = connection }
          return Naming()
        })
      let client = try PlainClient(listener.address)
      defer { client.close() }
      while accepted.now == nil { try await Task.sleep(for: .milliseconds(1)) }
      let connection = try #require(accepted.now)
      // Small pieces, until the peer's window is closed though the connection's own queue is empty.
      var state: (queued: Int, isHeldUp: Bool) = (0, false)
      while state != (0, true) {
        state = try await runtime.eventLoops[0].run {
          let before: (Int, Bool) = (connection.queuedBytes, connection.isHeldUp)
          if before == (0, false) { connection.write(String(repeating: "x", count: 4_096)) }
          return before
        }
        try await Task.sleep(for: .milliseconds(1))
      }
      try await runtime.eventLoops[0].run { connection.reset() }
    }
  }
}
