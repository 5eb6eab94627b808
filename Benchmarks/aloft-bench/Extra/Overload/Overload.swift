import BenchHarness
import BenchSupport
import Foundation

/// Writes in an open loop, from half of a system's capacity to four times as many.
package struct OverloadScenario: Scenario {
  /// The name in docs and figures.
  package static let id: String = "14-overload"
  /// The heading in the report.
  package static let title: String = "Writes that arrive faster than a cluster can take them"

  private typealias Step = OverloadCapacity.Step
  private typealias Result = (step: String, lines: [Line])

  /// An overload outlasts the default patience, so that a system which only queues times out.
  private static let twice: Step = .init(load: 2, milliseconds: 40_000)
  private static let steps: [Step] = [
    Step(load: 0.5, milliseconds: 3_000), Step(load: 1, milliseconds: 3_000), twice,
    Step(load: 4, milliseconds: 22_000),
  ]
  private static let quickSteps: [Step] = [0.5, 2].map { Step(load: $0, milliseconds: 200) }
  /// Twelve clients make most refusals themselves. The windows of so many overload the nodes.
  private static let crowd: Int = 300
  /// The writes of an import wait so long, which is a quarter of their time limit.
  private static let importWaitSeconds: Double = 2.5
  private static let agingRoundMs: Int = 10_000
  /// Figures of which no round may hide any.
  private static let counts: [String] = ["leases_lost", "unaccounted"]

  private struct Part {
    let system: OverloadRig.System
    let bottleneck: OverloadRig.Bottleneck

    var name: String { "\(system.rawValue) \(bottleneck.rawValue)" }
  }

  /// The scenario has no options.
  package init() {}

  /// Measures one system after the other.
  package func run(_ context: RunContext) throws -> [Figure] {
    var all: [Part] = OverloadRig.System.allCases.map { Part(system: $0, bottleneck: .processor) }
    all += [Part(system: .embedded, bottleneck: .disk), Part(system: .postgres, bottleneck: .disk)]
    all.append(Part(system: .postgres, bottleneck: .aging))
    if !context.hasTimeForSlowPeers { all = [all[0]] }
    var charts = OverloadCharts()
    defer { for chart in charts.all { context.charts?.add(chart) } }
    return try measureEach(context.chosen(all, name: \.name), name: \.name) { part in
      guard let rig = try OverloadRig(part.system, part.bottleneck, context) else { return [] }
      let results: [Result] =
        try part.bottleneck == .aging ? [age(rig, context)] : measure(part, rig, context, &charts)
      return results.flatMap { figures("\($0.step) \(rig.config)", $0.lines, of: part, context) }
    }
  }

  private func measure(
    _ part: Part, _ rig: OverloadRig, _ context: RunContext, _ charts: inout OverloadCharts
  ) throws -> [Result] {
    let isAloft: Bool = part.system != .redis
    var all: [Result] = isAloft ? [try burst(rig, context)] : []
    if part.system == .postgres {
      _ = try rig.offer(perSecond: 0, milliseconds: context.size(Self.agingRoundMs, quick: 200))
      try rig.checkpoint()
    }
    let closed: [Line] = try bestClosedLoop(rig, context)
    all.append(("closed-loop", closed))
    let capacity = OverloadCapacity(closed[figure: "goodput_per_s"], isQuick: context.quick)
    guard capacity.first >= 2 else {
      context.progress.note("\(part.name): the machine was too slow to measure a capacity")
      return all
    }
    if isAloft { all.append(try importAll(rig, capacity: capacity.first, context)) }
    var steps: [Step] = context.size(
      part.bottleneck == .processor ? Self.steps : [Self.twice], quick: Self.quickSteps)
    let crowdMs: Int = context.size(Self.twice.milliseconds, quick: 200)
    if isAloft { steps.append(Step(load: 2, milliseconds: crowdMs, clients: Self.crowd)) }
    for (step, lines) in try zip(steps, capacity.offer(steps, to: rig)) {
      if part.bottleneck == .processor, step.clients == 0 { charts.add(lines, of: part.system) }
      let clients: String = step.clients == 0 ? "" : " clients=\(step.clients)"
      all.append(("open-loop load=\(Int(100 * step.load))%\(clients)", lines))
    }
    return all
  }

  /// The whole load meets an idle cluster at once, whose leases are short again.
  private func burst(_ rig: OverloadRig, _ context: RunContext) throws -> Result {
    Thread.sleep(forTimeInterval: context.size(10, quick: 0))
    let milliseconds: Int = context.size(OverloadCapacity.closedLoopMs, quick: 100)
    return ("burst", try rig.offer(perSecond: 0, milliseconds: milliseconds))
  }

  private func importAll(_ rig: OverloadRig, capacity: Double, _ context: RunContext) throws
    -> Result
  {
    let window = Int(capacity * context.size(Self.importWaitSeconds, quick: 0.1)) + 1
    let lines: [Line] = try rig.offer(
      perSecond: 0, milliseconds: context.size(10_000, quick: 100), window: window)
    let errors: Double = ["busy", "uncertain", "failed"].reduce(0) { $0 + lines[figure: $1] }
    return ("import", lines + [("errors", errors, "1")])
  }

  /// Three closed loops on a new database, and three after each of two checkpoints.
  private func age(_ rig: OverloadRig, _ context: RunContext) throws -> Result {
    let milliseconds: Int = context.size(Self.agingRoundMs, quick: 200)
    var rounds: [[Line]] = []
    var sizes: [Double] = []
    for period in 0..<3 {
      if period > 0 { try rig.checkpoint() }
      for _ in 0..<3 { rounds.append(try rig.offer(perSecond: 0, milliseconds: milliseconds)) }
      sizes.append(try rig.databaseMebibytes())
    }
    func sum(_ name: String, _ rounds: ArraySlice<[Line]>) -> Double {
      rounds.reduce(0) { $0 + $1[figure: name] }
    }
    let new: Double = sum("goodput_per_s", rounds[..<3]) / 3
    let aged: Double = sum("goodput_per_s", rounds[3...]) / 6
    let lines: [Line] = [
      ("new_per_s", new, "1/s"), ("aged_per_s", aged, "1/s"),
      ("aged_rate_pct", 100 * aged / new, "%"), ("new_database_mib", sizes[0], "MiB"),
      ("aged_database_mib", sizes[2], "MiB"),
    ]
    return ("aging", lines + Self.counts.map { ($0, sum($0, rounds[...]), "1") })
  }

  private func figures(
    _ config: String, _ lines: [Line], of part: Part, _ context: RunContext
  ) -> [Figure] {
    let name: String = part.system == .redis ? "redis" : "aloft"
    return lines.map { figure(context, system: name, config: config, $0.name, $0.value, $0.unit) }
  }

  /// A round that a cold start or a lost lease has slowed would flatter all shares of the capacity.
  private func bestClosedLoop(_ rig: OverloadRig, _ context: RunContext) throws -> [Line] {
    let lengths: [Int] = Array(repeating: OverloadCapacity.closedLoopMs, count: 3)
    let rounds: [[Line]] = try context.size(lengths, quick: [400]).map {
      try rig.offer(perSecond: 0, milliseconds: $0)
    }
    let best: [Line] =
      rounds.max { $0[figure: "goodput_per_s"] < $1[figure: "goodput_per_s"] } ?? []
    return best.map { line in
      guard Self.counts.contains(line.name) else { return line }
      return (line.name, rounds.reduce(0) { $0 + $1[figure: line.name] }, line.unit)
    }
  }
}
