import Aloft
import AloftHTTP
import AloftHTTPCodec
import TestSupport
import Testing

/// A client that says what it is told, byte for byte.
final class Client {
  let connection: AsyncConnection
  private var read = ""

  init(_ connection: AsyncConnection) { self.connection = connection }

  init(_ place: Place) async throws { connection = try await place.connect() }

  /// A bar stands for CR LF.
  func send(_ text: String) async throws {
    try await connection.write(text.replacing("|", with: "\r\n"))
  }

  /// What comes, up to and with `end`, as text with bars and without the date; all of it if the
  /// connection ends before.
  func receive(_ end: String? = nil) async throws -> String {
    while true {
      if let end, let range = read.range(of: end) {
        defer { read.removeSubrange(..<range.upperBound) }
        return String(read[..<range.upperBound])
      }
      guard let more = try? await nextPart() else { break }
      read = (read + more).replacing(/date: [^|]*\|/, with: "")
    }
    defer { read = "" }
    return read
  }

  private func nextPart() async throws -> String? {
    for try await part in connection.messages {
      return String(decoding: part, as: UTF8.self).replacing("\r\n", with: "|")
    }
    return nil
  }

  /// Asks for one thing, and returns the whole answer.
  static func ask(_ text: String, _ place: Place) async throws -> String {
    let client = try await Client(place)
    try await client.send(text)
    return try await client.receive()
  }
}

extension StringProtocol {
  func range(of text: String) -> Range<Index>? { ranges(of: text).first }
}

/// A server, and a runtime of their own for its clients, so that its end isn't theirs.
struct Place {
  let runtime: Runtime
  let clients: Runtime
  let listener: Listener
  /// The uncaught errors of the server's runtime.
  var uncaught: Guarded<[UncaughtError]> = Guarded([])
  /// The lines about the limits that it has enforced.
  var limits: Guarded<[String]> = Guarded([])

  func connect() async throws -> AsyncConnection {
    try await clients.connect(to: listener.address)
  }

  /// Serves for as long as `body` runs.
  /// - Parameter profile: that of the listening socket, whose segment size clients adopt.
  static func serving(
    loops: Int = 1, options: ConnectionOptions = .init(), profile: SocketProfile = .loopback,
    _ server: HTTPServer, _ body: (Place) async throws -> Void
  ) async throws {
    let (uncaught, limits) = (Guarded<[UncaughtError]>([]), Guarded<[String]>([]))
    var settings: Runtime.Options = Runtime.Options(eventLoops: loops)
    settings.onUncaughtError = { error in uncaught.with { $0.append(error) } }
    try await Runtime.with { clients in
      try await Runtime.with(settings, drain: .seconds(60)) { runtime in
        runtime.limits.log.value = { line in limits.with { $0.append(line) } }
        let listener: Listener =
          profile == .loopback
          ? try await runtime.listen(on: .init("127.0.0.1", 0), options: options, handler: server)
          : try await runtime.listen(
            inherited: LocalSocket(backlog: 128, profile: profile).descriptor, options: options,
            handler: server)
        try await body(
          Place(
            runtime: runtime, clients: clients, listener: listener, uncaught: uncaught,
            limits: limits))
      }
    }
  }
}

/// Something that another task waits for.
actor Signal {
  private var isRaised = false
  private var waiting: [CheckedContinuation<Void, Never>] = []

  func raise() {
    isRaised = true
    for one in waiting { one.resume() }
    waiting = []
  }

  func wait() async {
    if !isRaised { await withCheckedContinuation { waiting.append($0) } }
  }
}
