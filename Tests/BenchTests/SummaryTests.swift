// The last screen, from figures that are made up.
import BenchHarness
import Testing

struct SummaryTests {
  private var results = StressResults(heading: "")

  private mutating func add(_ name: String, _ value: Double, system: String = "aloft") {
    results.figures.append(
      Figure(
        system: system, scenario: "4-queue", config: "producers=2 on-threads batch=1", figure: name,
        value: value, unit: name == "msgs_per_s" ? "1/s" : "1", run: 1))
  }

  private var summary: Summary { Summary(results, system: "aloft", runs: 1) }

  /// The scenario's line, with single spaces.
  private var line: String {
    summary.text(["4-queue"]).split(separator: "\n")[1].split(separator: " ").joined(separator: " ")
  }

  @Test mutating func aMissedBarAndAPeersLossAreNoFailure() {
    add("lost", 0)
    add("lost", 5, system: "go")
    add("ratio_to_go", 0.5)
    for rate in [1e6, 9e6, 2e6] { add("msgs_per_s", rate) }
    #expect(line == "4-queue 2.000 M/s messages to mailboxes ok, 1/2 bars met")
    #expect(!summary.hasFailed)
  }

  @Test mutating func aFaultOfOneRunShows() {
    for lost in [0.0, 1, 0] { add("lost", lost) }
    #expect(line.hasSuffix("FAULT: lost"))
    #expect(summary.hasFailed)
  }

  @Test mutating func missingFiguresAreNeverOK() {
    #expect(line == "4-queue - not measured")
    results.skipped = ["4-queue"]
    #expect(line == "4-queue - not run")
    results.skipped = []
    add("p99_us", 3)
    results.unmeasured = [.init(scenario: "4-queue", text: "late")]
    #expect(line == "4-queue 3 p99_us partly measured")
    results.broken = [.init(scenario: "4-queue", text: "broken")]
    #expect(line == "4-queue 3 p99_us FAILED")
  }

  @Test mutating func everyScenarioHasAFigureOnOneScreen() {
    #expect(Summary.keyFigures.map(\.scenario) == scenarioIDs)
    results.figures = Summary.keyFigures.map {
      Figure(
        system: "aloft", scenario: $0.scenario, config: $0.config, figure: $0.figure,
        value: 123_456_789, unit: "1/s", run: 1)
    }
    let lines: [Substring] = summary.text(scenarioIDs).split(separator: "\n")
    #expect(lines.count <= 22)
    #expect(lines.allSatisfy { $0.count <= 80 })
  }
}
