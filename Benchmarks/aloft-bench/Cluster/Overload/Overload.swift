import BenchHarness
import BenchSupport

/// Writes in an open loop, from half of a system's capacity to four times as many.
package struct OverloadScenario: Scenario {
  /// The name in docs and figures.
  package static let id: String = "14-overload"
  /// The heading in the report.
  package static let title: String = "Writes that arrive faster than a cluster can take them"

  private typealias Step = OverloadCapacity.Step

  /// An overload outlasts the default patience, so that a system which only queues times out.
  private static let steps: [Step] = [(0.5, 3_000), (1, 3_000), (2, 14_000), (4, 14_000)]
  private static let quickSteps: [Step] = [(0.5, 200), (2, 200)]
  /// With a limit no write waits for long, so a shorter overload will do.
  private static let limitedSteps: [Step] = [(1, 3_000), (2, 10_000)]
  private static let writeWaitMaxMs: Int = 500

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
    if !context.hasTimeForSlowPeers { all = [all[0]] }
    var charts = OverloadCharts()
    defer { for chart in charts.all { context.charts?.add(chart) } }
    return try measureEach(context.chosen(all, name: \.name), name: \.name) { part in
      let (figures, capacity): ([Figure], OverloadCapacity?) = try measure(part, context, &charts)
      guard let capacity, part.system != .redis, context.hasTimeForSlowPeers else { return figures }
      return try figures + measureWithLimit(part, capacity: capacity, context)
    }
  }

  /// At the default options. Returns the capacity, too, if it could be measured.
  private func measure(
    _ part: Part, _ context: RunContext, _ charts: inout OverloadCharts
  ) throws -> ([Figure], OverloadCapacity?) {
    guard let rig = try OverloadRig(part.system, part.bottleneck, context) else { return ([], nil) }
    let closed: [Line] = try bestClosedLoop(rig, context)
    var all: [Figure] = figures("closed-loop \(rig.config)", closed, of: part, context)
    let capacity = OverloadCapacity(closed[figure: "goodput_per_s"], isQuick: context.quick)
    guard capacity.first >= 2 else {
      context.progress.note("\(part.name): the machine was too slow to measure a capacity")
      return (all, nil)
    }
    guard part.bottleneck == .processor else { return (all, capacity) }
    let steps: [Step] = context.size(Self.steps, quick: Self.quickSteps)
    for (step, lines) in try zip(steps, capacity.offer(steps, to: rig)) {
      charts.add(lines, of: part.system)
      let config: String = "open-loop load=\(Int(100 * step.load))% \(rig.config)"
      all += figures(config, lines, of: part, context)
    }
    return (all, capacity)
  }

  /// The load follows from the capacity without the limit, which might lower it.
  private func measureWithLimit(
    _ part: Part, capacity: OverloadCapacity, _ context: RunContext
  ) throws -> [Figure] {
    guard
      let rig = try OverloadRig(
        part.system, part.bottleneck, writeWaitMaxMs: Self.writeWaitMaxMs, context)
    else { return [] }
    var firstReadMs: Double?
    let steps: [Step] = context.size(Self.limitedSteps, quick: Self.quickSteps)
    return try zip(steps, capacity.offer(steps, to: rig)).flatMap { step, measured in
      var lines: [Line] = measured
      let readMs: Double = lines[figure: "read_p99_ms"]
      if let firstReadMs { lines.append(("read_p99_ratio_to_capacity", readMs / firstReadMs, "1")) }
      firstReadMs = firstReadMs ?? readMs
      let load: String = step.load > 1 ? "overloaded" : "at-capacity"
      return figures("open-loop \(load) \(rig.config)", lines, of: part, context)
    }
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
      guard ["leases_lost", "unaccounted"].contains(line.name) else { return line }
      return (line.name, rounds.reduce(0) { $0 + $1[figure: line.name] }, line.unit)
    }
  }
}

extension [Line] {
  /// NaN if it wasn't measured.
  subscript(figure name: String) -> Double { first { $0.name == name }?.value ?? .nan }
}
