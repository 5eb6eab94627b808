import Aloft
import Glibc
import RuntimeSupport
import TestSupport
import Testing

/// A shutdown lets an answer arrive, or else resets and counts its connection, whoever writes that
/// answer. A limit that must not be reached is an hour.
@Suite(.timeLimit(.minutes(2)))
struct RelayShutdownTests {
  private static let anywhere: SocketAddress = .init("127.0.0.1", 0)
  private static let ample: Duration = .seconds(3_600)

  /// A relay whose client has sent a request, and whose upstream has got it.
  private struct Scene {
    let runtime: Runtime
    let client: PlainClient
    let lines: Journal<String> = .init()

    /// - Parameter answer: what the upstream does after the request.
    init(
      _ shape: RelayShape, upstream other: Runtime, profile: SocketProfile = .loopback,
      answer: @escaping @Sendable (AsyncConnection, Runtime) async throws -> Void
    ) async throws {
      let (runtime, isAsked): (Runtime, Guarded<Bool>) = (
        try Runtime(.init(eventLoops: 1)), .init(false)
      )
      let address: SocketAddress = try await other.listen(on: anywhere) { connection in
        _ = try await connection.withNextMessage { _ in isAsked.with { $0 = true } }
        try await answer(connection, runtime)
      }.address
      let listener: Listener = try await runtime.listen(on: anywhere) { client in
        try await shape.serve(client, runtime, address)
      }
      self.runtime = runtime
      client = try PlainClient(listener.address, profile: profile)
      runtime.logShutdown { [lines] in lines.add($0) }
      #expect(client.send("request\n"))
      try await until("the upstream is asked") { isAsked.now }
    }
  }

  /// Leaves its answers to others, and has no `draining`.
  private final class Forwarder: ConnectionHandler {
    let peer: Guarded<Connection?> = .init(nil)

    func opened(_ connection: Connection) { peer.with { $0 = connection } }
    func received(_ connection: Connection, _ bytes: RawSpan) {}
  }

  @Test("The upstream's answer arrives", arguments: RelayShape.allCases)
  func answer(shape: RelayShape) async throws {
    try await Runtime.with { other in
      let scene: Scene = try await Scene(shape, upstream: other) { connection, relay in
        try await relay.waitUntilShuttingDown()
        try await Task.sleep(for: .milliseconds(300))
        try await connection.write("answer")
      }
      defer { scene.client.close() }
      await scene.runtime.shutdown(within: Self.ample)
      let end: (bytes: [UInt8], errno: Int32) = scene.client.receiveToEnd()
      #expect(end.bytes == Array((shape.prefix + "answer").utf8) && end.errno == 0)
      #expect(scene.runtime.shutdownReport?.isClean == true)
    }
  }

  @Test(
    "An upstream that pauses, or hasn't begun, has its client reset and counted",
    arguments: RelayShape.allCases, [false, true])
  func silentUpstream(shape: RelayShape, hasBegun: Bool) async throws {
    try await Runtime.with(drain: .zero) { other in
      let scene: Scene = try await Scene(shape, upstream: other) { connection, _ in
        if hasBegun { try await connection.write("part") }
        try await Task.sleep(for: Self.ample)
      }
      defer { scene.client.close() }
      var heard: String = ""
      while hasBegun, !heard.hasSuffix("part"), case let more = scene.client.receive(),
        !more.isEmpty
      { heard += more }
      await scene.runtime.shutdown(within: .milliseconds(600))
      #expect(scene.client.receiveToEnd().errno == ECONNRESET)
      #expect(scene.runtime.shutdownReport?.connections ?? 0 > 0 && scene.lines.all.count == 1)
    }
  }

  @Test("A download that outlasts the limit is reset", arguments: SocketProfile.allCases)
  func endlessDownload(profile: SocketProfile) async throws {
    try await Runtime.with(drain: .zero) { other in
      let scene: Scene = try await Scene(.twoChildren, upstream: other, profile: profile) {
        connection, _ in
        while true {
          try await connection.write([UInt8](repeating: 120, count: 10_000))
          try await Task.sleep(for: .milliseconds(10))
        }
      }
      defer { scene.client.close() }
      await scene.runtime.shutdown(within: .milliseconds(600))
      #expect(scene.client.receiveToEnd().errno == ECONNRESET)
      #expect(scene.runtime.shutdownReport?.connections ?? 0 > 0)
    }
  }

  @Test("The upstream of a client that is cut off sees no end of the request")
  func truncatedUpload() async throws {
    try await Runtime.with { other in
      let outcome: Guarded<String?> = .init(nil)
      let scene: Scene = try await Scene(.asyncLet, upstream: other) { connection, _ in
        do {
          for try await _ in connection.messages {}
          outcome.with { $0 = "complete" }
        } catch {
          outcome.with { $0 = "broken" }
        }
      }
      defer { scene.client.close() }
      await scene.runtime.shutdown(within: .milliseconds(600))
      try await until("the upload has ended") { outcome.now != nil }
      #expect(outcome.now == "broken")
    }
  }

  @Test(
    "An upload that a task forwards by itself is reset on both sides", arguments: [false, true])
  func forwardedUpload(isDrain: Bool) async throws {
    try await Runtime.with { other in
      let events: Journal<String> = .init()
      let address: SocketAddress = try await other.listen(on: Self.anywhere) { connection in
        do {
          for try await _ in connection.messages { events.add("part") }
          events.add("complete")
        } catch {
          events.add("broken")
        }
      }.address
      let runtime: Runtime = try Runtime(.init(eventLoops: 2))
      let listener: Listener = try await runtime.listen(on: Self.anywhere) { client in
        let upstream: AsyncConnection = try await runtime.connect(to: address)
        for try await part in client.messages { try await upstream.write(part) }
        await upstream.finishWriting()
      }
      let client = try PlainClient(listener.address, profile: .ethernet)
      defer { client.close() }
      #expect(client.send("a"))
      try await until("the upstream has a part") { !events.all.isEmpty }
      let drained: ShutdownReport? = isDrain ? await listener.drain(within: Self.ample) : nil
      await runtime.shutdown(within: Self.ample)
      try await until("the upload has ended") { events.all.count == 2 }
      #expect(events.all == ["part", "broken"] && client.receiveToEnd().errno == ECONNRESET)
      #expect((drained ?? runtime.shutdownReport)?.isClean == false)
    }
  }

  /// A server whose connections nobody else can answer at the shutdown, or that says so.
  enum Settled: CaseIterable {
    case echo, borrowingEcho, sharedEcho, echoWithHandle, sink, lineSink, member, emptyGroup
    case taskForEach, childForEach, loggingEcho

    /// Has a sample of SHUTDOWN.md.
    fileprivate var options: ConnectionOptions {
      guard [.sharedEcho, .echoWithHandle, .member].contains(self) else { return .init() }
      var options = ConnectionOptions()
      options.awaitsOtherWriters = false
      return options
    }

    fileprivate func serve(_ client: AsyncConnection, _ runtime: Runtime) async throws {
      switch self {
      case .echo, .sharedEcho, .echoWithHandle:
        let kept: Guarded<AsyncConnection?> = .init(self == .sharedEcho ? client : nil)
        defer { kept.with { $0 = nil } }
        if self == .echoWithHandle { #expect(client.connection.isOpen) }
        for try await message in client.messages { try await client.write(message) }
      case .borrowingEcho:
        while let count: Int = try await client.withNextMessage({ $0.byteCount }) {
          try await client.write([UInt8](repeating: 120, count: count))
        }
      case .loggingEcho:
        #expect(await client.remoteAddress != nil)
        #expect(await client.localAddress != nil)
        for try await message in client.messages { try await client.write(message) }
      case .childForEach:
        try await withThrowingDiscardingTaskGroup { [unowned client] group in
          for try await message in client.messages {
            group.addTask {
              try await runtime.waitUntilShuttingDown()
              try await Task.sleep(for: .milliseconds(200))
              try await client.write(message)
            }
          }
        }
      case .sink:
        for try await _ in client.messages {}
      case .lineSink:
        for try await _ in client.lines {}
      case .member:
        try runtime.registry.register("member", client.connection)
        for try await _ in client.lines {}
      case .emptyGroup:
        // Without optimisation, a strong capture here would count as another writer.
        try await withThrowingDiscardingTaskGroup { [unowned client] _ in
          for try await message in client.messages { try await client.write(message) }
        }
      case .taskForEach:
        for try await message in client.messages {
          Task {
            try await runtime.waitUntilShuttingDown()
            try await Task.sleep(for: .milliseconds(200))
            try await client.write(message)
          }
        }
      }
    }
  }

  @Test("A client that nobody else can answer is closed in order", arguments: Settled.allCases)
  func settled(server: Settled) async throws {
    let runtime: Runtime = try Runtime(.init(eventLoops: 1))
    let listener: Listener = try await runtime.listen(on: Self.anywhere, options: server.options) {
      try await server.serve($0, runtime)
    }
    let client: PlainClient = try PlainClient(listener.address)
    defer { client.close() }
    #expect(client.send("request\n"))
    try await until("the request has arrived") { runtime.statistics.bytesReceived == 8 }
    await runtime.shutdown(within: Self.ample)
    let end: (bytes: [UInt8], errno: Int32) = client.receiveToEnd()
    #expect(end.bytes.count == ([.sink, .lineSink, .member].contains(server) ? 0 : 8))
    #expect(end.errno == 0 && runtime.shutdownReport?.isClean == true)
  }

  @Test(
    "A handler without `draining` has its client reset, unless it has finished writing",
    arguments: [false, true])
  func handler(hasFinished: Bool) async throws {
    let (runtime, forwarder): (Runtime, Forwarder) = (
      try Runtime(.init(eventLoops: 1)), Forwarder()
    )
    let client: PlainClient = try PlainClient(
      await runtime.listen(on: Self.anywhere, handler: forwarder).address)
    defer { client.close() }
    try await until("it is open") { forwarder.peer.now != nil }
    let connection: Connection = try #require(forwarder.peer.now)
    try await runtime.eventLoops[0].run {
      connection.write("part")
      if hasFinished { connection.finishWriting() }
    }
    await runtime.shutdown(within: .seconds(2))
    #expect(client.receiveToEnd().errno == (hasFinished ? 0 : ECONNRESET))
    #expect(runtime.shutdownReport?.connections == (hasFinished ? 0 : 1))
  }

  @Test("A task's error doesn't reset what it has closed", arguments: SocketProfile.allCases)
  func errorAfterClose(profile: SocketProfile) async throws {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let hasFailed: Guarded<Bool> = .init(false)
      let listener: Listener = try await runtime.listen(on: Self.anywhere) { client in
        try await client.write([UInt8](repeating: 120, count: 900_000))
        await client.close()
        defer { hasFailed.with { $0 = true } }
        try await client.write("late")
      }
      let client: PlainClient = try PlainClient(listener.address, profile: profile)
      defer { client.close() }
      try await until("the task has failed") { hasFailed.now }
      try await runtime.eventLoops[0].run {}
      let end: (bytes: [UInt8], errno: Int32) = client.receiveToEnd()
      #expect(end.bytes.count == 900_000 && end.errno == 0)
    }
  }
}
