import Aloft
import Foundation
import RuntimeSupport
import TestSupport
import Testing

/// A shutdown on real sockets, at default options. A limit that must not be reached is an hour.
@Suite(.timeLimit(.minutes(2)))
struct ShutdownTests {
  private static let ample: Duration = .seconds(3_600)
  private static let anywhere: SocketAddress = .init("127.0.0.1", 0)
  private static let byLines: ConnectionOptions = {
    var options = ConnectionOptions()
    options.lineBytesMax = 1_024
    return options
  }()

  /// Counts its messages, slowly.
  private final class SlowCounter: MailboxHandler {
    let count: Guarded<Int> = .init(0)

    func received(_ mailbox: Mailbox, _ message: consuming Message) {
      usleep(200)
      count.with { $0 += 1 }
    }
  }

  /// Has ten clients send a request each, and shuts the runtime down when all have arrived. Only
  /// when the shutdown has reached their connections does `answer` run.
  private func answersDuringShutdown(
    of runtime: Runtime, _ answer: @escaping @Sendable () async throws -> String
  ) async throws -> [String] {
    let arrived: Guarded<Int> = .init(0)
    let listener: Listener = try await runtime.listen(on: Self.anywhere, options: Self.byLines) {
      client in
      for try await _ in client.messages {
        arrived.with { $0 += 1 }
        try await until("the shutdown has begun") { client.isDraining }
        do { try await client.write(answer()) } catch { try await client.write("\(error)") }
      }
    }
    let clients: [PlainClient] = try (0..<10).map { _ in try PlainClient(listener.address) }
    defer { for client in clients { client.close() } }
    for client in clients { #expect(client.send("request\n")) }
    try await until("all have arrived") { arrived.now == 10 }
    #expect(!runtime.isShuttingDown && runtime.shutdownReport == nil)
    await runtime.shutdown(within: Self.ample)
    #expect(runtime.isShuttingDown && runtime.shutdownReport?.isClean == true)
    return clients.map { $0.receiveAll() }
  }

  @Test("Requests keep their pool and its connections, which may still say good-bye afterwards")
  func upstream() async throws {
    try await Runtime.with { other in
      let address: SocketAddress = try await other.listen(on: Self.anywhere, options: Self.byLines)
      { connection in
        for try await line in connection.messages { try await connection.write(line) }
      }.address
      @Sendable func ask(_ connection: AsyncConnection, _ line: String) async throws -> String {
        try await connection.write(line)
        for try await answer in connection.messages {
          return String(decoding: answer, as: UTF8.self)
        }
        return "no answer"
      }
      let runtime: Runtime = try Runtime(.init(eventLoops: 2))
      let farewells: Journal<String> = .init()
      let pool: Pool<AsyncConnection> = try Pool(runtime, PoolOptions(size: 2)) {
        try await runtime.connect(to: address, options: Self.byLines)
      } close: {
        farewells.add((try? await ask($0, "quit")) ?? "failed")
      }
      _ = try await pool.withLease { try await ask($0, "warm") }
      let answers: [String] = try await answersDuringShutdown(of: runtime) {
        try await pool.withLease { try await ask($0, "done") }
      }
      #expect(answers == Array(repeating: "done\n", count: 10))
      #expect(Set(farewells.all) == ["quit"])
    }
  }

  @Test("Requests keep their workers, which handle all that they have accepted")
  func workers() async throws {
    let runtime: Runtime = try Runtime(.init(eventLoops: 2))
    let journal: Journal<String> = .init()
    _ = try await runtime.supervise {
      try SupervisorChild.worker("clerk") { Actor("clerk", journal) }
    }
    let worker: Worker = try await runtime.supervise().addWorker { Actor("other", journal) }
    let answers: [String] = try await answersDuringShutdown(of: runtime) {
      "\(worker.tell("slow")) \(worker.tell("note"))"
    }
    #expect(answers == Array(repeating: "accepted accepted\n", count: 10))
    #expect(journal.all.count { $0.hasPrefix("other note") } == 10)
    #expect(Set(journal.all.suffix(2)) == ["clerk down", "other down"])
  }

  /// Hands each message on to a worker that its supervisor stops earlier.
  private final class Forwarder: AsyncWorkerHandler {
    private let next: Guarded<Worker?>

    init(_ next: Guarded<Worker?>) { self.next = next }

    func received(_ worker: Worker, _ message: consuming Message) async throws {
      let word: String = message.word
      try await Task.sleep(for: word == "hang" ? ShutdownTests.ample : .milliseconds(5))
      #expect(next.now?.tell(word) == .accepted)
    }
  }

  @Test("An async worker's backlog still reaches other workers")
  func asyncWorker() async throws {
    let runtime: Runtime = try Runtime(.init(eventLoops: 2))
    let (journal, next): (Journal<String>, Guarded<Worker?>) = (.init(), .init(nil))
    let supervisor: Supervisor = try await runtime.supervise()
    let first: Worker = try await supervisor.addWorker(stopWithin: Self.ample) { Forwarder(next) }
    let second: Worker = try await supervisor.addWorker { Actor("second", journal) }
    next.with { $0 = second }
    for _ in 0..<20 { #expect(first.tell("note") == .accepted) }
    await runtime.shutdown(within: Self.ample)
    #expect(journal.all.count { $0.hasPrefix("second note") } == 20)
    #expect(runtime.shutdownReport?.isClean == true)
    next.with { $0 = nil }
  }

  @Test("One that hangs is reported, in the same line as the wait for it")
  func hungWorker() async throws {
    let (runtime, lines): (Runtime, Journal<String>) = (try Runtime(), .init())
    runtime.logShutdown { lines.add($0) }
    let stuck: Worker = try await runtime.supervise().addWorker(stopWithin: .zero) {
      Forwarder(.init(nil))
    }
    for _ in 0..<3 { #expect(stuck.tell("hang") == .accepted) }
    await runtime.shutdown(within: .seconds(4))
    let line: String = try #require(lines.all.first)
    #expect(lines.all.count == 1 && line.contains("waited for messages"))
    #expect(line.contains("cut off 1 task, 2 messages"))
  }

  @Test("Tasks without a connection get their leases, and a bound lease delays nothing")
  func leases() async throws {
    let runtime: Runtime = try Runtime(.init(eventLoops: 2))
    let pool: Pool<Int> = try Pool(runtime, size: 3) { 1 }
    let bound: Lease<Int> = try await pool.lease(for: .eventLoop(runtime.eventLoops[1]))
    let tasks: [Task<Void, any Error>] = (0..<10).map { _ in
      Task {
        try await pool.withLease(waitMax: Self.ample) { _ in
          try await until("the shutdown has begun") { runtime.isShuttingDown }
          try await Task.sleep(for: .milliseconds(20))
        }
      }
    }
    try await until("eight wait") { try await pool.statistics.waiting == 8 }
    await runtime.shutdown(within: Self.ample)
    for task in tasks { try await task.value }
    #expect(runtime.shutdownReport?.isClean == true)
    _ = consume bound
  }

  @Test("A mailbox handles what it has accepted", arguments: [true, false])
  func mailbox(isClosed: Bool) async throws {
    let runtime: Runtime = try Runtime(.init(eventLoops: 2))
    let counter = SlowCounter()
    let mailbox: Mailbox = try await runtime.mailbox(on: runtime.eventLoops[1], handler: counter)
    for _ in 0..<500 { #expect(mailbox.send("x".utf8.span.bytes) == .accepted) }
    if isClosed { mailbox.close(drain: true) }
    await runtime.shutdown(within: Self.ample)
    #expect(counter.count.now == 500 && runtime.shutdownReport?.isClean == true)
  }

  @Test("A task that goes on after its connection is waited for")
  func afterConnection() async throws {
    let runtime: Runtime = try Runtime()
    let journal: Journal<String> = .init()
    let listener: Listener = try await runtime.listen(on: Self.anywhere) { client in
      await client.close()
      try await until("the shutdown has begun") { runtime.isShuttingDown }
      try await Task.sleep(for: .milliseconds(100))
      journal.add("done")
    }
    let client: PlainClient = try PlainClient(listener.address)
    defer { client.close() }
    try await until("it is closed") { runtime.statistics.closed == 1 }
    await runtime.shutdown(within: Self.ample)
    #expect(journal.all == ["done"] && runtime.shutdownReport?.isClean == true)
  }

  @Test("At the limit tasks are cancelled, and the report says what was cut off")
  func limit() async throws {
    let runtime: Runtime = try Runtime(.init(eventLoops: 2))
    let pool: Pool<Int> = try Pool(runtime, size: 1) { 1 }
    let kept: Lease<Int> = try await pool.lease()
    let journal: Journal<String> = .init()
    let listener: Listener = try await runtime.listen(on: Self.anywhere) { _ in
      journal.add("began")
      do { try await Task.sleep(for: Self.ample) } catch { journal.add("cancelled") }
    }
    let clients: [PlainClient] = try (0..<2).map { _ in try PlainClient(listener.address) }
    defer { for client in clients { client.close() } }
    try await until("both have begun") { journal.all.count == 2 }
    await runtime.shutdown(within: .milliseconds(100))
    try await until("both are cancelled") { journal.all.count { $0 == "cancelled" } == 2 }
    #expect(runtime.shutdownReport?.description == "cut off 2 connections, 2 tasks, 1 lease")
    _ = consume kept
  }

  @Test(
    "Connections in a listener's queue are served",
    arguments: [SocketProfile.loopback, .ethernet, nil])
  func acceptQueue(tcp: SocketProfile?) async throws {
    let runtime: Runtime = try Runtime(.init(eventLoops: 1))
    let path: String = "\(NSTemporaryDirectory())/aloft-\(UUID().uuidString).sock"
    let address: SocketAddress = tcp != nil ? Self.anywhere : SocketAddress(unixPath: path)
    let listener: Listener = try await runtime.listen(on: address, options: Self.byLines) {
      client in
      for try await line in client.messages { try await client.write(line) }
    }
    let isHeld: Guarded<Bool> = .init(false)
    try runtime.eventLoops[0].execute {
      isHeld.with { $0 = true }
      _ = eventually { runtime.isShuttingDown }
    }
    try await until("the loop is held") { isHeld.now }
    // More than one turn accepts.
    let clients: [PlainClient] = try (0..<100).map { _ in
      try tcp.map { try PlainClient(listener.address, profile: $0) } ?? PlainClient(unixPath: path)
    }
    defer { for client in clients { client.close() } }
    for client in clients { #expect(client.send("request\n")) }
    await runtime.shutdown(within: Self.ample)
    #expect(clients.allSatisfy { $0.receiveAll() == "request\n" })
    #expect(!FileManager.default.fileExists(atPath: path))
  }

  @Test("A reset cancels the task, which still reads what had arrived and then the cause")
  func reset() async throws {
    try await Runtime.with { runtime in
      let journal: Journal<String> = .init()
      let listener: Listener = try await runtime.listen(on: Self.anywhere, options: Self.byLines) {
        client in
        do {
          for try await line in client.messages {
            journal.add(String(decoding: line, as: UTF8.self))
            try? await Task.sleep(for: Self.ample)
          }
        } catch let error as AloftError {
          journal.add(error.errno == ECONNRESET && Task.isCancelled ? "reset" : "\(error)")
        }
      }
      let client: PlainClient = try PlainClient(listener.address)
      #expect(client.send("one\ntwo\n"))
      try await until("it is at work") { journal.all == ["one"] }
      client.reset()
      try await until("it has ended") { journal.all.count == 3 }
      #expect(journal.all == ["one", "two", "reset"])
    }
  }

  @Test("A reset also cancels a task that is so far behind that reading has paused")
  func resetWhilePaused() async throws {
    try await Runtime.with { runtime in
      let outcome: Guarded<Int?> = .init(nil)
      let listener: Listener = try await runtime.listen(on: Self.anywhere) { client in
        var count: Int = 0
        defer { outcome.with { [count] in $0 = count } }
        try? await Task.sleep(for: Self.ample)
        for try await bytes in client.messages { count += bytes.count }
      }
      let client: PlainClient = try PlainClient(listener.address)
      let pauseAt: Int = 64 << 10
      #expect(client.send(String(repeating: "x", count: pauseAt)))
      try await until("it has paused") { runtime.statistics.bytesReceived == pauseAt }
      #expect(client.send("unread"))
      client.reset()
      try await until("it has ended") { outcome.now != nil }
      // A reset discards what the sender's kernel hadn't sent yet.
      #expect([pauseAt, pauseAt + 6].contains(outcome.now))
    }
  }

  @Test("A peer that has only finished sending is still answered")
  func halfClose() async throws {
    try await Runtime.with { runtime in
      let listener: Listener = try await runtime.listen(on: Self.anywhere) { client in
        for try await _ in client.messages {}
        try await Task.sleep(for: .milliseconds(20))
        try await client.write("answer")
      }
      let client: PlainClient = try PlainClient(listener.address)
      defer { client.close() }
      client.finish()
      try await until("it is closed") { runtime.statistics.closed == 1 }
      #expect(client.receiveAll() == "answer")
    }
  }
}
