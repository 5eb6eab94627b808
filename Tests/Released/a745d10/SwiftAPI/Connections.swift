import Aloft
import AloftHTTP
import Synchronization

/// A digit says how many bytes follow.
private enum DigitFrames: Framer {
  struct NoDigit: Error {}

  static func frameLength(of input: RawSpan) throws -> Int? {
    guard let count = Int(text(input).prefix(1)) else { throw NoDigit() }
    return 1 + count
  }
}

private final class Server: ConnectionHandler {
  let notes = Notes()
  let last: Mutex<Connection?> = Mutex(nil)

  func opened(_ connection: Connection) {
    last.withLock { $0 = connection }
    connection.pauseReading()
    check(connection.isReadingPaused && connection.isHeldUp, "a paused connection")
    let timer = try? connection.schedule(after: .milliseconds(1)) { [notes] in
      notes.add("timer")
      connection.resumeReading()
      check(!connection.isReadingPaused, "a resumed connection")
    }
    check(timer != nil, "a connection's timer")
  }

  func received(_ connection: Connection, _ bytes: RawSpan) { notes.add(text(bytes)) }

  func closed(_ connection: Connection, reason: CloseReason) {
    check(connection.remoteAddress != nil, "the peer's address at the close")
    notes.add("closed")
  }
}

/// The program's own framing, a connection's timer, and its end from another thread.
func connections(in runtime: Runtime) async throws {
  check(DigitFrames.frameBytesMax == 1 << 20, "the default of the longest frame")
  var options = ConnectionOptions()
  options.framer = DigitFrames.self
  options.keepsPeerAddress = true
  for end in ["close", "reset", "bad frame"] {
    let server = Server()
    let listener = try await runtime.listen(
      on: SocketAddress("127.0.0.1", 0), options: options, handler: server)
    let client: AsyncConnection = try await runtime.connect(to: listener.address)
    try await client.write(bytes("2ab04cd"))
    try await server.notes.expect("0")
    try await client.write(bytes("ef"))
    try await server.notes.expect("4cdef")
    switch end {
    case "close": server.last.withLock { $0 }?.postClose()
    case "reset": server.last.withLock { $0 }?.postReset()
    default: try await client.write(bytes("!"))
    }
    let error = await thrown { for try await _ in client.messages {} }
    check((error == nil) == (end == "close"), "the peer learns of a \(end)")
    await client.reset()
    try await server.notes.expect("closed")
    check(server.notes.all == ["timer", "2ab", "0", "4cdef", "closed"], "whole frames, in order")
  }
  let refusal: HTTPResponse = .unavailable("busy", retryAfterSeconds: 2)
  check(refusal.status.code == 503, "the status of a refusal")
}
