/// What the original stress test requires of a cluster with 100,000 clients.
package struct Requirement: Sendable {
  /// Each is for clients at any node. A kill has seven nodes, so that the others have room.
  package static let all: [Requirement] = [
    Requirement(
      "50,000 requests a second, three nodes", "anywhere nodes=3", "ops_per_s", .atLeast(50_000)),
    Requirement("their p99 within 100 ms", "anywhere nodes=3", "p99_us", .atMost(100_000)),
    Requirement(
      "recovery from a kill within 2 s, p99", "recovery-anywhere", "recovery_p99_ms", .atMost(2_000)
    ),
  ]

  private let text: String
  package let expectation: Expectation

  private init(_ text: String, _ config: String, _ figure: String, _ bar: Expectation.Bar) {
    self.text = text
    expectation = Expectation(
      scenario: "11-endtoend", config: config + " connections=100000", figure: figure, bar: bar)
  }

  static let columns: [String] = [
    "required", "embedded log", "PostgreSQL", "C with Redis", "C, durable", "",
  ]

  /// The cells under `columns`; nil if nothing was measured. Each measured store must meet it.
  func line(_ rows: [Report.Row], system: String) -> [String]? {
    func row(_ system: String, _ words: String) -> Report.Row? {
      rows.first {
        $0.figure.system == system && expectation.covers($0.figure) && $0.figure.hasWords(words)
      }
    }
    let stores: [Report.Row?] = ["store=embedded", "store=postgres"].map { row(system, $0) }
    let verdicts: [Bool] = stores.compactMap { $0.flatMap { expectation.bar.isMet(by: $0.median) } }
    if verdicts.isEmpty { return nil }
    let peers: [Report.Row?] = ["redis", "floor-durable"].map { row($0, "") }
    return [text] + (stores + peers).map { $0.map(Self.value) ?? "-" }
      + [verdicts.contains(false) ? "MISSED" : "met"]
  }

  private static func value(_ row: Report.Row) -> String {
    row.figure.unit == "us"
      ? Report.number(row.median / 1e3, "ms")
      : Report.number(row.median, row.figure.unit, hasUnit: true)
  }
}
