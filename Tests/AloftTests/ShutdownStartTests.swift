import Aloft
import Glibc
import RuntimeSupport
import TestSupport
import Testing

/// How a program learns that it is to stop, and what happens if it never shuts its runtime down.
@Suite(.timeLimit(.minutes(2)))
struct ShutdownStartTests {
  /// Has the sample of SHUTDOWN.md.
  private static func feed(_ connection: AsyncConnection, _ runtime: Runtime) async throws {
    let farewell = Task {
      try await runtime.waitUntilShuttingDown()
      await connection.close()
    }
    defer { farewell.cancel() }
    for try await _ in connection.messages {}
  }

  @Test("All waiters resume when the shutdown begins, and later ones at once")
  func waiters() async throws {
    let runtime: Runtime = try Runtime()
    let hold: ShutdownHold = try runtime.hold()
    let waiters: [Task<Bool, any Error>] = (0..<100).map { _ in
      Task {
        try await runtime.waitUntilShuttingDown()
        return runtime.isShuttingDown && runtime.shutdownReport == nil
      }
    }
    async let end: Void = runtime.shutdown(within: .seconds(3_600))
    for waiter in waiters { #expect(try await waiter.value) }
    hold.release()
    await end
    try await runtime.waitUntilShuttingDown()
  }

  @Test("A cancelled waiter throws, whenever its cancellation comes")
  func cancellation() async throws {
    try await Runtime.with { runtime in
      for yields in 0..<300 {
        let waiter = Task { try await runtime.waitUntilShuttingDown() }
        for _ in 0..<yields % 5 { await Task.yield() }
        waiter.cancel()
        await #expect(throws: CancellationError.self) { try await waiter.value }
      }
    }
  }

  @Test("A connection that its program closes at the start of the shutdown costs no wait")
  func farewell() async throws {
    let runtime: Runtime = try Runtime()
    let listener: Listener = try await runtime.listen(on: .init("127.0.0.1", 0)) {
      try await Self.feed($0, runtime)
    }
    try await Runtime.with { clients in
      let client: AsyncConnection = try await clients.connect(to: listener.address)
      try await client.write("unanswered")
      try await until("it has arrived") { runtime.statistics.bytesReceived == 10 }
      async let end: Void = runtime.shutdown(within: .seconds(3_600))
      for try await _ in client.messages {}
      await client.close()
      await end
    }
    #expect(runtime.shutdownReport?.isClean == true)
  }

  @Test("The first Ctrl-C ends the wait for a signal, and the second one ends the process")
  func secondInterrupt() async {
    let result = await #expect(
      processExitsWith: .signal(SIGINT), observing: [\.standardErrorContent]
    ) {
      // A cancelled wait installs the handlers, and returns.
      let first = Task { await ShutdownSignal.wait() }
      first.cancel()
      await first.value
      kill(getpid(), SIGINT)
      await ShutdownSignal.wait()
      _ = write(STDERR_FILENO, "survived", 8)
      kill(getpid(), SIGINT)
      try await Task.sleep(for: .seconds(60))
    }
    let said: String = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
    #expect(said.contains("survived"))
  }

  @Test("A runtime that is released names the listeners that this closes, and no closed ones")
  func releasedRuntime() async {
    let result = await #expect(processExitsWith: .success, observing: [\.standardErrorContent]) {
      for host in ["127.0.0.1", "127.0.0.2"] {
        let listener: Listener = try await Runtime().listen(on: .init(host, 0)) { _ in }
        if host == "127.0.0.1" { await listener.close() }
      }
    }
    let said: String = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
    #expect(said.contains("released without a shutdown, which closes its listeners on 127.0.0.2:"))
    #expect(!said.contains("127.0.0.1"))
  }
}
