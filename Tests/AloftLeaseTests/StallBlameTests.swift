import Aloft
import AloftSystem
import RuntimeSupport
import TestSupport
import Testing

import struct AloftEngine.ThreadProbe

// Swift's public calls don't tell which task a job belongs to.
#if ALOFT_PUBLIC_TASK_API
  private let knowsTasksOfJobs: Bool = false
#else
  private let knowsTasksOfJobs: Bool = true
#endif

/// Whom a report of a stall blames.
@Suite(.timeLimit(.minutes(2))) struct StallBlameTests {
  private final class Blocker: AsyncWorkerHandler, Sendable {
    let stalls: Guarded<[LoopStall]> = .init([])
    let found: Guarded<[Bool]> = .init([])

    var options: Runtime.Options {
      var options = Runtime.Options()
      options.stallThreshold = .milliseconds(20)
      options.onStall = { [stalls] stall in stalls.with { $0.append(stall) } }
      return options
    }

    /// Is resumed by another thread, and blocks until it is reported.
    func block(as id: UInt64?) async throws {
      try #require(id != nil)
      stalls.with { $0 = [] }
      try await Task.sleep(for: .milliseconds(50))
      let isFound: Bool = eventually { stalls.now.contains { $0.call == "task" && $0.id == id } }
      found.with { $0.append(isFound) }
    }

    func started(_ worker: Worker) async throws { try await block(as: worker.mailbox?.rawValue) }

    func received(_ worker: Worker, _ message: consuming Message) async throws {
      try await block(as: worker.mailbox?.rawValue)
    }
  }

  private let blocker: Blocker = .init()

  @Test(
    "Async workers that share a task are each named after a suspension",
    .enabled(if: knowsTasksOfJobs))
  func workers() async throws {
    try await Runtime.with(blocker.options) { [blocker] runtime in
      for name in ["ada", "bob"] {
        blocker.found.with { $0 = [] }
        let supervisor = try await runtime.supervise(.init()) { try .worker(name) { blocker } }
        _ = try await supervisor.worker(name)?.mailbox?.send("block")
        try await until("both reports") { blocker.found.now == [true, true] }
        #expect(blocker.stalls.now.contains { $0.name == name })
      }
    }
  }

  @Test("A connection's task is named after a suspension", .enabled(if: knowsTasksOfJobs))
  func connection() async throws {
    try await Runtime.with(blocker.options, drain: .zero) { [blocker] runtime in
      let listener: Listener = try await runtime.listen(on: .init("127.0.0.1", 0)) { served in
        try await blocker.block(as: served.connection.rawValue)
      }
      let client: AsyncConnection = try await runtime.connect(to: listener.address)
      try await until("the report") { blocker.found.now == [true] }
      extendLifetime(client)
    }
  }

  @Test("A thread is starved only if it wants a processor, and mostly has none")
  func starvation() {
    func percent(ran: UInt64, _ first: Bool, _ second: Bool) -> Int? {
      ThreadProbe.Sample(timeNs: 300, processorNs: 50 + ran, isRunnable: second)
        .starvedPercent(since: .init(timeNs: 100, processorNs: 50, isRunnable: first))
    }
    #expect([0, 98, 100, 200].map { percent(ran: $0, true, true) } == [0, 49, nil, nil])
    #expect(percent(ran: 0, false, true) == nil && percent(ran: 0, true, false) == nil)
  }

  @Test("The kernel tells a thread that runs from one that sleeps, whatever its name")
  func states() async throws {
    #expect(ThreadProbe()?.sample()?.isRunnable == true)
    try await Runtime.with(.init()) { runtime in
      let probe: ThreadProbe? = try await runtime.eventLoops[0].run {
        nameCurrentThread("a) R (b")
        return ThreadProbe()
      }
      try await until("the loop sleeps") { probe?.sample()?.isRunnable == false }
    }
  }
}
