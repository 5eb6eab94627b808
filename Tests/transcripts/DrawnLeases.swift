import Aloft
import Synchronization

/// Borrowers take turns at a pool of connections. The upstream answers `ask` with the same line,
/// and `tell` only if that fails.
final class DrawnLeases: Sendable {
  private let upstream: DrawnPart = DrawnPart.all("upstream")[0]
  private let limits: DrawnPart = DrawnPart.all("pool")[0]
  private let connections: Atomic<Int> = .init(0)
  private let oneWayLines: Atomic<Int> = .init(0)

  private var byLines: ConnectionOptions {
    var options = ConnectionOptions()
    options.lineBytesMax = 1_024
    return options
  }

  func run() async throws {
    let (server, runtime): (Runtime, Runtime) = try (
      Runtime(.init(eventLoops: 1)), Runtime(.init(eventLoops: 1))
    )
    let anyPort = SocketAddress("127.0.0.1", 0)
    let address: SocketAddress = try await server.listen(on: anyPort, options: byLines) {
      try await self.serve($0)
    }.address
    let pool: Pool<AsyncConnection> = try Pool(runtime, size: limits.number("size")) {
      try await runtime.connect(to: address, options: self.byLines)
    } close: {
      try? await Task.sleep(for: self.limits.time("close_ms"))
      await $0.close()
    }
    for round in 0..<limits.number("rounds") {
      for borrower in DrawnPart.all("borrower") {
        do {
          try await borrow(from: pool, as: borrower, round: round)
        } catch {
          Transcript.noteLost(1, "borrower \(borrower.index): turns that throw")
        }
      }
    }
    Transcript.noteCost(connections.load(ordering: .relaxed), "connections to the upstream")
    await runtime.shutdown(within: .seconds(20))
    await server.shutdown(within: .seconds(20))
  }

  private func serve(_ connection: AsyncConnection) async throws {
    connections.add(1, ordering: .relaxed)
    let period: Int = upstream.number("error_period")
    while let line: String = try await Self.nextLine(of: connection) {
      let isOneWay: Bool = line.hasPrefix("tell")
      if isOneWay {
        let count: Int = oneWayLines.add(1, ordering: .relaxed).newValue
        guard period > 0, count % period == 0 else { continue }
      }
      try await Task.sleep(for: upstream.time("delay_ms"))
      try await connection.write(isOneWay ? "error in \(line)" : line)
    }
  }

  private func borrow(
    from pool: Pool<AsyncConnection>, as borrower: DrawnPart, round: Int
  ) async throws {
    let ending: String = borrower.text("ending")
    if ending == "withLease" {
      return try await pool.withLease { try await talk(on: $0, as: borrower, round: round) }
    }
    let lease: Lease<AsyncConnection> = try await pool.lease()
    try await talk(on: lease.resource, as: borrower, round: round)
    if ending == "end" {
      try lease.end()
    } else if ending == "discard" {
      try lease.discard()
    }
  }

  private func talk(on connection: AsyncConnection, as borrower: DrawnPart, round: Int) async throws
  {
    let lines: [String] = (0..<borrower.number("writes")).map {
      "\(borrower.text("verb")) \(borrower.index) \(round) \($0)"
    }
    for line in lines { try await connection.write(line) }
    for line in lines.prefix(borrower.number("reads")) {
      guard let answer: String = try await Self.nextLine(of: connection) else {
        return Transcript.noteLost(1, "borrower \(borrower.index): answers")
      }
      if answer != line { Transcript.noteWrong("borrowers read the answer to another request") }
    }
  }

  private static func nextLine(of connection: AsyncConnection) async throws -> String? {
    for try await line in connection.messages { return String(decoding: line, as: UTF8.self) }
    return nil
  }
}
