import Aloft
import BenchHarness
import BenchSupport
import Glibc

/// One pool of `AsyncConnection`s to an echo server, as the guide makes it. The same callers use it
/// on two event loops and on one, in turn. A connection of the other loop would cost them wake-ups.
///
/// Two loops also cost more because each has fewer requests to a turn. A pool for each loop has
/// only that cost, and so is the floor.
struct PoolOnTwoLoops {
  private enum Layout: String, CaseIterable { case twoLoops, oneLoop, poolPerLoop }

  private static let size: Int = 16

  let callers: Int

  var config: String { "pools=1 size=\(Self.size) callers=\(callers) tcp bytes=64 loops=2" }

  func measure(_ context: RunContext) throws -> [Line] {
    let upstream = try Child(
      path: context.machine.sibling("floor-epoll"), arguments: ["--listen", "127.0.0.1:0"], cpu: nil
    )
    defer { upstream.stop() }
    let address = SocketAddress("127.0.0.1", try upstream.readPort())
    let cycles: Int = context.size(4_000, quick: 400) / callers
    let contenders: [Contender] = Layout.allCases.map { layout in
      Contender(name: layout.rawValue) {
        try waitFor { try await run(layout, address, cycles: cycles) }
      }
    }
    let rounds: Int = context.size(context.isChosen ? 11 : 5, quick: 1)
    let turns = try Turns(config, context, rounds: rounds, ours: contenders.count, contenders)
    func ratio(_ name: String, to other: Layout) -> [Line] {
      turns.ratio(name, "cpu_ns", of: Layout.twoLoops.rawValue, to: other.rawValue)
    }
    return turns.lines(of: Layout.twoLoops.rawValue)
      + ratio("cpu_ratio_to_one_loop", to: .oneLoop)
      + ratio("cpu_ratio_to_pool_per_loop", to: .poolPerLoop)
  }

  private func run(_ layout: Layout, _ address: SocketAddress, cycles: Int) async throws -> [Line] {
    let options = Runtime.Options(eventLoops: layout == .oneLoop ? 1 : 2, connectionsMax: 64)
    return try await Runtime.with(options) { runtime in
      let owners: [EventLoop?] = layout == .poolPerLoop ? runtime.eventLoops : [nil]
      let pools: [Pool<AsyncConnection>] = try owners.map { owner in
        try Pool(runtime, size: Self.size / owners.count) {
          try await runtime.connect(to: address, on: owner)
        }
      }
      _ = try await ask(pools, on: runtime.eventLoops, cycles: cycles / 2)
      let began: UInt64 = monotonicNow()
      let before: (nanoseconds: Int, sleeps: Int) = Self.usage()
      let across: Int = try await ask(pools, on: runtime.eventLoops, cycles: cycles)
      let after: (nanoseconds: Int, sleeps: Int) = Self.usage()
      let count = Double(2 * callers * cycles)
      return [
        ("cycles_per_s", count * 1e9 / Double(monotonicNow() - began), "1/s"),
        ("cpu_ns", Double(after.nanoseconds - before.nanoseconds) / count, "ns"),
        ("sleeps_per_cycle", Double(after.sleeps - before.sleeps) / count, "1"),
        ("across_pct", Double(across) * 100 / count, "%"),
      ]
    }
  }

  /// Each caller makes `cycles` requests on one loop, and then as many on the next. Returns how
  /// many had a connection of another loop.
  private func ask(
    _ pools: [Pool<AsyncConnection>], on loops: [EventLoop], cycles: Int
  ) async throws -> Int {
    try await withThrowingTaskGroup(of: Int.self) { tasks in
      var across: Int = 0
      for first in 0..<2 {
        for place in first..<first + callers {
          tasks.addTask(executorPreference: loops[place % loops.count].executor) {
            try await Self.ask(pools[place % pools.count], cycles: cycles)
          }
        }
        while let counted: Int = try await tasks.next() { across += counted }
      }
      return across
    }
  }

  private static func ask(_ pool: Pool<AsyncConnection>, cycles: Int) async throws -> Int {
    let request: [UInt8] = Array(repeating: 7, count: 64)
    var across: Int = 0
    for _ in 0..<cycles {
      let answered: Int? = try await pool.withLease { connection in
        if !connection.eventLoop.isCurrent { across += 1 }
        try await connection.write(request)
        return try await connection.withNextMessage { $0.byteCount }
      }
      if answered != request.count { throw BenchError("the upstream's answer isn't whole") }
    }
    return across
  }

  /// Of all threads of this process.
  private static func usage() -> (nanoseconds: Int, sleeps: Int) {
    var time = timespec()
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time)
    var counts = rusage()
    getrusage(__rusage_who_t(RUSAGE_SELF.rawValue), &counts)
    return (time.tv_sec * 1_000_000_000 + time.tv_nsec, counts.ru_nvcsw)
  }
}
