import BenchSupport
import Foundation

/// The report at the end: a page that says what was done, how fast and how fast others were, then
/// every figure with its bar, and apart from those the goals.
package struct Report {
  package var figures: [Figure]
  /// The system whose figures are held against the bars.
  package var system: String
  var runs: Int

  package init(figures: [Figure], system: String, runs: Int) {
    self.figures = figures
    self.system = system
    self.runs = runs
  }

  /// All runs of one figure.
  package struct Row {
    package var figure: Figure
    var values: [Double]
    /// Of a ratio's rounds; with several runs, the medians of their quartiles.
    var quartiles: [Double] = []
    var quartilesText: String { quartiles.map { Report.number($0, "") }.joined(separator: "-") }
    package var median: Double { Quantiles.median(values) }

    package init(figure: Figure, values: [Double]) {
      self.figure = figure
      self.values = values
    }
  }

  package var rows: [Row] {
    var order: [String] = []
    var byName: [String: Row] = [:]
    for figure in figures {
      let name = [figure.system, figure.scenario, figure.config, figure.figure]
        .joined(separator: "\u{1}")
      if byName[name] == nil { order.append(name) }
      byName[name, default: Row(figure: figure, values: [])].values.append(figure.value)
    }
    for name in order {
      let quartiles: [Row] = ["_q1", "_q3"].compactMap { byName.removeValue(forKey: name + $0) }
      byName[name]?.quartiles = quartiles.map(\.median)
    }
    return order.compactMap { byName[$0] }
  }

  /// Faults that were counted of ours: any of them makes the run a failure.
  package var faults: [Figure] {
    figures.filter {
      $0.system == system && accountingFigures.contains($0.figure) && $0.value != 0
    }
  }

  /// One of the first page's tables.
  package struct Table {
    package var title: String
    var columns: [String]
    /// As in `padded`.
    var widths: [Int]
    package var lines: [[String]]

    var text: String { ([columns] + lines).map { Report.padded($0, widths) }.joined() }
  }

  /// The targets for 100,000 clients, the nine scenarios, and those beside programs that compute.
  package func firstPage(_ rows: [Row]) -> [Table] {
    let required = Table(
      title: "100,000 clients at any node; with a lead above 1, Aloft is ahead",
      columns: Requirement.columns, widths: [-38, -12, 10, 12, 5, -6],
      lines: Requirement.all.flatMap { $0.lines(rows, system: system) })
    let scenarios = [false, true].map { isShared in
      Table(
        title: isShared
          ? "The same while another program computes on each core"
          : "The nine scenarios; with a lead above 1, Aloft is ahead",
        columns: ["what was done", "Aloft", "strongest peer", "lead (quartiles)"],
        widths: [-37, 12, -20, -1],
        lines: Headline.all.compactMap {
          $0.line($0.entries(rows, system: system, isShared: isShared))
        })
    }
    return ([required] + scenarios).filter { !$0.lines.isEmpty }
  }

  private static let legend: String = """
    All figures follow. A bar is the value that a healthy build reaches on a quiet machine. A ratio
    is Aloft's figure divided by the peer's, as the median of rounds in which they take turns.

    """

  package func text(_ listed: [any Scenario.Type]) -> String {
    let rows = rows
    var text = ""
    for table in firstPage(rows) { text += "\n\(table.title)\n\(table.text)" }
    if text.contains(Headline.noPeer) {
      text += "  Some rows need another system as their peer: "
      text += Machine.read().advice("script/stress --with-peers") + ".\n"
    }
    text += "\n" + Self.legend
    for (number, scenario) in listed.enumerated() {
      text += "\n[\(number + 1)/\(listed.count)] \(scenario.id)  \(scenario.title)\n"
      let own = rows.filter { $0.figure.scenario == scenario.id }
      if own.isEmpty { text += "  no figures\n" }
      text += section(own)
    }
    text += GoalTable(rows, system: system).text + "\n" + verdict(rows)
    return text
  }

  private func section(_ rows: [Row]) -> String {
    var configs: [String] = []
    for row in rows where configs.last != row.figure.config { configs.append(row.figure.config) }
    return configs.map { config in
      let here = rows.filter { $0.figure.config == config }
      let ours = here.filter { $0.figure.system == system }
      return "  \(config)\n" + (ours.isEmpty ? "" : Self.header)
        + ours.filter { !Self.isCleanCount($0) }.map { line($0, among: rows) }.joined()
        + cleanCounts(ours) + peers(here)
    }.joined()
  }

  /// A machine that is left alone stays well below this.
  private static let stolenMax = 5.0

  /// A count of faults that is 0, as promised: named on one line with the others.
  private static func isCleanCount(_ row: Row) -> Bool {
    accountingFigures.contains(row.figure.figure) && row.values.allSatisfy { $0 == 0 }
      && !expectations.contains { $0.covers(row.figure) }
  }

  /// Words in columns; those of a negative width begin at its left.
  static func padded(_ words: [String], _ widths: [Int]) -> String {
    var line = " "
    for (word, width) in zip(words, widths) {
      let space = String(repeating: " ", count: max(0, abs(width) - word.count))
      line += " " + (width < 0 ? word + space : space + word) + " "
    }
    while line.last == " " { line.removeLast() }
    return line + "\n"
  }

  private func cleanCounts(_ rows: [Row]) -> String {
    let names = rows.filter(Self.isCleanCount).map(\.figure.figure)
    return names.isEmpty ? "" : "       all 0: \(names.joined(separator: ", "))\n"
  }

  /// What ran beside ours, a line each: all of its figures are in the `--json` file.
  private func peers(_ rows: [Row]) -> String {
    var systems: [String] = []
    for row in rows where row.figure.system != system && !systems.contains(row.figure.system) {
      systems.append(row.figure.system)
    }
    return systems.map { peer in
      let all = rows.filter { $0.figure.system == peer }
      let main = all.filter { Self.peerFigures.contains($0.figure.figure) }
      let shown = main.isEmpty ? all : main
      let words = shown.map { "\($0.figure.figure) \(Self.number($0.median, $0.figure.unit))" }
      return "       beside it, \(peer.title): \(words.joined(separator: ", "))\n"
    }.joined()
  }

  private static let peerFigures: Set<String> = [
    "ops_per_s", "p50_us", "p99_us", "server_cpu_us_per_op", "stolen_pct", "msgs_per_s",
    "cycles_per_s", "lookups_per_s", "routed_per_s", "calls_per_s", "creates_per_s",
    "answers_per_s", "formation_ms", "recovery_p99_ms",
  ]

  private static let widths = [-4, -34, 13, 11, 8, 14]
  private static let header = padded(["", "figure", "ours", "quartiles", "spread", "bar"], widths)

  private func line(_ row: Row, among rows: [Row]) -> String {
    let figure = row.figure
    let expected = expectations.first { $0.covers(figure) }
    return Self.padded(
      [
        mark(row, expected, among: rows), figure.figure, Self.number(row.median, figure.unit),
        row.quartilesText,
        row.values.count > 1 ? Self.percent(Quantiles.spreadPercent(row.values)) : "",
        expected.map { Self.bar($0.bar, figure.unit) } ?? "",
      ], Self.widths)
  }

  private func mark(_ row: Row, _ expected: Expectation?, among rows: [Row]) -> String {
    guard let met = Self.isMet(row, expected, among: rows) else { return "" }
    return met ? "pass" : "MISS"
  }

  package static func isMet(_ row: Row, _ expected: Expectation?, among rows: [Row]) -> Bool? {
    guard let bar = expected?.bar else { return nil }
    guard case .asMuchAs(let name) = bar else { return bar.isMet(by: row.median) }
    let other = rows.first {
      $0.figure.figure == name && $0.figure.config == row.figure.config
        && $0.figure.scenario == row.figure.scenario && $0.figure.system == row.figure.system
    }
    return other.map { row.median >= $0.median }
  }

  /// For each of our figures that has a bar, whether it meets it.
  func barsMet(_ rows: [Row]) -> [Bool] {
    rows.filter { $0.figure.system == system }.compactMap { row in
      Self.isMet(row, expectations.first { $0.covers(row.figure) }, among: rows)
    }
  }

  package func verdict(_ rows: [Row]) -> String {
    let verdicts = barsMet(rows)
    let met = verdicts.count { $0 }
    var text = "Bars met: \(met) of \(verdicts.count) that were measured.\n"
    for row in rows where row.figure.system == system {
      let figure: Figure = row.figure
      guard let expected = expectations.first(where: { $0.covers(figure) }),
        Self.isMet(row, expected, among: rows) == false
      else { continue }
      text +=
        "Missed: \(figure.scenario) \(figure.config): \(figure.figure) = "
        + "\(Self.number(row.median, figure.unit)), bar \(Self.bar(expected.bar, figure.unit))\n"
    }
    for fault in faults {
      let value = Self.number(fault.value, fault.unit)
      text +=
        "FAULT: \(fault.system) \(fault.scenario) \(fault.config): \(fault.figure) = "
        + "\(value), promised 0 (run \(fault.run))\n"
    }
    for row in rows where row.figure.system != system {
      guard accountingFigures.contains(row.figure.figure), row.median != 0 else { continue }
      text +=
        "\(row.figure.system.title) had \(row.figure.figure) = "
        + "\(Self.number(row.median, row.figure.unit)) in \(row.figure.config)\n"
    }
    // On a shared machine the other programs are part of the scenario.
    let idleRows: [Row] = rows.filter { !$0.figure.hasWords(Figure.shared) }
    let stolen = idleRows.filter { $0.figure.figure == "stolen_pct" }.map(\.median).max() ?? 0
    if stolen > Self.stolenMax {
      text += "A NOISY RUN: other processes took up to \(Self.percent(stolen)) of a core.\n"
    }
    text += faults.isEmpty ? "Everything is accounted for: no fault was counted.\n" : ""
    return text
  }

  // MARK: Text

  /// Three digits, and the unit: always, or only where it is not plain from the figure's name.
  package static func number(_ value: Double, _ unit: String, hasUnit: Bool = false) -> String {
    let size = abs(value)
    let text =
      switch size {
      case 1e9...: String(format: "%.3g G", value / 1e9)
      case 1e6...: String(format: "%.3f M", value / 1e6)
      case 1e5...: String(format: "%.1f K", value / 1e3)
      case _ where value == value.rounded(): String(Int(value))
      case 100...: String(format: "%.0f", value)
      case ..<0.1: String(format: "%.3f", value)
      default: String(format: "%.2f", value)
      }
    return switch unit {
    case "", "1": text
    case "1/s": hasUnit ? "\(text)/s" : text
    default: hasUnit || unit.count <= 3 ? "\(text) \(unit)" : text
    }
  }

  package static func percent(_ value: Double) -> String { String(format: "%.1f%%", value) }

  static func bar(_ bar: Expectation.Bar, _ unit: String, hasUnit: Bool = false) -> String {
    func number(_ value: Double) -> String { Self.number(value, unit, hasUnit: hasUnit) }
    return switch bar {
    case .atLeast(let value): ">= \(number(value))"
    case .atMost(let value): "<= \(number(value))"
    case .exactly(let value): "= \(number(value))"
    case .asMuchAs: "all"
    }
  }
}
