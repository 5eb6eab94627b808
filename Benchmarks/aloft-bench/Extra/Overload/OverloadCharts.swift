import BenchHarness
import BenchSupport

/// The curves of `14-overload`, over the load that was really offered.
struct OverloadCharts {
  private var steps: [OverloadRig.System: [[Line]]] = [:]

  mutating func add(_ lines: [Line], of system: OverloadRig.System) {
    steps[system, default: []].append(lines)
  }

  var all: [Chart] {
    let time = ChartAxis(.seconds, .logarithmic)
    return [
      chart("writes that succeed, as a share of capacity", "goodput_pct", ChartAxis(.percent)),
      chart("latency of acknowledged writes, p99", "p99_ms", time, factor: 1e-3),
      chart("time until a refusal, p99", "refusal_p99_ms", ChartAxis(.seconds), factor: 1e-3),
      chart("refused as busy", "busy", ChartAxis(.count("writes"))),
      chart("left with an unknown outcome", "uncertain", ChartAxis(.count("writes"))),
      chart("times that a node lost its lease", "leases_lost", ChartAxis(.count("leases"))),
    ].filter { !$0.series.isEmpty }
  }

  private func chart(
    _ title: String, _ figure: String, _ axis: ChartAxis, factor: Double = 1
  ) -> Chart {
    let series: [Chart.Series] = OverloadRig.System.allCases.compactMap { system in
      let points: [Chart.Point] = steps[system, default: []].map {
        Chart.Point(x: $0[figure: "offered_pct"], y: $0[figure: figure] * factor)
      }
      let name: String = system == .redis ? "Redis" : "Aloft, \(system.rawValue)"
      return points.allSatisfy(\.y.isNaN) ? nil : Chart.Series(name: name, points: points)
    }
    return Chart(
      heading: "Overload of three servers: writes of 256 bytes, by the offered load as a share "
        + "of each system's own capacity",
      title: title, x: ChartAxis(.percent), y: axis, series: series)
  }
}
