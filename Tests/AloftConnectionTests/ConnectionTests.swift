import Aloft
import Glibc
import RuntimeSupport
import Synchronization
import TestSupport
import Testing

/// Connections in `async` code, on real sockets: who is served meanwhile, and what an end leaves.
@Suite(.timeLimit(.minutes(1))) struct ConnectionTests {
  private static let local = SocketAddress("127.0.0.1", 0)

  private func withRuntime(
    _ options: Runtime.Options = .init(eventLoops: 1, connectionsMax: 64),
    _ body: (Runtime) async throws -> Void
  ) async throws {
    let runtime = try Runtime(options)
    do { try await body(runtime) } catch {
      await runtime.shutdown(within: .zero)
      throw error
    }
    await runtime.shutdown(within: .zero)
  }

  @Test(
    "Who streams to a peer that keeps up lets others have the loop",
    arguments: SocketProfile.allCases)
  func streaming(profile: SocketProfile) async throws {
    try await withRuntime { runtime in
      let rows = Atomic<Int>(0)
      let stream = try await runtime.listen(on: Self.local) { connection in
        while true {
          try await connection.write([UInt8](repeating: 65, count: 1_000))
          rows.add(1, ordering: .relaxed)
        }
      }
      let echo = try await runtime.listen(on: Self.local) { connection in
        for try await message in connection.messages { try await connection.write(message) }
      }
      let reader = try PlainClient(stream.address, profile: profile)
      let drained = Task.detached { reader.drain() }
      // More than the queue and the socket hold, for the shutdown may drop that.
      while rows.load(ordering: .relaxed) < 8_000 { await Task.yield() }
      let other = try PlainClient(echo.address)
      #expect(other.send("hi") && other.receive() == "hi")
      await runtime.shutdown(within: .milliseconds(10))
      #expect(await drained.value > 1_000_000)
      other.close()
    }
  }

  @Test("A cancelled task writes nothing more, on the connection's loop as elsewhere")
  func cancelledWrite() async throws {
    try await withRuntime { runtime in
      let listener = try await runtime.listen(on: Self.local) { connection in
        for try await _ in connection.messages {}
      }
      await #expect(throws: CancellationError.self) {
        try await runtime.withConnection(to: listener.address) { connection in
          withUnsafeCurrentTask { $0?.cancel() }
          try await connection.write("x")
        }
      }
    }
  }

  @Test(
    "Of tasks that wait for a slow reader, those that are cancelled alone write nothing",
    arguments: SocketProfile.allCases)
  func cancelledWriters(profile: SocketProfile) async throws {
    try await withRuntime { runtime in
      let isReady = Atomic<Bool>(false)
      let listener = try await runtime.listen(on: Self.local) { connection in
        // More than the system takes: until it is read, all others have to wait.
        try await connection.write([UInt8](repeating: 0x2E, count: 16 << 20))
        let tasks = (0..<300).map { number in
          Task { try await connection.write("<\(number)>") }
        }
        for (number, task) in tasks.enumerated() where number % 3 != 0 {
          task.cancel()
          await #expect(throws: CancellationError.self) { try await task.value }
        }
        isReady.store(true, ordering: .releasing)
        for task in tasks where !task.isCancelled { try await task.value }
      }
      let reader = try PlainClient(listener.address, profile: profile)
      while !isReady.load(ordering: .acquiring) { try await Task.sleep(for: .milliseconds(1)) }
      let all = reader.receiveAll()
      let dot = try #require(all.utf8.lastIndex(of: 0x2E))
      let written = all[dot...].dropFirst().split { $0 == "<" || $0 == ">" }.map { Int($0) }
      #expect(written.sorted { $0 ?? 0 < $1 ?? 0 } == (0..<100).map { 3 * $0 })
      reader.close()
    }
  }

  @Test("Shutdown lets an answer that is under way arrive, and a second one waits for the same end")
  func gracefulShutdown() async throws {
    let runtime = try Runtime(.init(eventLoops: 2, connectionsMax: 64))
    let asked = Atomic<Bool>(false)
    let listener = try await runtime.listen(on: Self.local) { connection in
      for try await message in connection.messages {
        asked.store(true, ordering: .releasing)
        try await Task.sleep(for: .milliseconds(100))
        try await connection.write("answer to ")
        try await connection.write(message)
      }
    }
    let client = try PlainClient(listener.address)
    #expect(client.send("ask"))
    while !asked.load(ordering: .acquiring) { await Task.yield() }
    async let first: Void = runtime.shutdown(within: .seconds(30))
    async let second: Void = runtime.shutdown(within: .seconds(30))
    #expect(client.receiveAll() == "answer to ask")
    await second
    #expect(runtime.statistics.open == 0 && runtime.eventLoops.allSatisfy { !$0.isCurrent })
    await #expect(throws: AloftError.self) { try await runtime.eventLoops[0].run {} }
    await first
    client.close()
  }

  @Test("A second shutdown may be in more of a hurry")
  func hurriedShutdown() async throws {
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
    let listener = try await runtime.listen(on: Self.local) { _ in
      try await Task.sleep(for: .seconds(3_600))
    }
    let client = try PlainClient(listener.address)
    while runtime.statistics.accepted == 0 { await Task.yield() }
    async let patient: Void = runtime.shutdown(within: .seconds(3_600))
    while let last = try? await runtime.listen(on: Self.local, handler: Keeper()) {
      await last.close()
    }
    await runtime.shutdown(within: .milliseconds(10))
    await patient
    client.close()
  }

  @Test("Tasks that wake each other for ever don't keep a runtime from ending")
  func pingPong() async throws {
    let runtime = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
    let loop = runtime.eventLoops[0]
    let (a, toA) = AsyncStream<Int>.makeStream()
    let (b, toB) = AsyncStream<Int>.makeStream()
    let players = [(a, toB), (b, toA)].map { from, to in
      Task(executorPreference: loop.executor) { for await ball in from { to.yield(ball + 1) } }
    }
    toA.yield(0)
    await runtime.shutdown(within: .zero)
    for player in players { player.cancel() }
    for player in players { await player.value }
  }

  @Test("Lines are cut wherever the bytes are, and too long a one is refused")
  func lines() async throws {
    try await withRuntime { runtime in
      let got = Mutex<[String]>([])
      let failure = Atomic<Bool>(false)
      let listener = try await runtime.listen(on: Self.local) { connection in
        do {
          for try await line in connection.lines(bytesMax: 10) { got.withLock { $0.append(line) } }
        } catch let error as AloftError where error.code == .messageTooLarge {
          failure.store(true, ordering: .releasing)
        }
        try await connection.write("!")
      }
      for pieces in [["one\ntw", "o\r\n\n", "0123456789\nlast\n"], ["fits\n0123456", "78901"]] {
        let client = try PlainClient(listener.address)
        for piece in pieces {
          #expect(client.send(piece))
          try await Task.sleep(for: .milliseconds(5))
        }
        client.finish()
        #expect(client.receiveAll() == "!")
        client.close()
      }
      #expect(got.withLock { $0 } == ["one", "two", "", "0123456789", "last", "fits"])
      let isRefused = failure.load(ordering: .acquiring)
      #expect(isRefused)
    }
  }

  @Test("A connection of one's own is used from any task, and closed when it's let go of")
  func connectionOfOnesOwn() async throws {
    try await withRuntime { runtime in
      let listener = try await runtime.listen(on: Self.local) { connection in
        for try await message in connection.messages { try await connection.write(message) }
      }
      do {
        let connection = try await runtime.connect(to: listener.address)
        var answers = connection.messages.makeAsyncIterator()
        try await connection.write("hello")
        #expect(try await answers.next() == Array("hello".utf8))
      }
      while runtime.statistics.closed < 2 { try await Task.sleep(for: .milliseconds(1)) }
    }
  }

  final class Session: ConnectionHandler, @unchecked Sendable {
    // @unchecked: touched on the connection's loop alone.
    var count = 0
    func received(_ connection: Connection, _ bytes: RawSpan) {
      count += 1
      connection.writeFrame(Array("\(count)".utf8).span.bytes)
      if count == 2 { connection.setHandler(Session()) }
    }
  }

  @Test("Each connection has a handler of its own, and the next one keeps the listener's framing")
  func handlerForEach() async throws {
    try await withRuntime { runtime in
      var framed = ConnectionOptions()
      framed.framing = .lengthPrefixed(max: 100)
      let listener = try await runtime.listen(
        on: Self.local, options: framed, handlerForEach: { _ in Session() })
      for _ in 0..<2 {
        let client = try PlainClient(listener.address)
        var answers = ""
        for _ in 0..<4 {
          #expect(client.send("\0\0\0\u{1}x"))
          answers += client.receive()
        }
        #expect(answers == "\0\0\0\u{1}1\0\0\0\u{1}2\0\0\0\u{1}1\0\0\0\u{1}2")
        client.close()
      }
    }
  }

  final class Keeper: ConnectionHandler {
    let connection = Mutex<Connection?>(nil)
    func opened(_ connection: Connection) { self.connection.withLock { $0 = connection } }
    func received(_ connection: Connection, _ bytes: RawSpan) {}
  }

  @Test("Any thread posts to a connection, in its order, and hears what became of it")
  func posting() async throws {
    try await withRuntime { runtime in
      let keeper = Keeper()
      let listener = try await runtime.listen(on: Self.local, handler: keeper)
      let client = try PlainClient(listener.address)
      while keeper.connection.withLock({ $0 == nil }) { await Task.yield() }
      let connection = keeper.connection.withLock { $0! }
      for word in ["a", "b", "c"] { #expect(connection.post(word) == .accepted) }
      let told = await withCheckedContinuation { continuation in
        connection.post("d") { continuation.resume(returning: $0) }
      }
      #expect(told == .accepted)
      var got = ""
      while got.count < 4 { got += client.receive() }
      #expect(got == "abcd")
      client.close()
      while runtime.statistics.closed == 0 { await Task.yield() }
      let late = await withCheckedContinuation { continuation in
        connection.post("e") { continuation.resume(returning: $0) }
      }
      #expect(late == .closed)
    }
  }

  struct Fault: Error {}
  final class Faulty: MailboxHandler {
    func received(_ mailbox: Mailbox, _ message: consuming Message) throws { throw Fault() }
  }

  @Test("What a connection's task or a mailbox's handler throws is told; a lost peer isn't")
  func uncaughtErrors() async throws {
    let told = Mutex<[UncaughtError]>([])
    var options = Runtime.Options(eventLoops: 1, connectionsMax: 64)
    options.onUncaughtError = { error in told.withLock { $0.append(error) } }
    try await withRuntime(options) { runtime in
      let listener = try await runtime.listen(on: Self.local) { connection in
        for try await message in connection.messages where message.count == 1 { throw Fault() }
      }
      let rude = try PlainClient(listener.address)
      #expect(rude.send("xx"))
      rude.reset()
      let client = try PlainClient(listener.address)
      #expect(client.send("x") && client.receive() == "")
      client.close()
      let mailbox = try await runtime.mailbox(handler: Faulty())
      #expect(mailbox.send([1, 2]) == .accepted)
      while told.withLock({ $0.count }) < 2 { await Task.yield() }
    }
    let all = told.withLock { $0 }
    #expect(all.count == 2 && all.allSatisfy { $0.error is Fault })
    guard case .connection = all[0].source, case .mailbox = all[1].source else {
      Issue.record("\(all)")
      return
    }
  }

  @Test("A connection of a runtime that has ended is closed for the next one, and no mistake")
  func staleConnection() async throws {
    let keeper = Keeper()
    let first = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
    let listener = try await first.listen(on: Self.local, handler: keeper)
    let client = try PlainClient(listener.address)
    while keeper.connection.withLock({ $0 == nil }) { await Task.yield() }
    await first.shutdown(within: .zero)
    client.close()
    let connection = keeper.connection.withLock { $0! }
    let others = try (0..<4).map { _ in try Runtime(.init(eventLoops: 2, connectionsMax: 64)) }
    #expect(!connection.isOpen && connection.write("x") == .closed)
    #expect(connection.post("x") == .closed)
    for other in others { await other.shutdown(within: .zero) }
  }
}

/// What has to compile, and run where it was called.
@MainActor @Suite struct MainActorTests {
  @Test("Runtime.with and withListener run their closures on the main actor that they come from")
  func isolation() async throws {
    var calls = 0
    try await Runtime.with(.init(eventLoops: 1, connectionsMax: 64)) { runtime in
      MainActor.assertIsolated()
      calls += 1
      try await runtime.withListener(on: .init("127.0.0.1", 0)) { connection in
        try await connection.write("x")
      } _: { listener in
        MainActor.assertIsolated()
        calls += Int(listener.address.port!) > 0 ? 1 : 0
      }
    }
    #expect(calls == 2)
  }
}
