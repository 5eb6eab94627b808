import Aloft
import RuntimeSupport
import Synchronization
import Testing

/// Pools whose upstream hangs, refuses or has been restarted, and callers who wait for themselves.
@Suite(.timeLimit(.minutes(1))) struct PoolPatienceStories {
  struct WrongPassword: Error, CustomStringConvertible {
    var description: String { "wrong password" }
  }

  final class Count: Sendable {
    private let number = Atomic<Int>(0)
    @discardableResult func up() -> Int { number.add(1, ordering: .relaxed).newValue }
    var value: Int { number.load(ordering: .relaxed) }
  }

  /// Ends neither by itself nor when it is cancelled, until `gate` is opened.
  private static func hang(_ gate: Count) async {
    while gate.value == 0 {
      await Task.detached { try? await Task.sleep(for: .milliseconds(1)) }.value
    }
  }

  @Test("One attempt that hangs is given up, the next one serves; what it opens later is closed")
  func hungOpen() async throws {
    try await Runtime.with { runtime in
      let (opened, closed, gate) = (Count(), Count(), Count())
      var options = PoolOptions(size: 1)
      // The second attempt has the same limit, and must meet it on a busy machine.
      options.openMax = .seconds(2)
      options.waitMax = .seconds(30)
      let pool = try Pool<Int>(
        runtime, options,
        open: {
          let number = opened.up()
          if number == 1 { await Self.hang(gate) }
          return number
        }, close: { _ in closed.up() })
      #expect(try await pool.withLease { $0 } == 2)
      gate.up()
      try await until("the late one is closed") { closed.value == 1 }
      await pool.drain()
      #expect(opened.value == 2 && closed.value == 2)
    }
  }

  @Test("A drain ends though an attempt to open, a check or a close doesn't", arguments: 0..<3)
  func hungDrain(what: Int) async throws {
    try await Runtime.with { runtime in
      let (begun, gate) = (Count(), Count())
      @Sendable func maybe(_ number: Int) async {
        guard number == what else { return }
        begun.up()
        await Self.hang(gate)
      }
      var options = PoolOptions(size: 1)
      options.checksReturns = true
      let pool = try Pool<Int>(
        runtime, options,
        open: {
          await maybe(0)
          return 1
        }, close: { _ in await maybe(2) },
        check: { _ in
          await maybe(1)
          return what == 1
        })
      let lease = Task { try await pool.withLease { _ in } }
      try await until("it hangs") { begun.value == 1 }
      await pool.drain(within: .milliseconds(10))
      #expect(gate.value == 0)
      gate.up()
      _ = await lease.result
    }
  }

  @Test("A drain that may take longer than any clock runs takes nothing from a borrower")
  func endlessDrain() async throws {
    try await Runtime.with { runtime in
      let closed = Count()
      let pool = try Pool<Int>(runtime, size: 1, open: { 7 }, close: { _ in closed.up() })
      let lease = try await pool.lease()
      let draining = Task { await pool.drain(within: .seconds(Int64.max)) }
      try await until("it drains") { pool.tryLease() == nil }
      try await Task.sleep(for: .milliseconds(20))
      #expect(closed.value == 0)
      try lease.end()
      await draining.value
      #expect(closed.value == 1)
    }
  }

  @Test("Who is refused hears why nothing is open")
  func cause() async throws {
    try await Runtime.with { runtime in
      for (failuresMax, code) in [(5, PoolError.Code.upstreamDown), (0, .timedOut)] {
        let tried = Count()
        var options = PoolOptions(size: 2)
        options.failuresMax = failuresMax
        options.waitMax = code == .timedOut ? .milliseconds(100) : .seconds(30)
        let pool = try Pool<Int>(
          runtime, options,
          open: {
            tried.up()
            throw WrongPassword()
          })
        if code == .timedOut {
          try await until("an attempt has failed") {
            try? await pool.withLease(waitMax: .milliseconds(1)) { _ in }
            return try await pool.statistics.openFailures > 0
          }
        }
        let error = await #expect(throws: PoolError.self) { try await pool.withLease { _ in } }
        #expect(error?.code == code && error?.cause is WrongPassword)
        #expect(error?.message.contains("wrong password") == true)
        let told = Journal<String>()
        pool.lease(waitMax: .milliseconds(1)) { answer in
          if case .failure(let error) = consume answer { told.add(error.message) }
        }
        try await until("the callback, too") { told.all.count == 1 }
        #expect(told.all[0].contains("wrong password"))
        #expect(tried.value < 20, "\(tried.value) attempts")
        await pool.drain()
      }
    }
  }

  @Test("A task that holds all there is and asks for more is told so at once")
  func nested() async throws {
    try await Runtime.with { runtime in
      let pool = try Pool<Int>(runtime, size: 2) { 1 }
      let error = await #expect(throws: PoolError.self) {
        try await pool.withLease { _ in
          try await pool.withLease { _ in try await pool.withLease { _ in } }
        }
      }
      #expect(error?.code == .nestedLease && error?.message.contains("all 2") == true)
      // Another task's lease comes back, so it waits for that, and says what it holds if it
      // doesn't.
      let (held, gate) = (Count(), Count())
      let other = Task {
        try await pool.withLease { _ in
          held.up()
          await Self.hang(gate)
        }
      }
      try await until("the other has one") { held.value == 1 }
      let late = await #expect(throws: PoolError.self) {
        try await pool.withLease { _ in
          try await pool.withLease(waitMax: .milliseconds(10)) { _ in }
        }
      }
      #expect(
        late?.code == .timedOut && late?.message.contains("the waiting task itself holds 1") == true
      )
      gate.up()
      try await other.value
      #expect(try await pool.withLease { $0 } == 1)
    }
  }

  @Test("After an upstream's restart one caller meets a dead connection, and no other")
  func restart() async throws {
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      let life = Count()
      var options = PoolOptions(size: 8)
      // Otherwise a slow run has them checked for being idle, and no caller meets a dead one.
      options.checkAfterIdle = nil
      let pool = try Pool<Int>(
        runtime, options, open: { life.value }, close: { _ in }, check: { $0 == life.value })
      try await withThrowingTaskGroup { tasks in
        let (held, gate) = (Count(), Count())
        for _ in 0..<8 {
          tasks.addTask {
            try await pool.withLease { _ in
              held.up()
              await Self.hang(gate)
            }
          }
        }
        try await until("all are open") { held.value == 8 }
        gate.up()
        try await tasks.waitForAll()
      }
      life.up()
      var dead = 0
      for _ in 0..<50 {
        do {
          try await pool.withLease { if $0 != life.value { throw WrongPassword() } }
        } catch is WrongPassword { dead += 1 }
      }
      #expect(dead == 1)
    }
  }
}
