import Foundation

/// A target for a cluster with 100,000 clients.
package struct Requirement: Sendable {
  /// Each is for clients at any node. A kill has seven nodes, so that the others have room.
  package static let all: [Requirement] = [
    Requirement(
      "50,000 requests a second, three nodes", "anywhere nodes=3", "ops_per_s", .atLeast(50_000)),
    Requirement("a p99 latency of 100 ms at most", "anywhere nodes=3", "p99_us", .atMost(100_000)),
    Requirement(
      "recovery within 2 s, seven nodes (p99)", "recovery-anywhere", "recovery_p99_ms",
      .atMost(2_000)
    ),
  ]

  private let text: String
  package let expectation: Expectation

  private init(_ text: String, _ config: String, _ figure: String, _ bar: Expectation.Bar) {
    self.text = text
    expectation = Expectation(
      scenario: "11-endtoend", config: config + " connections=100000", figure: figure, bar: bar)
  }

  static let columns: [String] = ["target", "store", "Aloft", "C with Redis", "lead", ""]

  /// The cells under `columns`, for each store that was measured.
  func lines(_ rows: [Report.Row], system: String) -> [[String]] {
    let stores: KeyValuePairs<String, String> = [
      "store=embedded": "embedded log", "store=postgres": "PostgreSQL",
    ]
    return stores.compactMap { words, store in
      func row(of system: String) -> Report.Row? {
        rows.first {
          $0.figure.system == system && expectation.covers($0.figure) && $0.figure.hasWords(words)
        }
      }
      guard let ours: Report.Row = row(of: system) else { return nil }
      let peer: [String] =
        row(of: "redis").map { redis in
          let ratio: Double = ours.median / redis.median
          let lead: Double = expectation.figure.hasSuffix("_per_s") ? ratio : 1 / ratio
          return [Self.value(redis), String(format: "%.2f", lead)]
        } ?? ["not run", ""]
      let isMet: Bool = expectation.bar.isMet(by: ours.median) == true
      return [text, store, Self.value(ours)] + peer + [isMet ? "met" : "MISSED"]
    }
  }

  private static func value(_ row: Report.Row) -> String {
    row.figure.unit == "us"
      ? Report.number(row.median / 1e3, "ms")
      : Report.number(row.median, row.figure.unit, hasUnit: true)
  }
}
