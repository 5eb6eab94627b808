import Aloft
import AloftEngine
import RuntimeSupport
import Testing

/// The limits that workers, pools and broadcasts enforce are logged with their names.
@Suite(.timeLimit(.minutes(1))) struct EnforcedLimitTests {
  private static let timersMax: Int = 100

  /// Runs `body`, and then waits for a line that has all of `words`.
  private func expectLine(
    with words: String..., body: (Runtime, Journal<String>) async throws -> Any
  ) async throws {
    var options: Runtime.Options = .init(eventLoops: 1)
    options.onUncaughtError = { _ in }
    options.timersMax = Self.timersMax
    try await Runtime.with(options, drain: .zero) { runtime in
      let log: Journal<String> = .init()
      runtime.limits.log.value = { log.add($0) }
      let kept: Any = try await body(runtime, log)
      try await until("a line with \(words)") {
        log.all.contains { line in words.allSatisfy { line.contains($0) } }
      }
      withExtendedLifetime(kept) {}
    }
  }

  @Test func stopWithin() async throws {
    try await expectLine(with: "stopWithin", "\"clerk\"") { runtime, _ in
      let desk: Desk = Desk()
      let supervisor: Aloft.Supervisor = try await runtime.supervise()
      try await supervisor.addWorker("clerk", stopWithin: .milliseconds(10)) { Desk.Clerk(desk) }
        .tell("hang")
      try await desk.sees("hang")
      return try await supervisor.stop("clerk")
    }
  }

  @Test func leaseMax() async throws {
    try await expectLine(with: "leaseMax", "pool db") { runtime, log in
      var options: PoolOptions = .init(size: 1)
      options.leaseMax = .milliseconds(10)
      let pool: Pool<Int> = try Pool(runtime, options, open: { 7 })
      pool.name = "db"
      try? await pool.withLease { _ in try await until("the lease's end") { !log.all.isEmpty } }
      return pool
    }
  }

  @Test func openMax() async throws {
    try await expectLine(with: "openMax", "too slow") { runtime, _ in
      var options: PoolOptions = .init(size: 1)
      (options.sizeMin, options.openMax) = (1, .milliseconds(10))
      return try Pool<Void>(runtime, options, open: { try await Task.sleep(for: ample) })
    }
  }

  @Test func missedBroadcast() async throws {
    try await expectLine(with: "capacity", "broadcast") { runtime, _ in
      let inbox: AsyncMailbox = try await runtime.mailbox(.init(capacity: 1))
      let group: Registry.Group = try runtime.registry.group("all")
      try group.join(inbox.mailbox)
      for count in [1, 0] { #expect(group.broadcast(Message(copying: "news")).accepted == count) }
      return inbox
    }
  }

  @Test func fullMailbox() async throws {
    try await expectLine(with: "mailbox capacity") { runtime, _ in
      let inbox: AsyncMailbox = try await runtime.mailbox(.init(capacity: 1))
      for result in [SendResult.accepted, .full] { #expect(inbox.mailbox.send("job") == result) }
      return inbox
    }
  }

  @Test func waitersMax() async throws {
    try await expectLine(with: "waitersMax", "pool db") { runtime, log in
      var options: PoolOptions = .init(size: 1)
      options.waitersMax = 1
      let pool: Pool<Int> = try Pool(runtime, options, open: { 7 })
      pool.name = "db"
      await withDiscardingTaskGroup { borrowers in
        for _ in 0..<3 {
          borrowers.addTask {
            try? await pool.withLease { _ in try await until("a rejection") { !log.all.isEmpty } }
          }
        }
      }
      return pool
    }
  }

  @Test func timersMax() async throws {
    try await expectLine(with: "timersMax") { runtime, _ in
      let loop: Aloft.EventLoop = runtime.eventLoops[0]
      try await loop.run {
        for _ in 0...Self.timersMax { _ = try? loop.schedule(after: ample) {} }
      }
      return loop
    }
  }

  @Test("Snapshots list the pools that remain in the order of their starts")
  func closedPools() async throws {
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      let pools: [Pool<Int>] = try (0..<6).map { _ in try Pool(runtime, size: 1) { 7 } }
      for (index, pool) in pools.enumerated() { pool.name = "\(index)" }
      for index in [0, 5, 2] { await pools[index].drain() }
      #expect(await runtime.snapshot().pools.map(\.name) == ["1", "3", "4"])
      withExtendedLifetime(pools) {}
    }
  }
}
