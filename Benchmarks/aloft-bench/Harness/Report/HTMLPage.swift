import BenchSupport
import Foundation

/// The report as one page that needs nothing else: for each scenario what it drew, how figures
/// change with ten times as much, bars of ours beside the others, and tables of every figure.
package struct HTMLPage {
  var report: Report
  var heading: String
  package var scenarios: [any Scenario.Type]
  /// By the scenario's name.
  package var charts: [String: [Chart]] = [:]

  package init(
    report: Report, heading: String, scenarios: [any Scenario.Type], charts: [String: [Chart]] = [:]
  ) {
    self.report = report
    self.heading = heading
    self.scenarios = scenarios
    self.charts = charts
  }

  package func text() -> String {
    let rows = report.rows
    let shown = scenarios.filter { scenario in
      rows.contains { $0.figure.scenario == scenario.id }
    }
    let sections = shown.map { scenario in
      section(scenario, rows.filter { $0.figure.scenario == scenario.id })
    }
    let links = shown.map { "<a href='#\($0.id)'>\($0.id)</a>" }
    return """
      <!doctype html>
      <html lang="en">
      <meta charset="utf-8">
      <meta name="viewport" content="width=device-width, initial-scale=1">
      <title>Aloft: the stress test</title>
      <link rel="icon" href="data:,">
      <style>
      \(Self.style)
      </style>
      <h1>Aloft: the stress test</h1>
      <pre>\(Self.escaped(heading))</pre>
      \(Self.firstPage(report.firstPage(rows)))
      <pre>\(Self.escaped(report.verdict(rows)))</pre>
      \(Self.goals(GoalTable(rows, system: report.system)))
      <nav>\(links.joined(separator: "\n"))</nav>
      \(sections.joined(separator: "\n"))
      </html>

      """
  }

  private func section(_ scenario: any Scenario.Type, _ rows: [Report.Row]) -> String {
    var configs: [String] = []
    for row in rows where !configs.contains(row.figure.config) { configs.append(row.figure.config) }
    let bars = bars(rows, configs, besideCurves: charts[scenario.id]?.isEmpty == false)
    let tables = configs.map { config in table(rows.filter { $0.figure.config == config }) }
    return "<section id='\(scenario.id)'>\n<h2>\(Self.escaped(scenario.title))</h2>\n"
      + drawn(scenario.id) + Self.headed(Self.growth(rows)) + bars + "<h3>All figures</h3>\n"
      + tables.joined() + "</section>"
  }

  /// Ours, of one config.
  private func table(_ rows: [Report.Row]) -> String {
    let ours = rows.filter { $0.figure.system == report.system }
    guard let config = ours.first?.figure.config else { return "" }
    let head = ["", "figure", "ours", "quartiles", "spread", "bar"]
    let lines = ours.map { row -> String in
      let expected = expectations.first { $0.covers(row.figure) }
      let met = Report.isMet(row, expected, among: rows)
      let cells = [
        met.map { $0 ? "pass" : "MISS" } ?? "", row.figure.figure,
        Report.number(row.median, row.figure.unit, hasUnit: true), row.quartilesText,
        row.values.count > 1 ? Report.percent(Quantiles.spreadPercent(row.values)) : "",
        expected.map { Report.bar($0.bar, row.figure.unit, hasUnit: true) } ?? "",
      ]
      let mark = met.map { $0 ? " class=pass" : " class=miss" } ?? ""
      return "<tr\(mark)>" + cells.map { "<td>\(Self.escaped($0))</td>" }.joined() + "</tr>"
    }
    return "<details><summary>\(Self.escaped(config))</summary><div class=wide><table><tr>"
      + head.map { "<th>\($0)</th>" }.joined() + "</tr>\n" + lines.joined(separator: "\n")
      + "</table></div></details>\n"
  }

  private static func goals(_ table: GoalTable) -> String {
    guard let tally: String = table.tally else { return "" }
    let head: String = GoalTable.columns.map { "<th>\($0)</th>" }.joined()
    let sections: [String] = table.sections.map { scenario, lines in
      let rows: [String] = lines.map { line in
        "<tr>" + line.map { "<td>\(escaped($0))</td>" }.joined() + "</tr>\n"
      }
      return "<details><summary>\(scenario)</summary><div class=wide><table><tr>\(head)</tr>\n"
        + rows.joined() + "</table></div></details>\n"
    }
    return "<h2>\(GoalTable.title)</h2>\n<p>\(tally)</p>\n" + sections.joined()
  }

  private static func firstPage(_ tables: [Report.Table]) -> String {
    tables.map { table in
      let lines = table.lines.map { line in
        "<tr>" + line.map { "<td>\(escaped($0))</td>" }.joined() + "</tr>"
      }
      return "<h2>\(escaped(table.title))</h2>\n<div class=wide><table class=first><tr>"
        + table.columns.map { "<th>\(escaped($0))</th>" }.joined() + "</tr>\n"
        + lines.joined(separator: "\n") + "</table></div>\n"
    }.joined()
  }

  static func escaped(_ text: String) -> String {
    text.replacingOccurrences(of: "&", with: "&amp;").replacingOccurrences(of: "<", with: "&lt;")
      .replacingOccurrences(of: ">", with: "&gt;").replacingOccurrences(of: "'", with: "&#39;")
  }
}
