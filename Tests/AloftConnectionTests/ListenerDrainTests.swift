import Aloft
import Glibc
import RuntimeSupport
import TestSupport
import Testing

/// One listener drains, while the rest of its runtime goes on.
@Suite(.timeLimit(.minutes(2)))
struct ListenerDrainTests {
  private static let anywhere: SocketAddress = .init("127.0.0.1", 0)
  private static let ample: Duration = .seconds(3_600)

  /// Counts the calls of `draining`, and never closes.
  private final class Stubborn: ConnectionHandler {
    let drains: Guarded<Int> = .init(0)

    func received(_ connection: Connection, _ bytes: RawSpan) {}
    func draining(_ connection: Connection) { drains.with { $0 += 1 } }
  }

  private func connect(to listener: Listener, of runtime: Runtime) async throws -> PlainClient {
    let before: Int = Int(runtime.statistics.accepted)
    let client: PlainClient = try PlainClient(listener.address)
    try await until("it is accepted") { runtime.statistics.accepted > before }
    return client
  }

  @Test(
    "Its requests are answered, and other listeners serve on",
    arguments: SocketProfile.allCases, [false, true])
  func answers(profile: SocketProfile, isClosedFirst: Bool) async throws {
    let runtime: Runtime = try Runtime(.init(eventLoops: 2))
    let echo: Listener = try await runtime.listen(on: Self.anywhere) { client in
      for try await message in client.messages { try await client.write(message) }
    }
    let listener: Listener = try await runtime.listen(on: Self.anywhere) { client in
      for try await _ in client.lines {
        try await until("it drains") { client.isDraining }
        try await client.write([UInt8](repeating: 120, count: 500_000))
      }
    }
    let other: PlainClient = try PlainClient(echo.address)
    let clients: [PlainClient] = try (0..<4).map { _ in
      try PlainClient(listener.address, profile: profile)
    }
    defer { for client in clients + [other] { client.close() } }
    for client in clients { #expect(client.send("get\n")) }
    try await until("all have arrived") { runtime.statistics.bytesReceived == 16 }
    if isClosedFirst { await listener.close() }
    async let report: ShutdownReport = listener.drain(within: Self.ample)
    for client in clients {
      let end: (bytes: [UInt8], errno: Int32) = await client.receiveToEndOnThread()
      #expect(end.bytes.count == 500_000 && end.errno == 0)
    }
    #expect(await report.isClean && !runtime.isShuttingDown)
    #expect(other.send("still") && other.receive() == "still")
    await runtime.shutdown(within: Self.ample)
    #expect(runtime.shutdownReport?.isClean == true)
  }

  @Test("It accepts no more, and gives its address and its place back")
  func closes() async throws {
    try await Runtime.with { runtime in
      let path: String = "\0aloft drain \(UInt64.random(in: 0 ... .max))"
      for _ in 0..<70 {
        let listener: Listener = try await runtime.listen(on: SocketAddress(unixPath: path)) { _ in
        }
        #expect(await listener.drain(within: .zero).isClean)
        await #expect(throws: AloftError.self) { try await runtime.connect(to: listener.address) }
      }
    }
  }

  @Test("What is left at the limit, or at a cancellation, is reset", arguments: [false, true])
  func cutOff(isCancelled: Bool) async throws {
    let (runtime, lines): (Runtime, Journal<String>) = (try Runtime(), .init())
    runtime.logShutdown { lines.add($0) }
    let listener: Listener = try await runtime.listen(on: Self.anywhere) { _ in
      try await Task.sleep(for: Self.ample)
    }
    let client: PlainClient = try await connect(to: listener, of: runtime)
    defer { client.close() }
    let drain = Task { await listener.drain(within: isCancelled ? Self.ample : .milliseconds(100)) }
    if isCancelled { drain.cancel() }
    let report: ShutdownReport = await drain.value
    #expect(report.connections == 1 && client.receiveToEnd().errno == ECONNRESET)
    #expect(await listener.drain(within: Self.ample) == report)
    #expect(lines.all.map { $0.contains("listener on \(listener.address)") } == [true])
    await runtime.shutdown(within: Self.ample)
    #expect(runtime.shutdownReport?.isClean == true)
  }

  @Test("It waits for its own tasks that outlive their connections, and for no others")
  func outlivingTasks() async throws {
    let (runtime, journal): (Runtime, Journal<String>) = (try Runtime(), .init())
    let own: Listener = try await runtime.listen(on: Self.anywhere) { client in
      await client.close()
      try await Task.sleep(for: .milliseconds(300))
      journal.add("own")
    }
    let other: Listener = try await runtime.listen(on: Self.anywhere) { client in
      await client.close()
      try await runtime.waitUntilShuttingDown()
      journal.add("other")
    }
    let clients: [PlainClient] = try [own, other].map { try PlainClient($0.address) }
    defer { for client in clients { client.close() } }
    try await until("both are closed") { runtime.statistics.closed == 2 }
    #expect(await own.drain(within: Self.ample).isClean && journal.all == ["own"])
    await runtime.shutdown(within: Self.ample)
    #expect(journal.all == ["own", "other"])
  }

  @Test("A shutdown overtakes it, and no connection is told or counted twice")
  func overtaken() async throws {
    let (runtime, handler): (Runtime, Stubborn) = (try Runtime(), Stubborn())
    let listener: Listener = try await runtime.listen(on: Self.anywhere, handler: handler)
    let late: Listener = try await runtime.listen(on: Self.anywhere, handler: handler)
    let client: PlainClient = try await connect(to: listener, of: runtime)
    defer { client.close() }
    async let report: ShutdownReport = listener.drain(within: Self.ample)
    try await until("it is told") { handler.drains.now == 1 }
    await runtime.shutdown(within: .milliseconds(200))
    _ = await report
    #expect(handler.drains.now == 1 && runtime.shutdownReport?.connections == 1)
    #expect(await late.drain(within: Self.ample) == runtime.shutdownReport)
  }
}
