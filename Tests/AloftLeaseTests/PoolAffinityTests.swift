import Aloft
import RuntimeSupport
import Synchronization
import TestSupport
import Testing

/// Borrowers on two event loops share a pool of real connections, and get those of their own loop.
@Suite(.timeLimit(.minutes(2))) struct PoolAffinityTests {
  private struct Wrapper { let connection: AsyncConnection }

  private final class Locator: ConnectionHandler {
    let loop: Mutex<EventLoop?> = .init(nil)

    func opened(_ connection: Connection) { loop.withLock { $0 = EventLoop.current } }
    func received(_ connection: Connection, _ bytes: RawSpan) {}
  }

  /// Holds `count` leases at once on `loop`, and returns the loops of their connections.
  private func borrow(
    _ count: Int = 1, from pool: Pool<AsyncConnection>, on loop: EventLoop
  ) async throws -> [EventLoop] {
    guard count > 0 else { return [] }
    return try await withTaskExecutorPreference(loop.executor) {
      try await pool.withLease(waitMax: .seconds(60)) {
        try await [$0.eventLoop] + borrow(count - 1, from: pool, on: loop)
      }
    }
  }

  /// Takes enough leases in a row to count as a heavy load, and returns the last one's loop.
  private func hammer(_ pool: Pool<AsyncConnection>, on loop: EventLoop) async throws -> EventLoop {
    try await withTaskExecutorPreference(loop.executor) {
      for _ in 0..<2_000 { try await pool.withLease(waitMax: .seconds(60)) { _ in } }
      return try await pool.withLease(waitMax: .seconds(60)) { $0.eventLoop }
    }
  }

  private func makePool(
    _ options: PoolOptions, _ upstream: LineUpstream, _ runtime: Runtime, on loop: EventLoop? = nil
  ) throws -> Pool<AsyncConnection> {
    var options: PoolOptions = options
    // A retry would connect on the next loop in turn.
    options.openRetry = nil
    return try Pool(runtime, options) { try await runtime.connect(to: upstream.address, on: loop) }
  }

  @Test("Connections are opened on their waiters' loops, and lent there", arguments: [3, 40])
  func openedAndLent(each: Int) async throws {
    try await LineUpstream.with { upstream, runtime in
      let pool: Pool<AsyncConnection> = try makePool(.init(size: 2 * each), upstream, runtime)
      let loops: [EventLoop] = runtime.eventLoops
      let first: [EventLoop] = try await borrow(each, from: pool, on: loops[1])
      #expect(first == Array(repeating: loops[1], count: each))
      // Nothing is opened for a waiter while another loop's connection is idle.
      let all: [EventLoop] = try await borrow(2 * each, from: pool, on: loops[0])
      #expect(all.count { $0 == loops[0] } == each)
      for loop in loops + loops {
        let lent: [EventLoop] = try await borrow(each, from: pool, on: loop)
        #expect(lent == Array(repeating: loop, count: each))
      }
    }
  }

  @Test("So are connections within a resource, and those with a handler", arguments: [0, 1])
  func otherResources(position: Int) async throws {
    try await LineUpstream.with { upstream, runtime in
      let wrapped = try Pool(runtime, size: 1) {
        Wrapper(connection: try await runtime.connect(to: upstream.address))
      }
      let locator = Locator()
      let handled = try Pool(runtime, size: 1) {
        try await runtime.connect(to: upstream.address, handler: locator)
      }
      let loop: EventLoop = runtime.eventLoops[position]
      try await withTaskExecutorPreference(loop.executor) {
        try await wrapped.withLease(waitMax: .seconds(60)) {
          #expect($0.connection.eventLoop == loop)
        }
        try await handled.withLease(waitMax: .seconds(60)) { _ in }
      }
      #expect(locator.loop.withLock { $0 } == loop)
    }
  }

  @Test("A loop that keeps borrowing another's connection gets one of its own")
  func grows() async throws {
    try await LineUpstream.with { upstream, runtime in
      let pool: Pool<AsyncConnection> = try makePool(.init(size: 2), upstream, runtime)
      let loops: [EventLoop] = runtime.eventLoops
      _ = try await borrow(from: pool, on: loops[0])
      for _ in 0..<100 { #expect(try await borrow(from: pool, on: loops[1]) == [loops[0]]) }
      try await until("another is open") { try await hammer(pool, on: loops[1]) == loops[1] }
      for loop in loops + loops { #expect(try await borrow(from: pool, on: loop) == [loop]) }
    }
  }

  @Test("A loop's own connection that was idle for long is checked, and lent there again")
  func parked() async throws {
    try await LineUpstream.with { upstream, runtime in
      var options = PoolOptions(size: 2)
      options.checkAfterIdle = .milliseconds(100)
      options.openRetry = nil
      (options.checkMax, options.idleCheckMax) = (.seconds(60), nil)
      let checks: Atomic<Int> = .init(0)
      let pool: Pool<AsyncConnection> = try Pool(
        runtime, options, open: { try await runtime.connect(to: upstream.address) },
        check: { _ in checks.add(1, ordering: .relaxed).newValue > 0 })
      let loops: [EventLoop] = runtime.eventLoops
      _ = try await borrow(from: pool, on: loops[0])
      _ = try await borrow(2, from: pool, on: loops[1])
      // A check in the background needs both to be parked.
      let before: Int = checks.load(ordering: .relaxed)
      try await until("both are parked") { checks.load(ordering: .relaxed) > before }
      for loop in loops {
        try await until("it is lent") { try await hammer(pool, on: loop) == loop }
      }
      #expect(try await pool.statistics.opened == 2)
    }
  }

  enum Hindrance: CaseIterable { case poolIsFull, programChoosesLoop, borrowerOnlyTries }

  @Test("None is opened where that is useless or barred", arguments: Hindrance.allCases)
  func stays(hindrance: Hindrance) async throws {
    try await LineUpstream.with { upstream, runtime in
      let loops: [EventLoop] = runtime.eventLoops
      let isChosen: Bool = hindrance == .programChoosesLoop
      let options = PoolOptions(size: hindrance == .poolIsFull ? 1 : 4, overflow: 2)
      let pool = try makePool(options, upstream, runtime, on: isChosen ? loops[0] : nil)
      _ = try await borrow(from: pool, on: loops[isChosen ? 1 : 0])
      #expect(try await borrow(from: pool, on: loops[1]) == [loops[0]])
      if hindrance == .borrowerOnlyTries {
        let leases: Int = try await loops[1].run {
          try (0..<2_000).count { _ in try pool.tryLease()?.end() != nil }
        }
        #expect(leases == 2_000)
      } else {
        #expect(try await hammer(pool, on: loops[1]) == loops[0])
      }
      let counts: PoolStatistics = try await pool.statistics
      #expect(counts.opened == 1 && counts.opening == 0 && counts.closed == 0)
    }
  }

  @Test("A waiter on the connection's loop overtakes none on another")
  func order() async throws {
    try await LineUpstream.with { upstream, runtime in
      let pool: Pool<AsyncConnection> = try makePool(.init(size: 1), upstream, runtime)
      let served: Mutex<[Int]> = .init([])
      try await withThrowingDiscardingTaskGroup { tasks in
        let held: Lease<AsyncConnection> = try await pool.lease(waitMax: .seconds(60))
        for number in 0..<6 {
          tasks.addTask(executorPreference: runtime.eventLoops[number % 2].executor) { @Sendable in
            try await pool.withLease(waitMax: .seconds(60)) { _ in
              served.withLock { $0.append(number) }
            }
          }
          try await until("it waits") { try await pool.statistics.waiting == number + 1 }
        }
        try held.end()
      }
      #expect(served.withLock { $0 } == Array(0..<6))
    }
  }
}
