// The report's first page, from figures that are made up.
import BenchHarness
import Testing

struct FirstPageTests {
  private var figures: [Figure] = []

  private mutating func add(
    _ scenario: String, _ config: String, _ values: KeyValuePairs<String, Double>,
    system: String = "aloft"
  ) {
    figures += values.map { name, value in
      let unit: String = name.hasSuffix("_per_s") ? "1/s" : String(name.suffix(2))
      return Figure(
        system: system, scenario: scenario, config: config, figure: name, value: value, unit: unit,
        run: 1)
    }
  }

  private var report: Report { Report(figures: figures, system: "aloft", runs: 1) }

  /// Each table's lines, without their texts.
  private var tables: [[[String]]] {
    report.firstPage(report.rows).map { $0.lines.map { Array($0.dropFirst()) } }
  }

  @Test mutating func aRateStandsBesideItsStrongestPeer() {
    let config: String = "producers=2 on-threads batch=1"
    add("4-queue", config, ["msgs_per_s": 8e6, "ratio_to_otp": 8, "ratio_to_go": 4.25])
    add("4-queue", config, ["msgs_per_s": 1e6], system: "otp")
    add("4-queue", config, ["msgs_per_s": 2e6], system: "go")
    add("4-queue", config + " shared", ["msgs_per_s": 1e6])
    #expect(
      tables == [[["8.000 M/s", "Go 2.000 M/s", "4.25"]], [["1.000 M/s", "none was run", ""]]])
  }

  @Test mutating func aShorterTimeIsALead() {
    add("1-cluster", "nodes=4", ["formation_ms": 40, "formation_ratio_to_otp": 0.2])
    add(
      "1-cluster", "nodes=4", ["formation_ratio_to_otp_q1": 0.1, "formation_ratio_to_otp_q3": 0.25])
    add("1-cluster", "nodes=4", ["formation_ms": 210], system: "otp")
    add("1-cluster", "nodes=4", ["formation_ms": 900], system: "etcd")
    #expect(tables == [[["40 ms", "Erlang 210 ms", "5.00 (4.00-10.00)"]]])
  }

  @Test(arguments: [(1_900.0, "met"), (2_100, "MISSED")])
  mutating func eachStoreHasItsVerdictAndItsLead(postgres: Double, verdict: String) {
    let config: String = "recovery-anywhere connections=100000 store="
    add("11-endtoend", config + "embedded", ["recovery_p99_ms": 1_000])
    add("11-endtoend", config + "embedded", ["recovery_p99_ms": 3_000], system: "redis")
    add("11-endtoend", config + "postgres", ["recovery_p99_ms": postgres])
    let lines: [[String]] = [
      ["embedded log", "1000 ms", "3000 ms", "3.00", "met"],
      ["PostgreSQL", "\(Int(postgres)) ms", "not run", "", verdict],
    ]
    #expect(tables == [lines])
  }

  @Test mutating func fewerClientsMeetNoRequirement() {
    add("11-endtoend", "anywhere connections=1000 nodes=3 store=embedded", ["ops_per_s": 1e6])
    #expect(tables.isEmpty)
  }

  @Test mutating func itFitsOneScreen() {
    for row in Headline.all {
      for system in ["aloft", "memcached"] {
        add(row.scenario, row.config, [row.figure: 123_456], system: system)
      }
    }
    for row in Requirement.all.map(\.expectation) {
      for store in ["embedded", "postgres"] {
        add(row.scenario, row.config + " store=" + store, [row.figure: 123_456])
      }
    }
    #expect(Headline.all.map(\.scenario) == Array(scenarioIDs.prefix(9)))
    #expect(tables.map(\.count) == [6, 9])
    let page: [Substring] = report.text([]).split(separator: "\n").prefix { !$0.hasPrefix("Goals") }
    #expect(page.count <= 22 && page.allSatisfy { $0.count <= 100 })
  }
}
