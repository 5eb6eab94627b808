import Aloft
import Glibc

/// Requests over a pool of connections at default options, from each of two loops in turn.
enum UpstreamCosts {
  private final class Echo: ConnectionHandler {
    func received(_ connection: Connection, _ bytes: RawSpan) { connection.write(bytes) }
  }

  private static let requests: Int = 500

  /// Prints a name and the worse loop's figure on each line. A request sleeps twice at most if it
  /// stays on its loop: the borrower waits for the server, and the server for the borrower.
  static func printAll() async throws {
    let server = try Runtime(.init(eventLoops: 1, connectionsMax: 64))
    let runtime = try Runtime(.init(eventLoops: 2, connectionsMax: 64))
    let listener: Listener = try await server.listen(on: .init("127.0.0.1", 0), handler: Echo())
    let pool = try Pool(runtime, size: 16) { try await runtime.connect(to: listener.address) }
    var sleepsMax: Int = 0
    var acrossMax: Int = 0
    for loop in runtime.eventLoops {
      try await withTaskExecutorPreference(loop.executor) {
        // Only a heavy load earns a connection, and a starved machine may make too few requests.
        for _ in 0..<100 {
          for _ in 0..<2_000 { try await pool.withLease { _ in } }
          if try await ask(pool) == 0 { break }
        }
        // Idle threads wake by the clock, so a round that is held up counts more.
        var fewest: Int = .max
        var across: Int = 0
        for _ in 0..<3 {
          let before: Int = sleeps()
          across = try await ask(pool)
          fewest = min(fewest, sleeps() - before)
        }
        sleepsMax = max(sleepsMax, fewest)
        acrossMax = max(acrossMax, across)
      }
    }
    print("upstream-sleeps", Double(sleepsMax * 10 / requests) / 10)
    print("upstream-across", acrossMax)
    await runtime.shutdown(within: .zero)
    await server.shutdown(within: .zero)
  }

  /// Returns how many of the requests had a connection of another loop.
  private static func ask(_ pool: Pool<AsyncConnection>) async throws -> Int {
    let request: [UInt8] = Array(repeating: 7, count: 64)
    var across: Int = 0
    for _ in 0..<requests {
      try await pool.withLease { connection in
        if !connection.eventLoop.isCurrent { across += 1 }
        try await connection.write(request)
        let answered: Int? = try await connection.withNextMessage { $0.byteCount }
        precondition(answered == request.count, "the echo has broken off")
      }
    }
    return across
  }

  /// Of all threads of this process.
  private static func sleeps() -> Int {
    var usage = rusage()
    getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &usage)
    return usage.ru_nvcsw
  }
}
