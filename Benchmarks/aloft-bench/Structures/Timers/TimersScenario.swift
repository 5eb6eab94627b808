import BenchHarness
import BenchSupport

// Single bricks, measured in this process beside what they replace.

package struct TimersScenario: Scenario {
  package static let id = "timers"
  package static let title = "Timers"

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    context.progress.step(Self.id)
    return try publicFigures(context) + timerFigures(quick: context.quick, run: context.run)
  }

  /// Through the interfaces of Swift and C, with clock and callback.
  private func publicFigures(_ context: RunContext) throws -> [Figure] {
    let lives = TimerLives(
      count: context.size(100_000, quick: 10_000), span: context.size(1_000, quick: 100))
    func inTurn(
      _ call: String, _ ours: @escaping () throws -> [Line], _ theirs: @escaping () throws -> [Line]
    ) throws -> [Figure] {
      try Turns.figures(
        self, context, config: "timers=\(lives.count) call=\(call)", rounds: context.rounds(of: 2),
        [Contender(name: "aloft", measure: ours), Contender(name: "libuv", measure: theirs)])
    }
    let order = "timers \(lives.count) \(lives.span)"
    return try inTurn("schedule", lives.aloft, lives.libuv)
      + PeerProgram.start([.aloftC], context).flatMap { c in
        try inTurn("aloft_timer_start", { try c.measure(order) }, { try c.measure("uv-" + order) })
      }
  }
}

package struct MicroInboxScenario: Scenario {
  package static let id = "micro-inbox"
  package static let title = "Loop inbox"

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    context.progress.step(Self.id)
    return inboxFigures(quick: context.quick, run: context.run)
  }
}

/// The bricks under registry, mailboxes, queues and pools, beside libraries that do the same.
package struct MicroScenario: Scenario {
  package static let id = MicroShape.scenario
  package static let title = "Tables, rings and leases beside their peers"

  package init() {}

  package func run(_ context: RunContext) throws -> [Figure] {
    context.progress.step(Self.id)
    let shapes = Self.tables(context) + Self.queues + Self.pools
    return try measureEach(context.included(shapes, name: \.config), name: \.config) { shape in
      try shape.figures(context, rounds: context.size(context.isChosen ? 5 : 3, quick: 1))
    }
  }

  private static let lookup = MicroShape.Measurement(
    order: "lookup", config: "one-thread", figure: "lookup_ns")
  private static let mixed = MicroShape.Measurement(
    order: "mixed", config: "two-threads writes=10%", figure: "operation_ns")

  /// 64-bit keys and strings, in tables from what a first-level cache holds to what none holds.
  private static func tables(_ context: RunContext) -> [MicroShape] {
    let counts = [1_000, 100_000] + context.size([1_000_000, 10_000_000], quick: [])
    // Filling the peers' tables with ten million keys takes minutes.
    let peersCountMax = context.isChosen ? Int.max : 1_000_000
    return ["ids", "names"].flatMap { kind in
      counts.map { count in
        MicroShape(
          config: "\(kind)=\(count)", words: [kind, String(count)], measurements: [lookup, mixed],
          peers: count <= peersCountMax ? .table : nil,
          fillings: context.quick || count > 100_000 ? 1 : 3)
      }
    }
  }

  private static let queues = [1, 2].map { pairs in
    MicroShape(
      config: "mpmc \(pairs)p\(pairs)c", words: ["queue", String(pairs)],
      measurements: [.init(order: "hop", config: "capacity=1024", figure: "item_ns")],
      peers: .queue)
  }

  /// No library of the system has such pools: they are held against the bars alone.
  private static let pools = [
    ("pool owner-loop", ["pool-owner", "1"]), ("pool one-thread", ["pool-thread", "1"]),
    ("pool two-threads", ["pool-thread", "2"]),
  ].map { config, words in
    MicroShape(
      config: config, words: words,
      measurements: [.init(order: "cycle", config: "size=16", figure: "cycle_ns")])
  }
}
