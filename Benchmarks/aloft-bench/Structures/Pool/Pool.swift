import Aloft
import BenchCoreWorkloads
import BenchHarness
import BenchSupport
import Foundation
import Synchronization

/// Pools of in-process resources, leased by callers on the owner loops and off them, with and
/// without waiting; and pools of real TCP connections beside the same connections without a pool.
///
/// A caller is a task, or an object that is called back, that leases, gives up its turn with the
/// lease in hand when there are more callers than resources, so that others have to wait, and
/// returns. With few callers nobody waits: then a caller is a plain loop, and what is measured is
/// the pool and nothing else. Configs with `call=` use that call, as the examples do; `owner-loops`
/// and `foreign-threads` are the fast paths `pool.local.tryLease` and `pool.tryLease`.
package struct PoolScenario: Scenario {
  package static let id = "2-pool"
  package static let title = "Connection pooling"
  package static let runsShared = true

  package init() {}

  private static let pools = 128
  private static let size = 16
  /// Cycles of a caller that never waits, before the next one has its turn.
  private static let slice = 1_000

  private static func waitingCycles(_ context: RunContext) -> Int {
    context.size(context.isChosen ? 1_000_000 : 250_000, quick: 50_000)
  }

  package func run(_ context: RunContext) throws -> [Figure] {
    let c = PeerProgram.start(context.isAbridged ? [] : [.aloftC], context)
    var parts = [1, 64].flatMap { callers in
      [Part.withLease(callers, onLoops: true), .withLease(callers, onLoops: false)]
    }
    parts.append(.withAsyncLease(64))
    // A caller in C is a loop.
    parts += c.flatMap { _ in [Part.inC(1), .inC(2)] }
    parts += [1, 2, 64, 1_000, 5_000].flatMap { callers in
      [Part.ownerLoops(callers), .foreignThreads(callers)]
    }
    parts += [.callbacks(5_000), .tcp] + [1, 8, 64].map(Part.tcpOnTwoLoops)
    parts = try context.chosen(parts, name: \.config)
    let peers = PeerProgram.start([.go, .mutex], context)
    return try measureEach(parts, name: { $0.config }) { part in
      context.progress.step("\(Self.id) \(part.config)")
      let ours = Contender(name: "aloft") {
        switch part {
        case .withLease(let callers, let onLoops): try tasks(callers, onLoops: onLoops, context)
        case .withAsyncLease(let callers):
          try tasks(callers, onLoops: true, suspends: true, context)
        case .inC(let callers): try c[0].measure(Self.order(callers, part, context))
        case .ownerLoops(let callers): try owners(callers, context)
        case .foreignThreads(let callers): try foreigners(callers, context)
        case .callbacks(let callers): try waiting(callers, .callbacks, context)
        case .tcp: try PoolOverTCP.measure(context)
        case .tcpOnTwoLoops(let callers): try PoolOnTwoLoops(callers: callers).measure(context)
        }
      }
      let others = contenders(peers, part, context) + floors(part, context)
      return try Turns.figures(
        self, context, config: part.config, rounds: context.rounds(of: 1 + others.count),
        [ours] + others)
    }
  }

  /// The pool of mutex and condition is for threads, of which nobody has thousands.
  private func contenders(
    _ peers: [PeerProgram], _ part: Part, _ context: RunContext
  ) -> [Contender] {
    guard let callers = part.callers else { return [] }
    return peers.filter { $0.kind != .mutex || callers <= 64 }.map { peer in
      Contender(name: peer.kind.rawValue) { try peer.measure(Self.order(callers, part, context)) }
    }
  }

  /// Tasks that wait are also compared with a bare pool on the same executors.
  private func floors(_ part: Part, _ context: RunContext) -> [Contender] {
    let kind: Callers
    switch part {
    case .ownerLoops: kind = .tasksOnLoops
    case .foreignThreads: kind = .tasks
    case .withLease, .withAsyncLease, .inC, .callbacks, .tcp, .tcpOnTwoLoops: return []
    }
    guard let callers = part.callers, callers > Self.pools * Self.size else { return [] }
    return [Contender(name: "floor-swift") { try waitingBare(callers, kind, context) }]
  }

  private static func order(_ callers: Int, _ part: Part, _ context: RunContext) -> String {
    let cycles = callers > 64 ? waitingCycles(context) : idleCycles(context)
    return "pool \(pools) \(size) \(callers) \(cycles) \(part.streak)"
  }

  private static func idleCycles(_ context: RunContext) -> Int {
    context.size(4_000_000, quick: 400_000)
  }

  private enum Part {
    case withLease(Int, onLoops: Bool)
    case withAsyncLease(Int)
    case inC(Int)
    case ownerLoops(Int)
    case foreignThreads(Int)
    case callbacks(Int)
    case tcp
    case tcpOnTwoLoops(Int)

    var callers: Int? {
      switch self {
      case .ownerLoops(let callers), .foreignThreads(let callers), .callbacks(let callers): callers
      case .withLease(let callers, _), .withAsyncLease(let callers), .inC(let callers): callers
      case .tcp, .tcpOnTwoLoops: nil
      }
    }

    /// Leases from one pool before a caller that never waits turns to the next one.
    var streak: Int {
      switch self {
      case .withLease, .withAsyncLease, .inC, .foreignThreads: PoolScenario.slice
      case .ownerLoops, .callbacks, .tcp, .tcpOnTwoLoops: 1
      }
    }

    var config: String {
      switch self {
      case .withLease(let callers, let onLoops):
        "pools=128 size=16 callers=\(callers) call=withLease "
          + (onLoops ? "loops=2" : "foreign-tasks")
      case .withAsyncLease(let callers):
        "pools=128 size=16 callers=\(callers) call=withLease body=async loops=2"
      case .inC(let callers): "pools=128 size=16 callers=\(callers) call=aloft_pool_lease"
      case .ownerLoops(let callers):
        "pools=128 size=16 callers=\(callers) \(callers > 64 ? "waiting" : "owner-loops") loops=2"
      case .foreignThreads(let callers):
        "pools=128 size=16 callers=\(callers) "
          + (callers > 64 ? "waiting foreign-tasks" : "foreign-threads") + " threads=2"
      case .callbacks(let callers):
        "pools=128 size=16 callers=\(callers) waiting callbacks loops=2"
      case .tcp: PoolOverTCP.config
      case .tcpOnTwoLoops(let callers): PoolOnTwoLoops(callers: callers).config
      }
    }
  }

  // MARK: Where nobody waits

  /// A task for each caller, on the loops or on Swift's own threads.
  private func tasks(_ callers: Int, onLoops: Bool, suspends: Bool = false, _ context: RunContext)
    throws -> [Line]
  {
    let runtime = try Runtime.measured(.init(eventLoops: 2, connectionsMax: 64))
    let pools = try PoolBench.pools(runtime, count: Self.pools, size: Self.size)
    let slices = Self.idleCycles(context) / callers / Self.slice
    let begin = PoolBench.now()
    try PoolBench.waiting {
      try await withThrowingTaskGroup { group in
        for caller in 0..<callers {
          let loop = runtime.eventLoops[caller % 2]
          let work: @Sendable () async throws -> Void = {
            for slice in caller..<caller + slices {
              let pool = pools[slice % pools.count]
              _ =
                suspends
                ? try await PoolBench.withAsyncLeases(pool, cycles: Self.slice)
                : try await PoolBench.withLeases(pool, cycles: Self.slice)
            }
          }
          // Even a preference of nil makes Swift take the task's lock at each asynchronous call.
          if onLoops {
            group.addTask(executorPreference: loop.executor, operation: work)
          } else {
            group.addTask(operation: work)
          }
        }
        try await group.waitForAll()
      }
    }
    let seconds = (PoolBench.now() - begin) / 1e9
    let lines = try account(pools, cycles: callers * slices * Self.slice, seconds: seconds)
    try PoolBench.waiting { await runtime.shutdown(within: .zero) }
    return lines
  }

  /// Callers take turns on their loop, a slice of 1,000 cycles each, as threads would on a core.
  private func owners(_ callers: Int, _ context: RunContext) throws -> [Line] {
    if callers > 64 { return try waiting(callers, .tasksOnLoops, context) }
    let runtime = try Runtime.measured(.init(eventLoops: 2, connectionsMax: 64))
    let pools = try PoolBench.pools(runtime, count: Self.pools, size: Self.size)
    let loops = Array(runtime.eventLoops.prefix(callers))
    let each = context.size(15_000_000, quick: 1_500_000)
    let begin = PoolBench.now()
    try PoolBench.waiting {
      try await withThrowingTaskGroup { group in
        for (index, loop) in loops.enumerated() {
          let mine = (callers + loops.count - 1 - index) / loops.count
          group.addTask {
            try await loop.run { Self.takeTurns(pools, callers: mine, cycles: each) }
          }
        }
        try await group.waitForAll()
      }
    }
    let seconds = (PoolBench.now() - begin) / 1e9
    let cycles = each * loops.count
    let lines = try account(pools, cycles: cycles, seconds: seconds)
    try PoolBench.waiting { await runtime.shutdown(within: .zero) }
    return lines
  }

  private static func takeTurns(_ pools: [PoolBench.ResourcePool], callers: Int, cycles: Int) {
    let local = pools.map(\.local)
    // Each caller begins with another pool, and goes through all of them.
    var left = cycles
    while left > 0 {
      for caller in 0..<callers where left > 0 {
        let slice = min(Self.slice, left)
        _ = PoolBench.ownLoop(local, from: caller, cycles: slice)
        left -= slice
      }
    }
  }

  /// Two threads that are nobody's loop; callers take turns on them.
  private func foreigners(_ callers: Int, _ context: RunContext) throws -> [Line] {
    if callers > 64 { return try waiting(callers, .tasks, context) }
    let runtime = try Runtime.measured(.init(eventLoops: 2, connectionsMax: 64))
    let pools = try PoolBench.pools(runtime, count: Self.pools, size: Self.size)
    let threads = min(2, callers)
    let each = context.size(8_000_000, quick: 800_000)
    let team = PoolTeam(threads) { index in
      let mine = max(1, callers / threads)
      var left = each
      var caller = 0
      while left > 0 {
        let slice = min(Self.slice, left)
        // The slice of a caller is for one pool; threads come by the same pools.
        PoolBench.anyThread(pools[(index + caller) % pools.count], cycles: slice)
        left -= slice
        caller = (caller + 1) % (mine * pools.count)
      }
    }
    let seconds = team.run() / 1e9
    let lines = try account(pools, cycles: each * threads, seconds: seconds)
    try PoolBench.waiting { await runtime.shutdown(within: .zero) }
    return lines
  }

  // MARK: Where they wait

  private enum Callers {
    case tasksOnLoops, tasks, callbacks

    /// What a chart's title says of them.
    var suffix: String {
      switch self {
      case .tasksOnLoops: ""
      case .tasks: ", on other threads"
      case .callbacks: ", called back"
      }
    }
  }

  private func waiting(_ callers: Int, _ kind: Callers, _ context: RunContext) throws -> [Line] {
    let runtime = try Runtime.measured(.init(eventLoops: 2, connectionsMax: 64))
    let pools = try PoolBench.pools(runtime, count: Self.pools, size: Self.size)
    let loops = runtime.eventLoops
    let turns = Self.waitingCycles(context) / callers + 1
    let results = WaitLog(callers: callers, turns: turns)
    let (begin, usedBefore) = (PoolBench.now(), processNanoseconds())
    try PoolBench.waiting {
      try await withThrowingTaskGroup(of: Void.self) { group in
        for caller in 0..<callers {
          let loop = loops[caller % loops.count]
          // Each has a pool of its own choice and stays with it: callers that went from pool to
          // pool would bunch up like buses, and their waits tell of that.
          let pool = pools[caller % pools.count]
          group.addCaller(on: kind == .tasks ? nil : loop) {
            if kind == .callbacks {
              await PoolCaller(pool, on: loop, results[caller]).run()
            } else {
              try await PoolCaller.runAsTask(pool, results[caller])
            }
          }
        }
        try await group.waitForAll()
      }
    }
    let seconds = (PoolBench.now() - begin) / 1e9
    let used = Double(processNanoseconds() - usedBefore)
    var lines = try account(pools, cycles: callers * turns, seconds: seconds)
    lines.append(("cpu_ns", used / Double(callers * turns), "ns"))
    var latencies = Latencies()
    for wait in results.all { latencies.add(nanoseconds: wait.length) }
    lines += latencies.figures.map { ($0.name, $0.microseconds, "us") }
    if callers > Self.pools * Self.size {
      let queue = idealFIFO(results, pools: pools.count)
      context.charts?.add(
        .latencies(
          "Waiting for a lease, by percentile",
          "\(callers) callers, 2,048 resources" + kind.suffix,
          [("Aloft", latencies), ("an ideal queue", queue)]))
      let ideal = queue.microseconds(99)
      lines.append(("ideal_fifo_p99_us", ideal, "us"))
      lines.append(("p99_to_ideal_fifo", latencies.microseconds(99) / ideal, "x"))
    }
    try PoolBench.waiting { await runtime.shutdown(within: .zero) }
    return lines
  }

  private func waitingBare(_ callers: Int, _ kind: Callers, _ context: RunContext) throws -> [Line]
  {
    let runtime = try Runtime.measured(.init(eventLoops: 2, connectionsMax: 64))
    let pools: [BarePool] = (0..<Self.pools).map { _ in
      BarePool(size: Self.size, callers: callers / Self.pools + 1)
    }
    let loops: [EventLoop] = runtime.eventLoops
    let results = WaitLog(callers: callers, turns: Self.waitingCycles(context) / callers + 1)
    let begin: Double = PoolBench.now()
    try PoolBench.waiting {
      try await withThrowingTaskGroup(of: Void.self) { group in
        for caller in 0..<callers {
          let loop: EventLoop = loops[caller % loops.count]
          group.addCaller(on: kind == .tasks ? nil : loop) {
            await pools[caller % pools.count].runCaller(results[caller])
          }
        }
        try await group.waitForAll()
      }
    }
    let seconds: Double = (PoolBench.now() - begin) / 1e9
    try PoolBench.waiting { await runtime.shutdown(within: .zero) }
    var latencies = Latencies()
    for wait in results.all { latencies.add(nanoseconds: wait.length) }
    let lost: Int = pools.reduce(0) { $0 + abs(Self.size - $1.idle) }
    let counts: [Line] = [
      ("cycles_per_s", Double(results.all.count) / seconds, "1/s"), ("lost", Double(lost), "1"),
    ]
    return counts + latencies.figures.map { ($0.name, $0.microseconds, "us") }
  }

  /// What they would have waited if each lease had gone to the one who had asked first: the moments
  /// at which leases began are dealt out anew, pool by pool, in the order of the questions.
  private func idealFIFO(_ results: WaitLog, pools: Int) -> Latencies {
    var latencies = Latencies()
    for pool in 0..<pools {
      let waits = stride(from: pool, to: results.callers, by: pools).flatMap { results[$0] }
      let (asked, began) = (waits.map(\.asked).sorted(), waits.map(\.ended).sorted())
      for (ask, begin) in zip(asked, began) {
        latencies.add(nanoseconds: UInt64(max(0, begin - ask)))
      }
    }
    return latencies
  }

  /// The pools' own counts: every lease is accounted for, and nothing is out.
  private func account(
    _ pools: [PoolBench.ResourcePool], cycles: Int, seconds: Double
  ) throws -> [Line] {
    var leases: UInt64 = 0
    var (overflow, timeouts, lost) = (0.0, 0.0, 0.0)
    for pool in pools {
      let statistics = try PoolBench.waiting { try await pool.statistics }
      leases += statistics.leases
      overflow += Double(statistics.overflowed)
      timeouts += Double(statistics.timedOut)
      lost += Double(statistics.inUse + statistics.waiting)
    }
    return [
      ("cycles_per_s", Double(cycles) / seconds, "1/s"),
      ("overflow", overflow, "1"), ("timeouts", timeouts, "1"),
      ("lost", lost + abs(Double(leases) - Double(cycles)), "1"),
    ]
  }
}

extension ThrowingTaskGroup<Void, any Error> {
  /// Without a loop the task is a plain one, which is cheaper than one with a preference of nil.
  fileprivate mutating func addCaller(
    on loop: EventLoop?, _ work: @escaping @Sendable () async throws -> Void
  ) {
    guard let loop else { return addTask(operation: work) }
    addTask(executorPreference: loop.executor, operation: work)
  }
}
