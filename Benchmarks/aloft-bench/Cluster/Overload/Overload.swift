import BenchHarness
import BenchSupport

/// Writes in an open loop, from half of a system's capacity to four times as many.
package struct OverloadScenario: Scenario {
  /// The name in docs and figures.
  package static let id: String = "14-overload"
  /// The heading in the report.
  package static let title: String = "Writes that arrive faster than a cluster can take them"

  /// A multiple of the capacity, and for how long it is offered.
  private typealias Step = (load: Double, milliseconds: Int)

  /// An overload outlasts the default patience, so that a system which only queues times out.
  private static let steps: [Step] = [(0.5, 3_000), (1, 3_000), (2, 14_000), (4, 14_000)]
  private static let quickSteps: [Step] = [(0.5, 200), (2, 200)]

  /// The scenario has no options.
  package init() {}

  /// Measures one system after the other.
  package func run(_ context: RunContext) throws -> [Figure] {
    let all: [OverloadRig.System] =
      context.hasTimeForSlowPeers ? OverloadRig.System.allCases : [.embedded]
    var charts = OverloadCharts()
    defer { for chart in charts.all { context.charts?.add(chart) } }
    return try measureEach(context.chosen(all, name: \.rawValue), name: \.rawValue) {
      try measure($0, context, &charts)
    }
  }

  private func measure(
    _ system: OverloadRig.System, _ context: RunContext, _ charts: inout OverloadCharts
  ) throws -> [Figure] {
    guard let rig = try OverloadRig(system, context) else { return [] }
    func figures(_ words: String, _ lines: [Line]) -> [Figure] {
      let name: String = system == .redis ? "redis" : "aloft"
      let config: String = "\(words) \(rig.config)"
      return lines.map { figure(context, system: name, config: config, $0.name, $0.value, $0.unit) }
    }
    let closed: [Line] = try bestClosedLoop(rig, context)
    var all: [Figure] = figures("closed-loop", closed)
    let capacity: Double = closed[figure: "goodput_per_s"]
    guard capacity >= 2 else {
      context.progress.note("\(system.rawValue): the machine was too slow to measure a capacity")
      return all
    }
    for step in context.size(Self.steps, quick: Self.quickSteps) {
      var lines: [Line] =
        try rig.offer(perSecond: Int(step.load * capacity), milliseconds: step.milliseconds)
      lines.append(("offered_pct", 100 * lines[figure: "offered_per_s"] / capacity, "%"))
      lines.append(("goodput_pct", 100 * lines[figure: "goodput_per_s"] / capacity, "%"))
      charts.add(lines, of: system)
      all += figures("open-loop load=\(Int(100 * step.load))%", lines)
    }
    return all
  }

  /// A round that a cold start or a lost lease has slowed would flatter all shares of the capacity.
  private func bestClosedLoop(_ rig: OverloadRig, _ context: RunContext) throws -> [Line] {
    let rounds: [[Line]] = try context.size([2_000, 2_000, 2_000], quick: [400]).map {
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
