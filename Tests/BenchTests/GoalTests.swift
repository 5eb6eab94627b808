// Goals stand apart from bars, with figures that are made up.
import BenchHarness
import Testing
import aloft_bench

struct GoalTests {
  private static let config: String = "anywhere nodes=3 store=embedded"

  private static func report(
    _ values: KeyValuePairs<String, Double>, in scenario: String = "11-endtoend"
  ) -> Report {
    let figures: [Figure] = values.map {
      Figure(
        system: "aloft", scenario: scenario, config: config, figure: $0, value: $1, unit: "x",
        run: 1)
    }
    return Report(figures: figures, system: "aloft", runs: 1)
  }

  private static func lines(_ report: Report) -> [[String]] {
    GoalTable(report.rows, system: "aloft").sections.flatMap(\.lines).map { $0.dropLast() }
  }

  private let healthy: Report = report([
    "ratio_to_redis": 1.056, "ratio_to_redis_q1": 1.02, "ratio_to_redis_q3": 1.2,
    "cpu_ratio_to_owners": 1.26, "ratio_to_owners": 0.85, "lost_acked": 0,
  ])

  @Test func eachGoalHasItsDistance() {
    #expect(
      Self.lines(healthy) == [
        ["ratio_to_redis", "1.06 x", "1.02-1.20", ">= 1.10 x", "4.0% short"],
        ["cpu_ratio_to_owners", "1.26 x", "", "<= 1.20 x", "5.0% over"],
        ["ratio_to_owners", "0.85 x", "", ">= 0.85 x", "reached"],
      ])
    #expect(Self.lines(Self.report(["growth_bytes": 8], in: "5-memory")).first?.last == "8 x over")
    #expect(GoalTable(healthy.rows, system: "redis").sections.isEmpty)
  }

  @Test func aMissedGoalIsNoMissedBar() {
    let page = HTMLPage(report: healthy, heading: "", scenarios: AllScenarios.scenarios)
    for text in [healthy.text(AllScenarios.scenarios), page.text()] {
      for part in ["Bars met: 4 of 4", "Goals reached: 1 of 3", "4.0% short"] {
        #expect(text.contains(part))
      }
      #expect(!text.contains("MISS") && !text.contains("Missed"))
    }
    var results = StressResults(heading: "")
    results.figures = healthy.figures
    let summary: String = Summary(results, system: "aloft", runs: 1).text(["11-endtoend"])
    #expect(summary.contains("ok, 4/4 bars met") && summary.hasSuffix("Goals reached: 1 of 3."))
  }

  @Test func theVerdictNamesAMissedBar() {
    let report: Report = Self.report(["ratio_to_redis": 0.2])
    let line: String = "Missed: 11-endtoend \(Self.config): ratio_to_redis = 0.20 x, bar >= "
    #expect(report.verdict(report.rows).contains(line))
  }
}
