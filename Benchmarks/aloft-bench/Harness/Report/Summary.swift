/// The last screen of a stress test: a line for each scenario, with one figure and a verdict.
package struct Summary {
  /// The figure that stands for each scenario. For the nine it is that of the first page.
  /// The texts fit into 25 columns.
  package static let keyFigures: [Headline] = [
    key("1-cluster", "nodes=4", "formation_ms", "to form a cluster of four"),
    key("2-pool", "callers=64 call=withLease foreign-tasks", "cycles_per_s", "leases and returns"),
    key("3-registry", "names=1000 senders=2 by=string", "routed_per_s", "messages by name"),
    key("4-queue", "producers=2 on-threads batch=1", "msgs_per_s", "messages to mailboxes"),
    key("5-memory", "spread", "rss_bytes_per_connection", "for an open connection"),
    key("6-balance", "nodes=4", "max_deviation_pct", "off an even share"),
    key("7-sessions", "writers=64 replicated", "creates_per_s", "durable sessions created"),
    key("8-internode", "bytes=64 senders=1 tls", "msgs_per_s", "messages between nodes"),
    key("9-chaos", "workers=100000", "recovery_ms", "to restart killed workers"),
    key("10-echo", "conns=64 pipeline=1 closed-loop", "ops_per_s", "TCP requests"),
    key("11-endtoend", "anywhere store=embedded", "ops_per_s", "requests at any node"),
    key("12-tools", "clients=64 closed-loop", "calls_per_s", "tool calls over HTTP"),
    key("13-door", "http", "answers_per_s", "HTTP requests"),
    key("14-overload", "load=200% store=embedded", "goodput_pct", "of capacity at twice that"),
    key("timers", "call=schedule", "lives_per_s", "timers started and ended"),
    key("reads", "stream", "async_ns", "to read a message, async"),
    key("async", "call worker=plain", "cpu_ns", "for a call and its reply"),
    key("robust-slow-drip", "", "connections_lost", "lost beside slow clients"),
  ]

  private static func key(
    _ scenario: String, _ config: String, _ figure: String, _ text: String
  ) -> Headline {
    Headline(scenario: scenario, config: config, figure: figure, text: text)
  }

  private let results: StressResults
  private let report: Report

  /// `system` is the one whose figures are judged.
  package init(_ results: StressResults, system: String, runs: Int) {
    self.results = results
    report = Report(figures: results.figures, system: system, runs: runs)
  }

  /// Whether a scenario broke or counted a fault. A missed bar is no failure.
  package var hasFailed: Bool { !results.broken.isEmpty || !report.faults.isEmpty }

  /// The table of these scenarios, and a line about all of them.
  package func text(_ scenarios: [String]) -> String {
    let ours: [Report.Row] = report.rows.filter { $0.figure.system == report.system }
    var lines: [[String]] = [["scenario", "figure", "", "verdict"]]
    for scenario in scenarios {
      let rows: [Report.Row] = ours.filter { $0.figure.scenario == scenario }
      lines.append([scenario] + figure(scenario, rows) + [verdict(scenario, rows)])
    }
    return lines.map { Report.padded($0, [-16, 13, -25, -1]) }.joined()
      + (hasFailed ? "FAILED: the reasons are above." : "No fault. A missed bar is no failure.")
      + (GoalTable(ours, system: report.system).tally.map { " " + $0 } ?? "")
  }

  /// A value and its meaning. Where `--parts` leaves the key figure out, the first one serves.
  private func figure(_ scenario: String, _ rows: [Report.Row]) -> [String] {
    if let key = Self.keyFigures.first(where: { $0.scenario == scenario }),
      let entry = key.entries(rows, system: report.system, isShared: false).first
    {
      return [entry.value, key.text]
    }
    guard let row = rows.first else { return ["-", ""] }
    return [Report.number(row.median, row.figure.unit, hasUnit: true), row.figure.figure]
  }

  private func verdict(_ scenario: String, _ rows: [Report.Row]) -> String {
    if let fault = report.faults.first(where: { $0.scenario == scenario }) {
      return "FAULT: \(fault.figure)"
    }
    if results.broken.contains(where: { $0.scenario == scenario }) { return "FAILED" }
    let isSkipped: Bool = results.skipped.contains(scenario)
    if rows.isEmpty { return isSkipped ? "not run" : "not measured" }
    if isSkipped || results.unmeasured.contains(where: { $0.scenario == scenario }) {
      return "partly measured"
    }
    let bars: [Bool] = report.barsMet(rows)
    return bars.isEmpty ? "ok" : "ok, \(bars.count { $0 })/\(bars.count) bars met"
  }
}
