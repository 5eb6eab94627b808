import Aloft
import BenchHarness
import BenchSupport
import Glibc

/// One pool of `AsyncConnection`s to an echo server, as the guide makes it. The same callers use it
/// on two event loops and on one, in turn. A connection of the other loop would cost them wake-ups.
enum PoolOnTwoLoops {
  static let config: String = "pools=1 size=16 callers=8 tcp bytes=64 loops=2"
  private static let callers: Int = 8

  static func measure(_ context: RunContext) throws -> [Line] {
    let upstream = try Child(
      path: context.machine.sibling("floor-epoll"), arguments: ["--listen", "127.0.0.1:0"], cpu: nil
    )
    defer { upstream.stop() }
    let address = SocketAddress("127.0.0.1", try upstream.readPort())
    let cycles: Int = context.size(1_000, quick: 100)
    let contenders: [Contender] = [("two", 2), ("one", 1)].map { name, loops in
      Contender(name: name) { try waitFor { try await run(loops: loops, address, cycles: cycles) } }
    }
    let turns = try Turns(config, context, rounds: context.size(7, quick: 1), ours: 2, contenders)
    return turns.lines(of: "two")
      + turns.ratio("cpu_ratio_to_one_loop", "cpu_ns", of: "two", to: "one")
  }

  private static func run(loops: Int, _ address: SocketAddress, cycles: Int) async throws -> [Line]
  {
    try await Runtime.with(.init(eventLoops: loops, connectionsMax: 64)) { runtime in
      let pool = try Pool(runtime, size: 16) { try await runtime.connect(to: address) }
      try await ask(pool, on: runtime.eventLoops, cycles: cycles / 10)
      let began: UInt64 = monotonicNow()
      let before: (nanoseconds: Int, sleeps: Int) = usage()
      try await ask(pool, on: runtime.eventLoops, cycles: cycles)
      let after: (nanoseconds: Int, sleeps: Int) = usage()
      let count = Double(callers * cycles)
      return [
        ("cycles_per_s", count * 1e9 / Double(monotonicNow() - began), "1/s"),
        ("cpu_ns", Double(after.nanoseconds - before.nanoseconds) / count, "ns"),
        ("sleeps_per_cycle", Double(after.sleeps - before.sleeps) / count, "1"),
      ]
    }
  }

  private static func ask(
    _ pool: Pool<AsyncConnection>, on loops: [EventLoop], cycles: Int
  ) async throws {
    try await withThrowingDiscardingTaskGroup { tasks in
      for caller in 0..<callers {
        tasks.addTask(executorPreference: loops[caller % loops.count].executor) {
          let request: [UInt8] = Array(repeating: 7, count: 64)
          for _ in 0..<cycles {
            let answered: Int? = try await pool.withLease { connection in
              try await connection.write(request)
              return try await connection.withNextMessage { $0.byteCount }
            }
            if answered != request.count { throw BenchError("the upstream's answer isn't whole") }
          }
        }
      }
    }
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
