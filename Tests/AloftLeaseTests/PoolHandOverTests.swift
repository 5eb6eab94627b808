import Aloft
import Glibc
import RuntimeSupport
import Synchronization
import Testing

/// Leases pass from task to task on real threads, beside whatever the pool's home does.
@Suite(.timeLimit(.minutes(10))) struct PoolHandOverTests {
  private final class Progress: Sendable {
    let isHomeHeld: Atomic<Bool> = .init(false)
    let served: Atomic<Int> = .init(0)
  }

  private func until(_ condition: () async throws -> Bool) async throws {
    while !(try await condition()) { try await Task.sleep(for: .milliseconds(1)) }
  }

  @Test func tasksAreServedInOrderWhileTheHomeIsHeld() async throws {
    let progress = Progress()
    try await Runtime.with(.init(eventLoops: 1)) { runtime in
      var options = PoolOptions(size: 1)
      options.waitMax = nil
      let pool: Pool<Int> = try Pool(runtime, options) { 7 }
      let first: Lease<Int> = try await pool.lease()
      var tasks: [Task<Int, any Error>] = []
      for count in 1...5 {
        tasks.append(
          Task {
            try await pool.withLease { _ in progress.served.add(1, ordering: .relaxed).oldValue }
          })
        try await until { try await pool.statistics.waiting == count }
      }
      async let servedMeanwhile: Int = runtime.eventLoops[0].run {
        progress.isHomeHeld.store(true, ordering: .releasing)
        for _ in 0..<60_000 where progress.served.load(ordering: .relaxed) < 5 { usleep(1_000) }
        return progress.served.load(ordering: .relaxed)
      }
      try await until { progress.isHomeHeld.load(ordering: .acquiring) }
      try first.end()
      let served: Int = try await servedMeanwhile
      #expect(served == 5)
      for (place, task) in tasks.enumerated() { #expect(try await task.value == place) }
    }
  }

  /// Leases 70 times. Now and then it gives up early, or makes the home serve the pool.
  private static func borrow(from pool: Pool<PoolTests.Thing>, _ progress: Progress) async throws {
    for turn in 1...70 {
      if turn % 61 == 0 { _ = try await pool.statistics }
      do {
        try await pool.withLease(waitMax: turn % 47 == 0 ? .microseconds(1) : nil) { thing in
          progress.served.add(1, ordering: .relaxed)
          await thing.use { await Task.yield() }
        }
      } catch let error as PoolError {
        #expect(error.code == .timedOut && turn % 47 == 0)
      }
    }
  }

  @Test func everyRequestIsCountedOnce() async throws {
    let factory = PoolTests.Factory()
    let progress = Progress()
    let start: ContinuousClock.Instant = .now
    try await Runtime.with(.init(eventLoops: 2)) { runtime in
      var options = PoolOptions(size: 3)
      options.waitMax = .seconds(120)
      options.lifetimeMax = .milliseconds(20)
      let pool: Pool<PoolTests.Thing> = try factory.pool(runtime, options)
      try await withThrowingTaskGroup { group in
        for caller in 0..<12 {
          group.addTask(executorPreference: caller < 2 ? runtime.eventLoops[caller].executor : nil)
          {
            try await Self.borrow(from: pool, progress)
          }
        }
        try await group.waitForAll()
      }
      await pool.drain()
      let counts: PoolStatistics = try await pool.statistics
      #expect(Int(counts.leases) == progress.served.load(ordering: .relaxed))
      #expect(counts.leases + counts.timedOut == 12 * 70)
      // A wait that ended before it began would be counted as centuries.
      #expect(counts.waitMax <= ContinuousClock.now - start)
    }
    #expect(factory.conflicts.load(ordering: .relaxed) == 0)
    #expect(factory.open.load(ordering: .relaxed) == 0)
  }
}
