import Aloft
import Foundation
import RuntimeSupport
import TestSupport
import Testing

/// What was accepted before a shutdown or a reset is delivered, on real sockets.
@Suite(.timeLimit(.minutes(2)))
struct AcceptedWorkTests {
  private static let ample: Duration = .seconds(3_600)
  private static let anywhere: SocketAddress = .init("127.0.0.1", 0)
  private static let byLines: ConnectionOptions = {
    var options = ConnectionOptions()
    options.lineBytesMax = 1_024
    return options
  }()

  /// Passes each line to "orders".
  private final class Front: ConnectionHandler {
    let registry: Registry
    let accepted: Guarded<Int> = .init(0)

    init(_ registry: Registry) { self.registry = registry }

    func opened(_ connection: Connection) { try? registry.register("client", connection) }

    func received(_ connection: Connection, _ bytes: RawSpan) {
      let isAccepted: Bool = registry.send(Message(copying: bytes), to: "orders") == .accepted
      if isAccepted { accepted.with { $0 += 1 } }
    }

    func draining(_ connection: Connection) { connection.close() }
  }

  private final class Orders: WorkerHandler {
    private let registry: Registry

    init(_ registry: Registry) { self.registry = registry }

    func received(_ worker: Worker, _ message: consuming Message) {
      usleep(1_000)
      registry.send(Message(copying: "done\n"), to: "client")
    }
  }

  private final class AsyncOrders: AsyncWorkerHandler {
    private let registry: Registry

    init(_ registry: Registry) { self.registry = registry }

    func received(_ worker: Worker, _ message: consuming Message) async throws {
      try await Task.sleep(for: .milliseconds(1))
      registry.send(Message(copying: "done\n"), to: "client")
    }
  }

  enum Clerk: CaseIterable { case worker, asyncWorker }

  private func open(_ clerk: Clerk, in runtime: Runtime) async throws -> Mailbox? {
    let (registry, loop): (Registry, EventLoop) = (runtime.registry, runtime.eventLoops[1])
    let supervisor: Supervisor = try await runtime.supervise(on: loop)
    switch clerk {
    case .worker:
      return try await supervisor.addWorker(stopWithin: .zero) { Orders(registry) }.mailbox
    case .asyncWorker:
      return try await supervisor.addWorker { AsyncOrders(registry) }.mailbox
    }
  }

  @Test(
    "Each accepted order is answered, although more keep coming", arguments: Clerk.allCases,
    SocketProfile.allCases)
  func answers(clerk: Clerk, profile: SocketProfile) async throws {
    let runtime: Runtime = try Runtime(.init(eventLoops: 2))
    let front = Front(runtime.registry)
    try runtime.registry.register("orders", #require(try await open(clerk, in: runtime)))
    let client: PlainClient = try PlainClient(
      await runtime.listen(on: Self.anywhere, options: Self.byLines, handler: front).address,
      profile: profile)
    defer { client.close() }
    #expect(client.send(String(repeating: "order\n", count: 200)))
    try await until("the orders are accepted") { front.accepted.now == 200 }
    let answers: Guarded<String?> = .init(nil)
    Thread.detachNewThread {
      // One order for each two answers, so that the backlog shrinks.
      var (all, sent): (String, Int) = ("", 0)
      while case let more = client.receive(), !more.isEmpty {
        all += more
        let due: Int = all.utf8.count / 10 + 20
        _ = client.send(String(repeating: "order\n", count: due - sent))
        sent = due
      }
      client.finish()
      answers.with { [all] in $0 = all }
    }
    await runtime.shutdown(within: Self.ample)
    try await until("the client has read all") { answers.now != nil }
    #expect(answers.now == String(repeating: "done\n", count: front.accepted.now))
    #expect(runtime.shutdownReport?.isClean == true)
  }

  @Test("A named task's last orders are answered, although it passes them on slowly")
  func namedTask() async throws {
    let runtime: Runtime = try Runtime(.init(eventLoops: 2))
    let registry: Registry = runtime.registry
    try registry.register("orders", #require(try await open(.worker, in: runtime)))
    var options: ConnectionOptions = Self.byLines
    options.awaitsOtherWriters = false
    let listener: Listener = try await runtime.listen(on: Self.anywhere, options: options) {
      client in
      try registry.register("client", client.connection)
      for try await _ in client.messages {
        try await Task.sleep(for: .milliseconds(5))
        registry.send(Message(copying: "order"), to: "orders")
      }
    }
    let client: PlainClient = try PlainClient(listener.address)
    defer { client.close() }
    #expect(client.send(String(repeating: "order\n", count: 50)))
    try await until("all has arrived") { runtime.statistics.bytesReceived == 300 }
    await runtime.shutdown(within: Self.ample)
    #expect(client.receiveAll() == String(repeating: "done\n", count: 50))
  }

  @Test("A task that reads a mailbox finishes all that the mailbox has accepted")
  func asyncMailbox() async throws {
    let runtime: Runtime = try Runtime()
    let inbox: AsyncMailbox = try await runtime.mailbox()
    for _ in 0..<100 { #expect(inbox.mailbox.send("x".utf8.span.bytes) == .accepted) }
    let count: Guarded<Int> = .init(0)
    let reader = Task(executorPreference: inbox.eventLoop.executor) {
      for await _ in inbox.messages {
        try await Task.sleep(for: .milliseconds(count.now == 99 ? 1_200 : 2))
        count.with { $0 += 1 }
      }
    }
    try await until("it reads") { count.now > 0 }
    await runtime.shutdown(within: Self.ample)
    #expect(count.now == 100 && runtime.shutdownReport?.isClean == true)
    try await reader.value
  }

  @Test("What a runtime has accepted is handled although the body of `with` throws")
  func errorInWith() async throws {
    let journal: Journal<String> = .init()
    await #expect(throws: CancellationError.self) {
      try await Runtime.with(drain: Self.ample) { runtime in
        let worker: Worker = try await runtime.supervise().addWorker { Actor("clerk", journal) }
        for word in ["slow", "slow", "note"] { #expect(worker.tell(word) == .accepted) }
        throw CancellationError()
      }
    }
    #expect(journal.all.contains { $0.hasPrefix("clerk note") })
  }

  /// A client whose kernel hasn't got all that the server wrote before it closed.
  private func clientWithTail(of runtime: Runtime, bytes: Int, _ profile: SocketProfile)
    async throws -> PlainClient
  {
    let isClosed: Guarded<Bool> = .init(false)
    let listener: Listener = try await runtime.listen(on: Self.anywhere) { client in
      try await client.write(Array(repeating: 120, count: bytes))
      await client.close()
      isClosed.with { $0 = true }
    }
    let client: PlainClient = try PlainClient(listener.address, profile: profile)
    // With small buffers, the rest of the output is still in the connection's own queue.
    try await until("the server has closed") {
      profile == .loopback ? runtime.statistics.closed == 1 : isClosed.now
    }
    return client
  }

  @Test(
    "A client that acknowledges what it reads gets all of a closed connection's output",
    arguments: SocketProfile.allCases)
  func tail(profile: SocketProfile) async throws {
    let runtime: Runtime = try Runtime()
    let client: PlainClient = try await clientWithTail(of: runtime, bytes: 400_000, profile)
    let count: Guarded<Int?> = .init(nil)
    Thread.detachNewThread {
      _ = eventually { runtime.isShuttingDown }
      usleep(300_000)
      var bytes: Int = 0
      while case let more = client.receive(), !more.isEmpty {
        bytes += more.utf8.count
        _ = client.send("ok")
      }
      client.close()
      count.with { [bytes] in $0 = bytes }
    }
    await runtime.shutdown(within: Self.ample)
    try await until("the client has read all") { count.now != nil }
    #expect(count.now == 400_000 && runtime.shutdownReport?.isClean == true)
  }

  @Test("Output that the limit cuts off is reported", arguments: SocketProfile.allCases)
  func tailAtLimit(profile: SocketProfile) async throws {
    let runtime: Runtime = try Runtime()
    let client: PlainClient = try await clientWithTail(of: runtime, bytes: 400_000, profile)
    defer { client.close() }
    await runtime.shutdown(within: .milliseconds(100))
    #expect(runtime.shutdownReport?.description == "cut off 1 connection")
  }

  @Test("After a reset a task stores all that had arrived, and finishes what follows its loop")
  func uploadThenReset() async throws {
    try await Runtime.with { runtime in
      let journal: Journal<String> = .init()
      let listener: Listener = try await runtime.listen(on: Self.anywhere, options: Self.byLines) {
        client in
        do {
          for try await _ in client.messages {
            try await Task.sleep(for: .milliseconds(2))
            journal.add("stored")
          }
        } catch let error as AloftError where error.errno == ECONNRESET {
          try? await Task.sleep(for: .milliseconds(700))
        } catch {}
        journal.add(Task.isCancelled ? "cancelled" : "finished")
      }
      let client: PlainClient = try PlainClient(listener.address)
      #expect(client.send(String(repeating: "record\n", count: 500)))
      try await until("all has arrived") { runtime.statistics.bytesReceived == 3_500 }
      client.reset()
      try await until("it has ended") { (journal.all.last ?? "stored") != "stored" }
      #expect(journal.all == Array(repeating: "stored", count: 500) + ["finished"])
    }
  }

  @Test("A reset cancels a task that has nothing to read and waits for something else")
  func resetOfWaitingTask() async throws {
    try await Runtime.with { runtime in
      let journal: Journal<String> = .init()
      let listener: Listener = try await runtime.listen(on: Self.anywhere) { _ in
        journal.add("began")
        do { try await Task.sleep(for: Self.ample) } catch { journal.add("cancelled") }
      }
      let client: PlainClient = try PlainClient(listener.address)
      try await until("it has begun") { journal.all == ["began"] }
      client.reset()
      try await until("it is cancelled") { journal.all == ["began", "cancelled"] }
    }
  }
}
